"""Sets keys in the text of a configuration file, and keeps the rest of its comments and layout."""

from collections.abc import Mapping
from typing import Any

from yaml.nodes import MappingNode

from smeg.config.keys import MAX_FILE_LENGTH, MESHES
from smeg.config.reading import ParsedFile
from smeg.config.writing import value_text
from smeg.config.yaml_nodes import compose


def with_keys(text: str, values: Mapping[str, Any]) -> str:
    """Set top-level keys, each of which must take one line. Raises `ValueError` for YAML's flow style (`{a: b}`)."""
    root = _mapping(text)
    if root is not None and root.flow_style:
        raise ValueError("the file is in flow style")
    lines = text.splitlines()
    line_numbers = ParsedFile(text).lines
    for name, value in values.items():
        if name in line_numbers:
            index = line_numbers[name] - 1
            lines[index] = _with_value(lines[index], name, value)
        else:
            indent = _indent(lines, line_numbers, default="")
            lines.append(f"{indent}{name}: {value_text(value)}")
    return "\n".join([*lines, ""])


def with_mesh_key(text: str, mesh: str, name: str, value: Any) -> str:
    """Like `with_keys`, for a key of one entry of `meshes`. The result is valid only if that is in block style."""
    lines = text.splitlines()
    parsed = ParsedFile(text)
    line = f"{name}: {value_text(value)}"
    keys = parsed.lines_in_mesh.get(mesh, {})
    outer = _indent(lines, parsed.mesh_lines, "  ")
    inner = _indent(lines, keys, outer + "  ")
    mesh_entry = [f"{outer}{value_text(mesh)}:", inner + line]
    meshes_line = parsed.lines.get(MESHES)

    # Line numbers start at 1. So, used as an index, a line's number is the position right after it.
    if name in keys:
        index = keys[name] - 1
        lines[index] = _with_value(lines[index], name, value)
    elif mesh in parsed.mesh_lines:  # The mesh has an entry, without this key.
        lines.insert(parsed.mesh_lines[mesh], inner + line)
    elif meshes_line is None:
        lines += [f"{MESHES}:", *mesh_entry]
    elif lines[meshes_line - 1].replace(" ", "") == f"{MESHES}:{{}}":  # Replace `meshes: {}`.
        lines[meshes_line - 1 : meshes_line] = [f"{MESHES}:", *mesh_entry]
    else:  # Add the mesh before the others.
        lines[meshes_line:meshes_line] = mesh_entry
    return "\n".join([*lines, ""])


def _with_value(line: str, name: str, value: Any) -> str:
    """Replace the value in a `name: value` line, and keep its indentation and comment. Raises `ValueError`."""
    mapping = _mapping(line)
    if mapping is None or mapping.flow_style or [key.value for key, _ in mapping.value] != [name]:
        raise ValueError(f"{name} is not on a line of its own")
    key, old_value = mapping.value[0]
    indent = line[: key.start_mark.index]
    comment = line[old_value.end_mark.index :]
    return f"{indent}{name}: {value_text(value)}{comment}"


def _mapping(text: str) -> MappingNode | None:
    """None if the text is not a valid YAML mapping."""
    node = compose(text, MAX_FILE_LENGTH, report=lambda *_: None)
    return node if isinstance(node, MappingNode) else None


def _indent(lines: list[str], siblings: Mapping[str, int], default: str) -> str:
    """The indentation of the first of the keys with these line numbers (from 1), or `default` without any."""
    if not siblings:
        return " " * len(default)
    first_number = next(iter(siblings.values()))
    line = lines[first_number - 1]
    return " " * (len(line) - len(line.lstrip()))
