"""Writes the configuration as text: YAML values, a file that explains every key, and the reference table.

The text is made from `KEYS` and a `Config`, so that it always agrees with the reader.
"""

import re
from dataclasses import MISSING, fields
from pathlib import PurePath
from textwrap import wrap
from typing import Any

from smeg.config.command_keys import ConfiguredShare
from smeg.config.configuration import Config
from smeg.config.declaration import Key
from smeg.config.keys import KEYS, MESHES, PER_MESH_KEYS
from smeg.config.values import AllRoutes
from smeg.documents.profile import Service
from smeg.model.alerts.subscription import Subscription

_WIDTH = 100
_SHORT_TYPE_CHARACTERS = 40
_PLAIN = re.compile(r"[a-z][a-z-]*|/[A-Za-z0-9_./-]+")
_YAML_KEYWORDS = {"null", "true", "false", "yes", "no", "on", "off", "y", "n"}
"""Words that YAML 1.1 does not parse as strings."""


def value_text(value: Any) -> str:
    """A value of a `Config` as YAML on one line."""
    match value:
        case None:
            return "none"
        case AllRoutes():
            return "all"
        case ConfiguredShare():
            return value_text(value.options())
        case Subscription():
            return value_text(_webhook_options(value))
        case Service():
            return value_text(value.fields())
        case dict():
            entries = [f"{name}: {value_text(item)}" for name, item in value.items()]
            return "{" + ", ".join(entries) + "}"
        case bool():
            return "true" if value else "false"
        case int() | float():
            return str(value).removesuffix(".0")
        case tuple() | list() if len(value) == 1:
            return value_text(value[0])  # The reader takes a single value for a list of one.
        case tuple() | list():
            return f"[{', '.join(value_text(item) for item in value)}]"
        case _:
            text = str(value)
            is_plain = _PLAIN.fullmatch(text) and text not in _YAML_KEYWORDS
            if is_plain and isinstance(value, str | PurePath):
                return text
            # In YAML's double quotes, printable text stays as it is, except for quotes and backslashes.
            escaped = text.replace("\\", "\\\\").replace('"', '\\"')
            return f'"{escaped}"'


def _webhook_options(webhook: Subscription) -> dict[str, object]:
    optional = {"as": webhook.format, "watch": webhook.watch, "ignore": webhook.ignore, "direct": webhook.direct}
    options = {"url": webhook.url.secret, "after": webhook.after}
    return options | {name: value for name, value in optional.items() if value}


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
        per_mesh_mark = " *" if key.per_mesh else ""
        name = f"`{key.name}`{per_mesh_mark}"
        first = first_of_type.setdefault(key.type.expected, key.name)
        is_repeated = first != key.name and len(key.type.expected) > _SHORT_TYPE_CHARACTERS
        value = f"as for `{first}`" if is_repeated else key.type.expected
        default = f"{default_text(key)} {key.type.unit}".strip()
        lines.append(f"| {name} | {value} | {default} | {key.meaning} |")
    return "\n".join(lines) + "\n"
