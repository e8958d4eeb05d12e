"""Translates a configuration file of smegd, the predecessor of smegmesh, and reports the result for each key.

Later versions of smegd nest some keys in `baseConfiguration`; these are translated too. Invalid values are left out and
reported. The only exception raised is `LocalError`, for text that is not a YAML mapping.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from smeg.config.declaration import Key
from smeg.config.foreign_keys import NO_LONGER_USED
from smeg.config.keys import KEYS, MAX_FILE_LENGTH, MESHES
from smeg.config.writing import value_text
from smeg.config.yaml_diagnostics import normalise_whitespace
from smeg.config.yaml_nodes import compose, describe_node, line_of, scalar, shown_key
from smeg.errors import LocalError
from smeg.notation import short_repr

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
"""The present name of each key that was renamed."""
EXIT_WARNING = (
    "this makes the node an exit node, to which others may send their internet traffic; leave it out if that is not "
    "intended"
)
_EXTERNAL_DISCOVERY = ("public", "dns")
"""Values of `ipDiscovery` with which the predecessor asked an outside service."""
_KEYS = {key.name: key for key in KEYS}
_SMEGMESH_ONLY_KEYS = {*_KEYS, MESHES} - {
    "role", "publicEndpoint", "advertiseRoutes", "advertiseDefaults", "keepAliveWg", "logLevel", "heartBeatInterval",
    "ipDiscovery", "preUp", "postUp", "preDown", "postDown"
}  # fmt: skip
"""The keys that smegd did not have."""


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


def is_predecessor_file(text: str) -> bool:
    """Whether a file has keys that only smegd knew, and none that only smegmesh knows."""
    try:
        names = {name for _, name, _ in _entries(_parse_mapping(text))}
    except LocalError:
        return False
    old = {*NO_LONGER_USED, *RENAMED, NESTING_KEY} - {"timeout"}
    return bool(names & old) and not names & _SMEGMESH_ONLY_KEYS


def translate(text: str) -> Translation:
    """Translate the predecessor's file, key by key. Raises `LocalError` (`bad-configuration`)."""
    settings: dict[str, str] = {}
    rows = []
    for line, name, node in _entries(_parse_mapping(text)):
        row = TranslatedKey(line, name, _display_value(node), *_translate_key(name, node))
        target, _, _ = row.now.partition(":")
        if target in settings:
            row = TranslatedKey(line, name, row.value, "", f"{target} is already set")
        elif target:
            settings[target] = row.now
        rows.append(row)
    return Translation(tuple(rows), "".join(f"{settings[key.name]}\n" for key in KEYS if key.name in settings))


def _translate_key(name: str, node: Node) -> tuple[str, str]:
    """Returns the line for the new file, and the explanation. Either may be empty."""
    if name == "stubWg" and _is_one_of(node, "true"):
        return "backend: dry-run", ""
    if name == "stubWg":
        return "", "interfaces are made unless `backend: dry-run` is set"
    if name == "ipDiscovery" and _is_one_of(node, *_EXTERNAL_DISCOVERY):
        return "ipDiscovery: peers", "a node learns its address from other peers, not an outside service"
    target = RENAMED.get(name, name)
    key = _KEYS.get(target)
    if key is None:
        return "", NO_LONGER_USED.get(name, "not a key of the predecessor either")
    try:
        setting = f"{target}: {value_text(_parse_value(key, node))}"
    except ValueError as error:
        return "", f"{target} {error}; expected {key.type.expected}"
    if setting == "advertiseDefaults: true":
        return setting, EXIT_WARNING
    return setting, "" if target == name else f"now called {target}"


def _parse_value(key: Key, node: Node) -> Any:
    """Validate a YAML node as the value of `key`. Raises `ValueError`."""
    if isinstance(node, SequenceNode) and key.max_values:
        return tuple(key.type.check(_scalar_text(item)) for item in node.value)
    return key.type.check(_scalar_text(node))


def _is_one_of(node: Node, *words: str) -> bool:
    return isinstance(node, ScalarNode) and node.value.lower() in words


def _scalar_text(node: Node) -> str | None:
    """Raises `ValueError`."""
    if not isinstance(node, ScalarNode):
        raise ValueError(f"is {describe_node(node)}")
    return scalar(node)


def _display_value(node: Node) -> str:
    """A scalar as `short_repr` shows it, without the quotes."""
    return short_repr(str(node.value))[1:-1] if isinstance(node, ScalarNode) else describe_node(node)


def _parse_mapping(text: str) -> MappingNode | None:
    mistakes: list[str] = []

    def report(line: int, what: str, expected: str) -> None:
        mistakes.append(f"line {line}: {what}" + (f"; expected {expected}" if expected else ""))

    node = compose(normalise_whitespace(text), MAX_FILE_LENGTH, report)
    if mistakes or (node is not None and not isinstance(node, MappingNode)):
        problem = "; ".join(mistakes) or "the file is not a mapping"
        raise LocalError("bad-configuration", problem, "use YAML with one `key: value` per line")
    return node if isinstance(node, MappingNode) else None


def _entries(mapping: MappingNode | None, nested: bool = False) -> Iterator[tuple[int, str, Node]]:
    """The line, name and value of every key, including those within `baseConfiguration`."""
    if mapping is None:
        return
    for name_node, node in mapping.value:
        name = shown_key(name_node.value) if isinstance(name_node, ScalarNode) else "?"
        if name == NESTING_KEY and isinstance(node, MappingNode) and not nested:
            yield line_of(name_node), NESTING_KEY, ScalarNode("tag:yaml.org,2002:str", "")
            yield from _entries(node, nested=True)
        else:
            yield line_of(name_node), name, node
