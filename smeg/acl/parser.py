"""Parses the YAML file with a mesh's access rules, and collects every error with its line number.

    groups:
      servers: tag:server
    allow:
      - {from: all, to: servers, ports: [http, icmp]}
    tests:
      - {from: ada, to: web-1, port: 22, reach: no}

Members parse the signed text with this code, too, so a text that any release has signed must keep its meaning. Checks
that were added later go into `signing_errors`, which only prevent signing.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from difflib import get_close_matches
from functools import lru_cache
from ipaddress import ip_network

from msgspec import Struct, field
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from smeg.acl.hints import NO_EXCEPTIONS, advice_for_name
from smeg.acl.services import EVERYTHING, Service, Services, read_service, union
from smeg.config.yaml_diagnostics import LINE_BREAK
from smeg.config.yaml_nodes import is_empty, line_of, shown_key
from smeg.config.yaml_reader import DID_YOU_MEAN, Entries, YamlReader, read_with_diagnostics
from smeg.util.dns_labels import label
from smeg.util.notation import read_boolean, short_repr

MAX_TEXT = 256 * 1024
"""The maximum length of a file, in characters."""
MAX_RULES = 2000
MAX_GROUPS = 1000
MAX_DEPTH = 16
ALL = "all"
INTERNET = "internet"
PREFIXES = "tag:", "site:", "mesh:", "user:"
"""Names with these prefixes are not members, devices or groups. A site is the location of a shared subnet."""
VERSION = re.compile(r"# version: ([0-9]{1,15})[ \t]*")
"""The comment with the version that a text belongs to."""
_SYNTAX = 'YAML; text that contains [ ] { } * & # or ends in : needs "quotes"'
_NAMES = "a member, a group, tag:NAME, a network such as 192.168.1.0/24, all or internet"
_EXIT_NODES = "a member, a group, tag:NAME or all"
_PORTS = "ports such as 443, 8000-8100, 53/udp, ssh or icmp"
_RULE_KEYS = ("from", "to", "ports", "via")
_TEST_KEYS = ("from", "to", "port", "reach", "via")
_DENYING_KEYS = ("deny", "block", "drop", "reject", "except", "exclude", "not")


class Rule(Struct, frozen=True):
    line: int
    last: int
    """The rule's last line."""
    sources: tuple[str, ...]
    destinations: tuple[str, ...]
    services: Services = EVERYTHING
    via: tuple[str, ...] = ()
    """The exit nodes at which a rule for the internet holds. Empty for all."""

    @property
    def is_default(self) -> bool:
        """Whether the rule is in no file."""
        return not self.line


class Test(Struct, frozen=True):
    """A connection that the rules must allow, or must not."""

    line: int
    source: str
    destination: str
    services: Services
    """All protocols if the test names no valid port."""
    reach: bool
    via: str | None = None
    """The exit nodes at each of which the test must hold."""


class Rules(Struct, frozen=True):
    allow: tuple[Rule, ...] = ()
    groups: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    tests: tuple[Test, ...] = ()
    version: int | None = None
    """The version that this file changes, from a comment."""
    lines: Mapping[str, int] = field(default_factory=dict)
    """The first line of each name that the file uses."""
    group_lines: Mapping[str, int] = field(default_factory=dict)

    @property
    def uses_via(self) -> bool:
        return any(rule.via for rule in self.allow)


class RulesParser(YamlReader):
    """Parses one text. `rules` has everything that was valid. A test with an invalid port stays, with all ports."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.rules = Rules()
        self.signing_errors: list[tuple[int, str]] = []
        self.warnings: list[tuple[int, str]] = []
        self._lines: dict[str, int] = {}
        self._group_lines: dict[str, int] = {}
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
        allow = tuple(filter(None, map(self._rule, self._list(entries, "allow"))))
        tests = tuple(filter(None, map(self._test, self._list(entries, "tests"))))
        self._check_depth(groups, self._break_cycles(groups))

        found = (VERSION.fullmatch(line) for line in LINE_BREAK.split(self._text))
        version = next((int(each[1]) for each in found if each is not None), None)
        return Rules(allow, groups, tests, version, self._lines, self._group_lines)

    def _groups(self, entries: Entries) -> Iterator[tuple[str, tuple[str, ...]]]:
        groups_line, groups_node = entries.get("groups", (0, None))
        if groups_node is None or is_empty(groups_node):
            return
        found = self._entries(groups_node, "groups", "a mapping: a group's name, then who is in it")
        for name, (line, node) in list(found.items())[:MAX_GROUPS]:
            try:
                _check_encoding(name)
                group = label(name)
            except ValueError as error:
                self.add_mistake(line, f"groups.{shown_key(name)}", str(error), "letters, digits and -")
                continue
            if group in (ALL, INTERNET):
                self.add_mistake(line, f"groups.{group}", "has a meaning of its own", "another name")
            if group in self._group_lines:
                twice = f"is set twice; the first is on line {self._group_lines[group]}"
                message = f"groups.{group}: {twice}; expected names that differ in more than case"
                self.signing_errors.append((line, message))
            self._group_lines[group] = line
            yield group, self._names(node, f"groups.{group}")
        if len(found) > MAX_GROUPS:
            self.add_mistake(groups_line, "groups", f"has {len(found)} groups", f"at most {MAX_GROUPS}")

    def _rule(self, node: Node) -> Rule | None:
        """None after any error in the rule, because it would allow more without the faulty part."""
        earlier_mistakes = len(self.mistakes)
        entries = self._mapping(node, "allow", _RULE_KEYS)
        line = line_of(node)
        if not entries:
            expected = "from, to or ports; `from: all` allows everything"
            self.add_mistake(line, "allow", "has a rule without a field", expected)

        lines = {key: key_line for key, (key_line, _) in entries.items()}
        values = {key: value for key, (_, value) in entries.items()}
        sources = self._names(values["from"], "from") if "from" in values else (ALL,)
        destinations = self._names(values["to"], "to") if "to" in values else (ALL, INTERNET)
        if any(name.startswith("mesh:") for name in destinations):
            expected = "a rule with `from: mesh:NAME` in the rules of that mesh"
            self.add_mistake(lines["to"], "to", "is another mesh", expected)
        if INTERNET in sources:
            mistake = "is internet, which cannot connect to a mesh"
            self.add_mistake(lines["from"], "from", mistake, "members, groups or networks")
        services = union(self._services(values["ports"])) if "ports" in values else EVERYTHING
        via = self._names(values["via"], "via") if "via" in values else ()
        if via and destinations != (INTERNET,):
            self.add_mistake(lines["via"], "via", "names exit nodes", "`to: internet`, with no other destination")

        if len(self.mistakes) != earlier_mistakes:
            return None
        return Rule(line, max(line, _last_line(node)), sources, destinations, services, via)

    def _test(self, node: Node) -> Test | None:
        entries = self._mapping(node, "tests", _TEST_KEYS)
        line = line_of(node)
        example = "{from: ada, to: web-1, port: 22, reach: yes}"
        missing = [name for name in ("from", "to", "reach") if name not in entries]
        if isinstance(node, MappingNode) and not node.value:
            self.signing_errors.append((line, f"tests: has an empty test; expected {example}"))
        elif entries and missing:
            self.add_mistake(line, "tests", f"has a test without {missing[0]}", example)

        source = self._name("from", *entries["from"]) if "from" in entries else None
        destination = self._name("to", *entries["to"]) if "to" in entries else None
        values = {key: value for key, (_, value) in entries.items()}
        services = self._scalar(values["port"], "port", _PORTS, read_service) if "port" in values else None
        reach = self._scalar(values["reach"], "reach", "yes or no", read_boolean) if "reach" in values else None
        via = self._name("via", *entries["via"]) if "via" in entries else None
        if via and destination != INTERNET:
            self.add_mistake(entries["via"][0], "via", "names exit nodes", "`to: internet` in the same test")
        if source is None or destination is None or reach is None:
            return None
        return Test(line, source, destination, services or EVERYTHING, reach, via)

    def _break_cycles(self, groups: dict[str, tuple[str, ...]]) -> list[str]:
        """Report and empty the groups that contain themselves. Returns all groups, each after those nested in it."""
        finished: dict[str, None] = {}
        for root in (name for name in groups if name not in finished):
            # A depth-first search without recursion. `path` has the names that are left in each group being visited.
            path = {root: reversed(groups[root])}
            while path:
                current = next(reversed(path))
                name = next(path[current], None)
                if name is None:
                    del path[current]
                    finished[current] = None
                elif name in path and groups[name]:
                    line = self._group_lines[name]
                    self.add_mistake(line, f"groups.{name}", "contains itself", "groups that end in members")
                    groups[name] = ()
                elif name in groups and name not in path and name not in finished:
                    path[name] = reversed(groups[name])
        return list(finished)

    def _check_depth(self, groups: Mapping[str, tuple[str, ...]], innermost_first: list[str]) -> None:
        depths: dict[str, int] = {}
        for name in innermost_first:
            depths[name] = 1 + max((depths.get(each, 0) for each in groups[name]), default=0)
            if depths[name] == MAX_DEPTH + 1:
                message = f"groups.{name}: has groups nested more than {MAX_DEPTH} deep; expected fewer levels"
                self.signing_errors.append((self._group_lines[name], message))

    def _scalar[T](self, node: Node, path: str, expected: str, parse: Callable[[str], T]) -> T | None:
        """The parsed value, or None after an error."""
        # With the YAML tag `!db`, users mean "not db", and the usual advice to quote it would not help.
        if node.tag.startswith("!"):
            self.add_mistake(line_of(node), path, f"is {short_repr(node.tag)} ({NO_EXCEPTIONS})", expected)
            return None
        values = self._value(node, path, expected, lambda text: parse(text or ""))
        return next(iter(values), None)

    def _mapping(self, node: Node, where: str, keys: tuple[str, ...]) -> Entries:
        entries = self._entries(node, where, f"a mapping with {', '.join(keys)}")
        for key, values in self._lists_without_brackets(node, keys).items():
            mistake = f"is a list without brackets (did you mean [{', '.join(values)[:200]}]?)"
            self.add_mistake(entries[key][0], key, mistake, "[ ] around several values")
            for value in values[1:]:
                entries.pop(value, None)
        for name in entries.keys() - set(keys):
            similar = get_close_matches(name.lower()[:40], keys, 1)
            expected = f"{DID_YOU_MEAN} {similar[0]}?" if similar else f"one of {', '.join(keys)}"
            if name.lower() in _DENYING_KEYS:
                expected = "only what is allowed, because everything else is refused"
            line, _ = entries.pop(name)
            self.add_mistake(line, where, f"has the unknown key {shown_key(name)}", expected)
        return entries

    def _lists_without_brackets(self, node: Node, keys: tuple[str, ...]) -> dict[str, list[str]]:
        """The values that the author meant, by key. To YAML, `{ports: 80, 443}` has the key 443, without a value."""
        if not isinstance(node, MappingNode) or not node.flow_style:
            return {}
        found: dict[str, list[str]] = {}
        values: list[str] = []
        for key, value in node.value:
            word = key.value if isinstance(key, ScalarNode) else ""
            has_colon = ":" in self._text[key.end_mark.index : value.start_mark.index]
            is_value = re.fullmatch(r"\w[\w./:-]*", word) and word.lower() not in _DENYING_KEYS
            if word in keys and isinstance(value, ScalarNode):
                values = found[word] = [value.value]
            elif is_value and not has_colon:
                values.append(word)
            else:
                values = []
        return {key: values for key, values in found.items() if len(values) > 1}

    def _list(self, entries: Entries, name: str) -> list[Node]:
        line, node = entries.get(name, (0, None))
        if node is None or is_empty(node):
            return []
        if not isinstance(node, SequenceNode):
            self.add_mistake(line, name, "is not a list", "a `-` before each entry")
            return []
        if len(node.value) > MAX_RULES:
            self.add_mistake(line, name, f"has {len(node.value)} entries", f"at most {MAX_RULES}")
        return list(node.value[:MAX_RULES])

    def _services(self, node: Node) -> Iterator[Service]:
        nodes = node.value if isinstance(node, SequenceNode) else [node]
        if not nodes:
            self.add_mistake(line_of(node), "ports", "is an empty list", _PORTS)
        words = [item.value.strip().lower() if isinstance(item, ScalarNode) else "" for item in nodes]
        for item, word in zip(nodes, words, strict=True):
            if word in ("tcp", "udp") and any(each[:1].isdigit() for each in words):
                warning = f"ports: {word} stands for all ports of {word.upper()}; a single one is written 53/{word}"
                self.warnings.append((line_of(item), warning))
            yield from self._scalar(item, "ports", _PORTS, read_service) or ()

    def _names(self, node: Node, where: str) -> tuple[str, ...]:
        nodes = node.value if isinstance(node, SequenceNode) else [node]
        if not nodes:
            self.add_mistake(line_of(node), where, "is an empty list", _EXIT_NODES if where == "via" else _NAMES)
        names = (self._name(where, line_of(item), item) for item in nodes)
        return tuple(dict.fromkeys(name for name in names if name is not None))

    def _name(self, where: str, line: int, node: Node) -> str | None:
        """Parse a name, and record the first line that uses it. None after an error."""
        name = self._scalar(node, where, _NAMES, canonical_name)
        if name is not None:
            self._lines[name] = min(line, self._lines.get(name, line))
        return name


def _last_line(node: Node) -> int:
    """YAML ends a block collection only where the next entry begins, so use the end of its last value."""
    while isinstance(node, MappingNode | SequenceNode) and not node.flow_style:
        node = node.value[-1][1] if isinstance(node, MappingNode) else node.value[-1]
    return node.end_mark.line + (node.end_mark.column > 0)


@lru_cache(maxsize=4096)
def canonical_name(text: str) -> str:
    """The normal form of a name, which signed rules use. Raises `ValueError`."""
    name = text.strip()
    if not name:
        raise ValueError("is empty")
    _check_encoding(name)
    try:
        return _valid_name(name)
    except ValueError:
        advice = advice_for_name(name)
        if "," in name and advice != NO_EXCEPTIONS:
            raise ValueError(f"is a list without brackets (did you mean [{name}]?)") from None
        if not advice:
            raise
        raise ValueError(f"is {short_repr(name)} ({advice})") from None


def _check_encoding(name: str) -> None:
    if "\N{REPLACEMENT CHARACTER}" in name:
        raise ValueError("has bytes that are not UTF-8 (save the file as UTF-8)")


def _valid_name(name: str) -> str:
    has_address_characters = re.match(r"[0-9a-fA-F.:]+(/|$)", name) is not None
    has_address_separators = "/" in name or ":" in name or name.count(".") == 3
    if has_address_characters and has_address_separators:
        try:
            return str(ip_network(name))
        except ValueError as error:
            raise ValueError(f"is not a network: {error}") from error
    for prefix in PREFIXES:
        if name.lower().startswith(prefix):
            return prefix + label(name[len(prefix) :])
    # The name of a device may be followed by the name of its peer.
    return ".".join(map(label, name.split(".", 1)))


@lru_cache(maxsize=4)
def read(text: str) -> RulesParser:
    """One command reads the same text up to six times, so the result is shared, and must not be mutated."""
    return read_with_diagnostics(text, RulesParser)
