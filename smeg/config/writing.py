"""Writes the configuration as text: YAML values, a file that explains every key, and the reference table.

The text is made from `KEYS` and a `Config`, so that it always agrees with the reader. This module is pure.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import MISSING, fields
from pathlib import PurePath
from textwrap import wrap
from typing import Any

from smeg.config.command_keys import ConfiguredShare
from smeg.config.configuration import Config
from smeg.config.declaration import Key
from smeg.config.keys import KEYS, MESHES, PER_MESH_KEYS
from smeg.config.reading import ParsedFile
from smeg.documents.profile import Service

_WIDTH = 100
_SHORT_TYPE_CHARACTERS = 40
_PLAIN = re.compile(r"[a-z][a-z-]*|/[A-Za-z0-9_./-]+")
_YAML_KEYWORDS = {"null", "true", "false", "yes", "no", "on", "off", "y", "n"}
"""Words that YAML 1.1 does not take for text."""


def value_text(value: Any) -> str:
    """A value of a `Config` as YAML on one line."""
    match value:
        case None:
            return "none"
        case ConfiguredShare():
            return value_text(value.options())
        case Service():
            return value_text(value.fields())
        case dict():
            return f"{{{', '.join(f'{name}: {value_text(item)}' for name, item in value.items())}}}"
        case bool():
            return "true" if value else "false"
        case int() | float():
            return str(value).removesuffix(".0")
        case tuple() | list() if len(value) == 1:
            return value_text(value[0])
        case tuple() | list():
            return f"[{', '.join(value_text(item) for item in value)}]"
        case _:
            text = str(value)
            plain = isinstance(value, str | PurePath) and _PLAIN.fullmatch(text) and text not in _YAML_KEYWORDS
            # In YAML's double quotes, printable text stays as it is, except for quotes and backslashes.
            return text if plain else '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def commented_template(config: Config) -> str:
    """A file that documents every key, each with its value from `config` and commented out."""
    parts = [
        "# The configuration of smeg-node. Every line shows a default. To change one, remove the # before it\n"
        "# and edit the value. `smeg-cli config check FILE` finds mistakes.\n"
    ]
    parts += [_commented_key(key, config) for key in KEYS]
    names = ", ".join(key.name for key in PER_MESH_KEYS)
    about_meshes = _comment(f"Different values for single meshes, by name or id. It can contain {names}.")
    parts.append(f"{about_meshes}#{MESHES}: {{}}\n")
    return "\n".join(parts)


def _commented_key(key: Key, config: Config) -> str:
    unit = f", in {key.type.unit}" if key.type.unit else ""
    details = f"Value: {key.type.expected}{unit}. Default: {default_text(key)}."
    return f"{_comment(key.meaning)}{_comment(details)}#{key.name}: {value_text(getattr(config, key.field))}\n"


def _comment(text: str) -> str:
    return "".join(f"# {line}\n" for line in wrap(text, _WIDTH, break_long_words=False, break_on_hyphens=False))


def with_keys(text: str, values: Mapping[str, Any]) -> str:
    """Set some keys in the text of a file, and leave the rest as it is. Each of these keys must take one line."""
    lines = text.splitlines()
    line_numbers = ParsedFile(text).lines
    for name, value in values.items():
        line = f"{name}: {value_text(value)}"
        if name in line_numbers:
            lines[line_numbers[name] - 1] = line
        else:
            lines.append(line)
    return "\n".join([*lines, ""])


def with_mesh_key(text: str, mesh: str, name: str, value: Any) -> str:
    """Like `with_keys`, for a key of one entry of `meshes`. The result is valid only if that is in block style."""
    lines, parsed = text.splitlines(), ParsedFile(text)
    line = f"{name}: {value_text(value)}"
    keys = parsed.lines_in_mesh.get(mesh, {})

    def indent(siblings: Mapping[str, int], default: str) -> str:
        """The indentation of the first of the keys with these line numbers (from 1), or `default` without any."""
        widths = (len(lines[at - 1]) - len(lines[at - 1].lstrip()) for at in siblings.values())
        return " " * next(widths, len(default))

    outer = indent(parsed.mesh_lines, "  ")
    inner = indent(keys, outer + "  ")
    mesh_entry = [f"{outer}{value_text(mesh)}:", inner + line]
    meshes_line = parsed.lines.get(MESHES)
    if name in keys:
        lines[keys[name] - 1] = inner + line
    elif mesh in parsed.mesh_lines:
        lines.insert(parsed.mesh_lines[mesh], inner + line)
    elif meshes_line is None:
        lines += [f"{MESHES}:", *mesh_entry]
    elif lines[meshes_line - 1].replace(" ", "") == f"{MESHES}:{{}}":
        lines[meshes_line - 1 : meshes_line] = [f"{MESHES}:", *mesh_entry]
    else:
        lines[meshes_line:meshes_line] = mesh_entry
    return "\n".join([*lines, ""])


def default_text(key: Key) -> str:
    if key.default:
        return key.default
    value = next(f.default for f in fields(Config) if f.name == key.field)
    assert value is not MISSING, "a key without a default in `Config` describes it in `Key.default`"
    return "none" if value == () else value_text(value)


def markdown_table() -> str:
    """All keys as a Markdown table. A long description of a type is given only for the first key of that type."""
    lines = ["| Key | Value | Default | Meaning |", "|---|---|---|---|"]
    first_of_type: dict[str, str] = {}
    for key in KEYS:
        name = f"`{key.name}`{' *' if key.per_mesh else ''}"
        first = first_of_type.setdefault(key.type.expected, key.name)
        is_repeated = first != key.name and len(key.type.expected) > _SHORT_TYPE_CHARACTERS
        value = f"as for `{first}`" if is_repeated else key.type.expected
        default = f"{default_text(key)} {key.type.unit}".strip()
        lines.append(f"| {name} | {value} | {default} | {key.meaning} |")
    return "\n".join(lines) + "\n"
