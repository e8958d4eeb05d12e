"""Translates a configuration file of smegd, the predecessor of smegmesh, and reports the result for each key.

Later versions of smegd nest some keys in `baseConfiguration`; these are translated too. Invalid values are left out and
reported. The only exception raised is `LocalError`, for text that is not a YAML mapping.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from smeg.config.declaration import Key
from smeg.config.foreign_keys import NO_LONGER_USED
from smeg.config.keys import KEYS, MAX_FILE_LENGTH, MESHES
from smeg.config.writing import value_text
from smeg.config.yaml_diagnostics import normalise_whitespace
from smeg.config.yaml_nodes import compose, describe_node, line_of, scalar, shown_key
from smeg.errors import LocalError
from smeg.util.notation import short_repr

NESTING_KEY = "baseConfiguration"

RENAMED: Mapping[str, str] = {
    "gRPCPort": "gossipPort",
    "heartbeatInterval": "heartBeatInterval",
    "heartBeatTime": "heartBeatInterval",
    "keepAliveTime": "heartBeatInterval",
    "pullInterval": "repairInterval",
    "advertiseRoute": "advertiseRoutes",
    "advertiseDefault": "advertiseDefaults",
    "advertiseDefaultRoute": "advertiseDefaults",
    "publicIP": "publicEndpoint",
    "KeepAliveWg": "keepAliveWg",
}
EXIT_WARNING = (
    "this makes the node an exit node, to which others may send their internet traffic; leave it out if that is not "
    "intended"
)
_KEYS = {key.name: key for key in KEYS}
_SMEGMESH_ONLY_KEYS = {*_KEYS, MESHES} - {
    "role", "publicEndpoint", "advertiseRoutes", "advertiseDefaults", "keepAliveWg", "logLevel", "heartBeatInterval",
    "ipDiscovery", "preUp", "postUp", "preDown", "postDown"
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class TranslatedKey:
    line: int
    key: str
    value: str
    """The value as it was written, shortened."""
    now: str
    """The `key: value` line in the new file. Empty if the key is left out."""
    why: str
    """An explanation if the key was changed or left out."""


@dataclass(frozen=True, slots=True)
class Translation:
    keys: tuple[TranslatedKey, ...]
    text: str
    """The new file."""


class _NewKey(NamedTuple):
    name: str = ""
    """Empty if the old key is left out."""
    value: str = ""
    why: str = ""


def is_predecessor_file(text: str) -> bool:
    """Whether a file has keys that only smegd knew, and none that only smegmesh knows."""
    try:
        names = {name for _, name, _ in _entries(_parse_mapping(text))}
    except LocalError:
        return False
    # `timeout` is too common a key to identify a file of smegd.
    smegd_only_keys = {*NO_LONGER_USED, *RENAMED, NESTING_KEY} - {"timeout"}
    return bool(names & smegd_only_keys) and not names & _SMEGMESH_ONLY_KEYS


def translate(text: str) -> Translation:
    """Translate the predecessor's file, key by key. Raises `LocalError` (`bad-configuration`)."""
    new_lines: dict[str, str] = {}
    rows = []
    for line, name, node in _entries(_parse_mapping(text)):
        new = _translate_key(name, node)
        if new.name in new_lines:
            new = _NewKey(why=f"{new.name} is already set")
        if new.name:
            new_lines[new.name] = f"{new.name}: {new.value}"
        rows.append(TranslatedKey(line, name, _display_value(node), now=new_lines.get(new.name, ""), why=new.why))

    new_text = "".join(f"{new_lines[key.name]}\n" for key in KEYS if key.name in new_lines)
    return Translation(tuple(rows), new_text)


def _translate_key(name: str, node: Node) -> _NewKey:
    if name == "stubWg" and _is_one_of(node, "true"):
        return _NewKey("backend", "dry-run")
    if name == "stubWg":
        return _NewKey(why="interfaces are made unless `backend: dry-run` is set")
    if name == "ipDiscovery" and _is_one_of(node, "public", "dns"):
        return _NewKey("ipDiscovery", "peers", why="a node learns its address from other peers, not an outside service")
    new_name = RENAMED.get(name, name)
    key = _KEYS.get(new_name)
    if key is None:
        return _NewKey(why=NO_LONGER_USED.get(name, "not a key of the predecessor either"))
    try:
        value = value_text(_parse_value(key, node))
    except ValueError as error:
        return _NewKey(why=f"{new_name} {error}; expected {key.type.expected}")
    if new_name == "advertiseDefaults" and value == "true":
        return _NewKey(new_name, value, why=EXIT_WARNING)
    return _NewKey(new_name, value, why="" if new_name == name else f"now called {new_name}")


def _parse_value(key: Key, node: Node) -> Any:
    """Validate a YAML node as the value of `key`. Raises `ValueError`."""
    if isinstance(node, SequenceNode) and key.max_values:
        return tuple(key.type.check(scalar(item)) for item in node.value)
    return key.type.check(scalar(node))


def _is_one_of(node: Node, *words: str) -> bool:
    return isinstance(node, ScalarNode) and node.value.lower() in words


def _display_value(node: Node) -> str:
    if not isinstance(node, ScalarNode):
        return describe_node(node)
    quoted = short_repr(str(node.value))
    return quoted[1:].removesuffix(quoted[0])  # A shortened value ends in an ellipsis instead of a quote.


def _parse_mapping(text: str) -> MappingNode:
    mistakes: list[str] = []

    def report(line: int, what: str, expected: str) -> None:
        advice = f"; expected {expected}" if expected else ""
        mistakes.append(f"line {line}: {what}{advice}")

    node = compose(normalise_whitespace(text), MAX_FILE_LENGTH, report)
    if mistakes or (node is not None and not isinstance(node, MappingNode)):
        problem = "; ".join(mistakes) or "the file is not a mapping"
        raise LocalError("bad-configuration", problem, "use YAML with one `key: value` per line")
    return node if isinstance(node, MappingNode) else MappingNode("tag:yaml.org,2002:map", [])


def _entries(mapping: MappingNode, nested: bool = False) -> Iterator[tuple[int, str, Node]]:
    """The line, name and value of every key, including those within `baseConfiguration`."""
    for name_node, node in mapping.value:
        name = shown_key(name_node.value) if isinstance(name_node, ScalarNode) else "?"
        if name == NESTING_KEY and isinstance(node, MappingNode) and not nested:
            # The nesting key is listed without a value, because its keys follow one by one.
            yield line_of(name_node), NESTING_KEY, ScalarNode("tag:yaml.org,2002:str", "")
            yield from _entries(node, nested=True)
        else:
            yield line_of(name_node), name, node
