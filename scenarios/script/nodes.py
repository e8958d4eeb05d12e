"""Reads YAML nodes by the tables in `tables`, which say which keys a mapping can have and which values are correct.
Every mistake is collected with its line."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from difflib import get_close_matches
from typing import Any

from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from scenarios.script.tables import DURATION, Spec, specs
from scenarios.script.values import Kind, Seconds, Sides
from smeg.config.yaml_nodes import line_of, plain, shape
from smeg.config.yaml_reader import DID_YOU_MEAN, Entries, YamlReader

MAX_LIST = 100
"""entries of a list that is a value."""
SUGGESTIONS = 50
"""similar names that are suggested for one text. The search for a similar name is slow."""


class NodeReading(YamlReader):
    def __init__(self, text: str) -> None:
        super().__init__(text)
        self._partly_read: dict[str, Any] = {}
        """The fields that could be read of the last verb, check or group."""
        self._suggestions = SUGGESTIONS

    # Mappings and lists.

    def _known(self, node: Node, location: str, known: Collection[str], expected: str = "") -> Entries:
        """The entries of a mapping whose keys are in `known`. Other keys are mistakes."""
        entries = self._entries(node, location, expected or f"a mapping of some of {', '.join(known)}")
        for name in [name for name in entries if name not in known]:
            line, _ = entries.pop(name)
            self.add_mistake(line, f"{location}.{plain(name)}", "is not known", self._did_you_mean(name, known))
        return entries

    def _did_you_mean(self, name: str, known: Collection[str]) -> str:
        self._suggestions -= 1
        near = get_close_matches(name[:64], known, 1, 0.5) if self._suggestions >= 0 else []
        return f"{DID_YOU_MEAN} {near[0]}?" if near else f"one of {', '.join(sorted(known))}"

    def _items(self, node: Node, location: str, most: int) -> Iterator[Node]:
        if not isinstance(node, SequenceNode):
            self.add_mistake(line_of(node), location, f"is {shape(node)}", "a list: one `- …` a line")
            return
        if len(node.value) > most:
            self.add_mistake(line_of(node), location, f"has {len(node.value)} entries", f"at most {most}")
            return
        yield from node.value

    # Values.

    def _values(self, node: Node, location: str, kind: Kind) -> tuple[Any, ...]:
        """The values in a list, or the value of a single scalar."""
        nodes = list(self._items(node, location, MAX_LIST)) if isinstance(node, SequenceNode) else [node]
        return tuple(value for one in nodes for value in self._read(one, location, kind))

    def _read(self, node: Node, location: str, kind: Kind) -> Iterator[Any]:
        """Yields the value of a scalar. If it is wrong, yields nothing and notes the mistake."""
        if kind.prose and isinstance(node, ScalarNode):
            return self._value(node, location, kind.expected, lambda text: kind.read(node.value))
        return self._value(node, location, kind.expected, lambda text: kind.read(text or ""))

    def _one(self, entries: Entries, key: str, kind: Kind, default: object) -> object:
        if key not in entries:
            return default
        return next(self._read(entries[key][1], key, kind), default)

    def _seconds(self, entries: Entries, key: str, default: float) -> Seconds:
        return Seconds(float(str(self._one(entries, key, DURATION, default))))

    def _spec(self, spec: Spec, node: Node, location: str) -> Iterator[Any]:
        """Yields the value of a field. If it is wrong, the mistake is noted and nothing is yielded."""
        before = len(self.mistakes)
        if spec.type is Sides:
            made: Any = tuple(self._values(side, location, spec.kind) for side in self._items(node, location, MAX_LIST))
        elif spec.kind.many:
            made = self._values(node, location, spec.kind)
        else:
            yield from self._read(node, location, spec.kind)
            return
        if len(self.mistakes) == before:
            yield made

    def _build(self, of: type, node: Node, location: str, line: int, /, **fixed: Any) -> Any | None:
        """Build a verb, a check or a group from a mapping of its fields, or from the value of its first field alone. If
        something is wrong, the mistake is noted and None is returned."""
        before, table = len(self.mistakes), specs(of)
        arguments = dict(fixed)
        if isinstance(node, MappingNode):
            entries = self._known(node, location, [spec.key for spec in table])
            for spec in table:
                if spec.key in entries:
                    parsed = self._spec(spec, entries[spec.key][1], f"{location}.{spec.key}")
                    arguments.update((spec.field, value) for value in parsed)
        elif not (isinstance(node, ScalarNode) and node.value in ("", "~", "null")):
            if not table:
                self.add_mistake(line_of(node), location, f"has {shape(node)} after it", "nothing")
            arguments.update((spec.field, value) for spec in table[:1] for value in self._spec(spec, node, location))
        missing = [spec for spec in table if spec.required and spec.field not in arguments]
        if missing and len(self.mistakes) == before:
            spec = missing[0]
            self.add_mistake(line, location, f"does not say {spec.key}", spec.kind.expected)
        self._partly_read = arguments
        return of(**arguments) if len(self.mistakes) == before else None
