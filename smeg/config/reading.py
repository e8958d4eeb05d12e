"""Parses configuration text according to the key table in `keys.py`, and collects every error with its line number."""

import re
from collections.abc import Iterable
from difflib import get_close_matches
from typing import Any

from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from smeg.config.declaration import Key
from smeg.config.foreign_keys import NO_LONGER_USED, OTHER_VPN_KEYS
from smeg.config.keys import KEYS, MAX_FILE_LENGTH, MAX_MESHES, MESHES, PER_MESH_KEYS
from smeg.config.options import OptionError
from smeg.config.values import label, missing_length_warning
from smeg.config.yaml_nodes import is_empty, line_of, scalar, shown_key
from smeg.config.yaml_reader import DID_YOU_MEAN, YamlReader, read_with_diagnostics

_MAX_SUGGESTIONS = 50
"""How many unknown keys get a "did you mean". The fuzzy search is slow."""
_EXPECTED_SYNTAX = 'YAML; a value that contains [ ] * & # or ends in : needs "quotes"'
_EXPECTED_MESHES = "a mapping: a mesh's name or id, then its own keys"


class _AllowedKeys:
    def __init__(self, keys: Iterable[Key], *other: str) -> None:
        self.keys = {key.name: key for key in keys}
        self.normalised = {re.sub("[-_]", "", name).lower(): name for name in (*self.keys, *other)}
        """Maps each name in lower case without - and _ to its real spelling."""


_TOP_LEVEL = _AllowedKeys(KEYS, MESHES, *NO_LONGER_USED)
_PER_MESH = _AllowedKeys(PER_MESH_KEYS)


class ParsedFile(YamlReader):
    """The parsed text: `values` by field of `Config`, per-mesh overrides in `meshes`, and errors in `mistakes`.
    `lines`, `mesh_lines` and `lines_in_mesh` have the line numbers of keys, meshes and the keys of each mesh."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.values: dict[str, Any] = {}
        self.meshes: dict[str, dict[str, Any]] = {}
        self.lines: dict[str, int] = {}
        self.mesh_lines: dict[str, int] = {}
        self.lines_in_mesh: dict[str, dict[str, int]] = {}
        self.item_lines: dict[str, dict[object, int]] = {}
        """By the path of a key that takes a list, the line of each of its values."""
        self.warnings: list[tuple[int, str]] = []
        self._suggestions_left = _MAX_SUGGESTIONS
        root = self._root(MAX_FILE_LENGTH, _EXPECTED_SYNTAX)
        if root is not None:
            self.lines = self._read_mapping(root, "", _TOP_LEVEL, self.values)

    def _read_mapping(
        self, node: MappingNode, prefix: str, allowed: _AllowedKeys, values: dict[str, Any]
    ) -> dict[str, int]:
        """Read a mapping into `values`, and return the line of each key. Errors show `prefix` before a key's name."""
        entries = self._entries(node, prefix.rstrip(".") or "file", "")
        for name, (line, item) in entries.items():
            key = allowed.keys.get(name)
            if key is not None:
                self._read_key(key, prefix + name, item, values)
            elif name == MESHES and allowed is _TOP_LEVEL:
                self._read_meshes(item)
            else:
                self._report_unknown(line, name, item, prefix, allowed)
        return {name: line for name, (line, _) in entries.items()}

    def _read_meshes(self, node: Node) -> None:
        if not isinstance(node, MappingNode):
            if not is_empty(node):
                self._report_non_mapping(node, MESHES, _EXPECTED_MESHES)
            return
        if len(node.value) > MAX_MESHES:
            self.add_mistake(line_of(node), MESHES, f"has {len(node.value)} meshes", f"at most {MAX_MESHES}")
            return
        for written, (line, item) in self._entries(node, MESHES, _EXPECTED_MESHES).items():
            path = f"{MESHES}.{shown_key(written)}"
            try:
                name = label(written)
            except ValueError as error:
                self.add_mistake(line, path, str(error), "a mesh's name or id")
                continue
            if name in self.mesh_lines:
                first = self.mesh_lines[name]
                self.add_mistake(line, path, f"is set twice; the first is on line {first}", "each mesh once")
                continue
            self.mesh_lines[name] = line
            if isinstance(item, MappingNode):
                values = self.meshes.setdefault(name, {})
                self.lines_in_mesh[name] = self._read_mapping(item, f"{path}.", _PER_MESH, values)
            elif not is_empty(item):
                names = ", ".join(key.name for key in PER_MESH_KEYS)
                self._report_non_mapping(item, path, f"a mapping of some of {names}")

    def _read_key(self, key: Key, path: str, node: Node, values: dict[str, Any]) -> None:
        if key.max_values > 0:
            values[key.field] = self._read_list(key, path, node)
        elif valid := self._value(node, path, key.type.expected, key.type.check):  # One value, or none after an error.
            values[key.field] = valid[0]

    def _read_list(self, key: Key, path: str, node: Node) -> tuple[object, ...]:
        lines = self.item_lines[path] = {}
        word = node.value.strip().lower() if isinstance(node, ScalarNode) else ""
        named_lists = dict(key.type.named_lists)
        if word in named_lists:
            return named_lists[word]

        nodes = node.value if isinstance(node, SequenceNode) else [node]
        for item in nodes:
            if values := _joined_values(key, item):
                self._report_joined(key, path, item, values, is_in_list=item is not node)
                continue
            if key.type.takes_networks:
                self._warn_of_missing_lengths(path, item)
            for value in self._item(key, path, item):  # One, or none after an error.
                if value in lines:
                    mistake = f"has a value twice; the first is on line {lines[value]}"
                    self.add_mistake(line_of(item), path, mistake, "different values")
                lines.setdefault(value, line_of(item))

        found = list(lines)
        if len(found) > key.max_values:
            first_surplus = found[key.max_values]
            self.add_mistake(lines[first_surplus], path, f"has {len(found)} values", f"at most {key.max_values}")
        else:
            try:
                key.type.check_list(found)
            except ValueError as error:
                self.add_mistake(line_of(node), path, str(error), key.type.expected)
        return tuple(found)

    def _report_joined(self, key: Key, path: str, node: Node, values: list[str], is_in_list: bool) -> None:
        if len(values) > key.max_values:
            self.add_mistake(line_of(node), path, f"has {len(values)} values", f"at most {key.max_values}")
        elif is_in_list:
            self.add_mistake(line_of(node), path, f"has {len(values)} values in one item", "an item for each value")
        else:
            items = ", ".join(each if re.fullmatch(r"\w[\w.:/-]*(?<!:)", each) else f"'{each}'" for each in values)
            self.add_mistake(line_of(node), path, "is a list without brackets", f"{DID_YOU_MEAN} [{items}]?")

    def _warn_of_missing_lengths(self, path: str, item: Node) -> None:
        nodes = [value for _, value in item.value] if isinstance(item, MappingNode) else [item]
        for node in nodes:
            if isinstance(node, ScalarNode) and (warning := missing_length_warning(node.value)):
                self.warnings.append((line_of(node), f"{path}: {warning}"))

    def _item(self, key: Key, path: str, node: Node) -> list[object]:
        """The value of a list item, which may be a mapping of options. Empty after recording an error."""
        if key.type.check_mapping is None or not isinstance(node, MappingNode):
            return self._value(node, path, key.type.expected, key.type.check)
        entries = self._entries(node, path, key.type.expected)
        try:
            options = {name: _option_value(name, item) for name, (_, item) in entries.items()}
            return [key.type.check_mapping(options)]
        except OptionError as error:
            line, item = entries[error.name]
            if error.index is not None and isinstance(item, SequenceNode):
                line = line_of(item.value[error.index])
            self.add_mistake(line, path, str(error), error.expected or key.type.expected)
        except ValueError as error:
            self.add_mistake(line_of(node), path, str(error), key.type.expected)
        return []

    def _report_unknown(self, line: int, name: str, value: Node, prefix: str, allowed: _AllowedKeys) -> None:
        if name in NO_LONGER_USED:
            self.mistakes.append((line, f"{prefix}{name}: no longer used: {NO_LONGER_USED[name]}"))
            return
        expected = f"one of {', '.join(allowed.keys)}" if prefix else "a key that `smeg-cli manual configuration` lists"
        self._suggestions_left -= 1
        suggestion = _suggestion(name, value, allowed) if self._suggestions_left >= 0 else ""
        if suggestion:
            expected = f"a key of the configuration (did you mean {suggestion}?)"
        self.add_mistake(line, prefix + shown_key(name), "is not a key", expected)


def _joined_values(key: Key, node: Node) -> list[str]:
    """The values in a text that is invalid only because it has several of them. Otherwise empty."""
    if not isinstance(node, ScalarNode):
        return []
    separator = "," if "," in node.value else r"\s"
    values = [each.strip() for each in re.split(separator, node.value) if each.strip()]
    if len(values) < 2 or _is_valid(key, node.value):
        return []
    return values if all(_is_valid(key, each) for each in values) else []


def _is_valid(key: Key, text: str) -> bool:
    try:
        key.type.check(text)
    except ValueError:
        return False
    return True


def _option_value(name: str, node: Node) -> str | list[str] | None:
    """The value of the option `name` in a list item that is a mapping. Raises `OptionError`."""
    if isinstance(node, ScalarNode):
        return scalar(node)
    if isinstance(node, SequenceNode) and all(isinstance(item, ScalarNode) for item in node.value):
        return [scalar(item) or "" for item in node.value]
    raise OptionError(name, f"is a mapping whose {shown_key(name)} is neither text nor a list of texts")


def _suggestion(name: str, value: Node, allowed: _AllowedKeys) -> str:
    """The key that was probably meant by an unknown one. Empty if it resembles none."""
    bare = re.sub("[-_]", "", name[:64]).lower()
    equivalent = OTHER_VPN_KEYS.get(bare, "")
    # The equivalent may be a sentence that begins with the key: "exitUse to use an exit node, or …".
    is_equivalent_allowed = re.split("[ ,]", equivalent)[0] in allowed.keys
    # `advertise-routes: true` is a misspelt advertiseRoutes. With a prefix as its value, it is Tailscale's option.
    is_boolean = isinstance(value, ScalarNode) and value.value.lower() in ("true", "false")
    is_misspelt_flag = is_boolean and bare in allowed.normalised
    if is_equivalent_allowed and not is_misspelt_flag:
        return equivalent
    near = get_close_matches(bare, allowed.normalised, 1)
    return allowed.normalised[near[0]] if near else ""


def read(text: str) -> ParsedFile:
    return read_with_diagnostics(text, ParsedFile)
