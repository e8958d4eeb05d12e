"""Reads the file with the rules of a mesh, and collects every mistake with its line.

    groups:
      servers: tag:server
    allow:
      - {from: all, to: servers, ports: [http, icmp]}
    tests:
      - {from: ada, to: web-1, port: 22, reach: no}

Whether the members that it names exist is checked in `signed_rules`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from functools import lru_cache
from ipaddress import ip_network

from yaml.nodes import MappingNode, Node, SequenceNode

from smeg.config.yaml_causes import BREAK
from smeg.config.yaml_nodes import is_empty, line_of, shown_key
from smeg.config.yaml_reader import DID_YOU_MEAN, Entries, YamlReader, read_as_meant
from smeg.dns_labels import label
from smeg.notation import read_boolean, short_repr
from smeg.rules.services import EVERYTHING, Service, Services, read_service, united

MAX_TEXT = 256 * 1024
"""characters of a file."""
MAX_RULES = 2000
MAX_GROUPS = 1000
MAX_DEPTH = 16
"""groups inside each other."""
ALL = "all"
INTERNET = "internet"
PREFIXES = "tag:", "site:", "mesh:"
"""Names with these prefixes are no members, phones or groups."""
VERSION = re.compile(r"# version: ([0-9]{1,15})[ \t]*")
"""The comment with the version that a text belongs to."""
_SYNTAX = 'YAML; text that contains [ ] { } * & # or ends in : needs "quotes"'
_NAMES = "a member, a group, tag:NAME, a network such as 192.168.1.0/24, all or internet"
_PORTS = "ports such as 443, 8000-8100, 53/udp, ssh or icmp"
_FOREIGN_FORMS = (
    (r"\*", "did you mean all?"),
    (r"group:(.+)", r"did you mean \1?"),
    (r"([^:]+):([0-9]+)", r"did you mean \1, with `ports: \2`?"),
    (r"([^.]+)(\.|\..+\..*)", r"did you mean \1?"),
)
"""Names as other programs write them, and the advice for each."""
_RULE_KEYS = ("from", "to", "ports")
_TEST_KEYS = ("from", "to", "port", "reach")


@dataclass(frozen=True, slots=True)
class Rule:
    line: int
    last: int
    """The last line of the rule."""
    sources: tuple[str, ...]
    destinations: tuple[str, ...]
    services: Services = EVERYTHING


@dataclass(frozen=True, slots=True)
class Test:
    """A connection that the rules must allow, or must not."""

    line: int
    source: str
    destination: str
    services: Services
    """It is enough if one of them is reached. All protocols if the test names no port."""
    reach: bool


@dataclass(frozen=True, slots=True)
class Rules:
    allow: tuple[Rule, ...] = ()
    groups: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    tests: tuple[Test, ...] = ()
    version: int | None = None
    """The version that this file changes, from a comment."""
    lines: Mapping[str, int] = field(default_factory=dict)
    """The first line of each name that the file uses."""


class Reading(YamlReader):
    """Reads one text. `rules` has everything that could be read."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.rules = Rules()
        self._lines: dict[str, int] = {}
        root = self._root(MAX_TEXT, _SYNTAX)
        if root is not None:
            self.rules = self._file(root)
        elif not self.mistakes:
            self.add_mistake(1, "file", "is empty", "a list of rules under `allow:`")

    def _file(self, root: MappingNode) -> Rules:
        entries = self._mapping(root, "file", ("groups", "allow", "tests"))
        if "allow" not in entries:
            self.add_mistake(1, "allow", "is missing", "a list of rules; `allow: []` blocks everything")
        groups = dict(self._groups(entries))
        allow = tuple(rule for node in self._list(entries, "allow") for rule in self._rule(node))
        tests = tuple(test for node in self._list(entries, "tests") for test in self._test(node))
        self._check_cycles(groups)
        found = (VERSION.fullmatch(line) for line in BREAK.split(self._text))
        version = next((int(each[1]) for each in found if each is not None), None)
        return Rules(allow, groups, tests, version, self._lines)

    def _groups(self, entries: Entries) -> Iterator[tuple[str, tuple[str, ...]]]:
        if "groups" not in entries or is_empty(entries["groups"][1]):
            return
        found = self._entries(entries["groups"][1], "groups", "a mapping: a group's name, then who is in it")
        for name, (line, node) in list(found.items())[:MAX_GROUPS]:
            try:
                group = label(name)
            except ValueError as error:
                self.add_mistake(line, f"groups.{shown_key(name)}", str(error), "letters, digits and -")
                continue
            if group in (ALL, INTERNET):
                self.add_mistake(line, f"groups.{group}", "has a meaning of its own", "another name")
            yield group, self._names(node, f"groups.{group}")
        if len(found) > MAX_GROUPS:
            self.add_mistake(entries["groups"][0], "groups", f"has {len(found)} groups", f"at most {MAX_GROUPS}")

    def _rule(self, node: Node) -> Iterator[Rule]:
        """Yields nothing if anything is wrong. Without the part that is wrong, the rule would allow more."""
        before = len(self.mistakes)
        entries = self._mapping(node, "allow", _RULE_KEYS)
        line = line_of(node)
        if not entries:
            self.add_mistake(
                line, "allow", "has a rule without a field", "from, to or ports; `from: all` allows everything"
            )
        sources = self._names(entries["from"][1], "from") if "from" in entries else (ALL,)
        destinations = self._names(entries["to"][1], "to") if "to" in entries else (ALL, INTERNET)
        if any(name.startswith("mesh:") for name in destinations):
            self.add_mistake(line, "to", "is another mesh", "a rule with `from: mesh:NAME` in the rules of that mesh")
        if INTERNET in sources:
            self.add_mistake(
                line, "from", "is internet, and nobody there reaches a mesh", "members, groups or networks"
            )
        services = EVERYTHING
        if "ports" in entries:
            services = united(self._services(entries["ports"][1]))
        if len(self.mistakes) == before:
            # A mapping without braces ends at the beginning of the line after it.
            last = max(line, node.end_mark.line + (node.end_mark.column > 0))
            yield Rule(line, last, sources, destinations, services)

    def _test(self, node: Node) -> Iterator[Test]:
        entries = self._mapping(node, "tests", _TEST_KEYS)
        line = line_of(node)
        missing = [name for name in ("from", "to", "reach") if name not in entries]
        if missing and entries:
            self.add_mistake(
                line, "tests", f"has a test without {missing[0]}", "{from: ada, to: web-1, port: 22, reach: yes}"
            )
        ends = [
            name
            for key in ("from", "to")
            for name in self._optional_value(entries, key, _NAMES, self._name_reader(line))
        ]
        ports = list(self._optional_value(entries, "port", _PORTS, read_service))
        reach = list(self._optional_value(entries, "reach", "yes or no", read_boolean))
        if len(ends) == 2 and reach:
            services = ports[0] if ports else EVERYTHING
            assert isinstance(services, tuple)
            yield Test(line, str(ends[0]), str(ends[1]), services, reach[0] is True)

    def _check_cycles(self, groups: dict[str, tuple[str, ...]]) -> None:
        """Report groups that contain themselves, or too many others inside each other, and leave these out."""
        done: set[str] = set()

        def visit(name: str, above: tuple[str, ...]) -> None:
            if name in above or len(above) > MAX_DEPTH:
                what = "contains itself" if name in above else f"is inside {len(above)} other groups"
                self.add_mistake(self._lines[name], f"groups.{name}", what, "groups that end in members")
                groups[name] = ()
            elif name in groups and name not in done:
                for inner in groups[name]:
                    visit(inner, (*above, name))
                done.add(name)

        for name in list(groups):
            visit(name, ())

    # Values.

    def _mapping(self, node: Node, where: str, keys: tuple[str, ...]) -> Entries:
        """The entries of a mapping that may have only these keys."""
        entries = self._entries(node, where, f"a mapping with {', '.join(keys)}")
        for name in entries.keys() - set(keys):
            near = get_close_matches(name.lower()[:40], keys, 1)
            expected = f"{DID_YOU_MEAN} {near[0]}?" if near else f"one of {', '.join(keys)}"
            if name == "deny":
                expected = "only `allow`, because everything else is refused"
            self.add_mistake(entries.pop(name)[0], where, f"has the unknown key {shown_key(name)}", expected)
        return entries

    def _list(self, entries: Entries, name: str) -> list[Node]:
        if name not in entries or is_empty(entries[name][1]):
            return []
        line, node = entries[name]
        if not isinstance(node, SequenceNode):
            self.add_mistake(line, name, "is no list", "a `-` before each entry")
            return []
        if len(node.value) > MAX_RULES:
            self.add_mistake(line, name, f"has {len(node.value)} entries", f"at most {MAX_RULES}")
        return list(node.value[:MAX_RULES])

    def _services(self, node: Node) -> Iterator[Service]:
        """The services in a list, or a single one."""
        nodes = node.value if isinstance(node, SequenceNode) else [node]
        if not nodes:
            self.add_mistake(line_of(node), "ports", "is an empty list", _PORTS)
        for one in nodes:
            for found in self._value(one, "ports", _PORTS, lambda text: read_service(text or "")):
                assert isinstance(found, tuple)
                yield from found

    def _names(self, node: Node, where: str) -> tuple[str, ...]:
        """The names in a list, or a single name."""
        nodes = node.value if isinstance(node, SequenceNode) else [node]
        if not nodes:
            self.add_mistake(line_of(node), where, "is an empty list", _NAMES)
        found = (name for one in nodes for name in self._value(one, where, _NAMES, self._name_reader(line_of(one))))
        return tuple(dict.fromkeys(map(str, found)))

    def _optional_value(
        self, entries: Entries, name: str, expected: str, check: Callable[[str], object]
    ) -> Iterator[object]:
        if name in entries:
            yield from self._value(entries[name][1], name, expected, lambda text: check(text or ""))

    def _name_reader(self, line: int) -> Callable[[str | None], str]:
        """Makes a function that reads a name, and notes its first line."""

        def check(text: str | None) -> str:
            name = canonical_name(text or "")
            self._lines.setdefault(name, line)
            return name

        return check


@lru_cache(maxsize=4096)
def canonical_name(text: str) -> str:
    """The one form of a name that signed rules use. Raises `ValueError`."""
    name = text.strip()
    if not name:
        raise ValueError("is empty")
    if "," in name:
        raise ValueError(f"is a list without brackets (did you mean [{name}]?)")
    if "\N{REPLACEMENT CHARACTER}" in name:
        raise ValueError("has bytes that are not UTF-8 (save the file as UTF-8)")
    if re.match(r"[0-9a-fA-F.:]+(/|$)", name) and ("/" in name or ":" in name or name.count(".") == 3):
        try:
            return str(ip_network(name))
        except ValueError as error:
            raise ValueError(f"is no network: {error}") from error
    for prefix in PREFIXES:
        if name.lower().startswith(prefix):
            return prefix + label(name[len(prefix) :])
    for pattern, advice in _FOREIGN_FORMS:
        if found := re.fullmatch(pattern, name):
            raise ValueError(f"is {short_repr(name)} ({found.expand(advice)})")
    # The name of a phone may be followed by the name of its peer.
    return ".".join(map(label, name.split(".", 1)))


def read(text: str) -> Reading:
    return read_as_meant(text, Reading)
