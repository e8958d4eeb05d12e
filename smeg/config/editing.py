"""Sets keys in the text of a configuration file, and keeps the rest of its comments and layout."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from smeg.config.keys import MESHES
from smeg.config.reading import ParsedFile
from smeg.config.writing import value_text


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
