"""Parses a set-up file, and collects every error that shows without a mesh, each with its line.

# version: rules 7, names 3f2a9c1b.12
rules: |
  allow: [{from: all, to: git}]
services:
  git: {servedBy: [one, two], ports: 22}
records:
  wiki: nas
splitDns:
  office.lan: {server: 192.168.1.1, site: office}
"""

import re
from collections.abc import Callable
from difflib import get_close_matches
from typing import Literal

from msgspec import Struct
from yaml import MappingNode, Node, ScalarNode, SequenceNode

from smeg.acl.parser import read
from smeg.acl.service_options import read_check, read_ports, read_selection
from smeg.commands.setup import SECTIONS, Section, SetupEntry, plain_entry, service_request
from smeg.config.yaml_diagnostics import LINE_BREAK
from smeg.config.yaml_nodes import is_empty, line_of, shown_key
from smeg.config.yaml_reader import DID_YOU_MEAN, Entries, YamlReader, read_with_diagnostics
from smeg.dns.target_syntax import check_host, check_service_name, read_server
from smeg.edges.system.user_files import MAX_TEXT_BYTES
from smeg.errors import LocalError
from smeg.model.settings.dns_records import MAX_NAMES, key_of
from smeg.model.settings.service_addresses import MAX_PROVIDERS
from smeg.util.domains import DEFAULT_ZONE
from smeg.util.notation import read_boolean

NO_RULES = "none"
TARGET_KEYS: dict[Section, tuple[str, ...]] = {
    "services": ("servedBy",),
    "records": ("target",),
    "splitDns": ("server", "second"),
}
_OPTION_KEYS: dict[Section, tuple[str, ...]] = {
    "services": ("ports", "check", "failback", "balance"),
    "records": ("site",),
    "splitDns": ("site",),
}
_VERSION = re.compile(r"\s*# version: rules ([0-9]{1,15})(?:, names((?: [0-9a-f]{8}\.[0-9]{1,15})+))?\s*")
_SYNTAX = 'YAML; text that contains [ ] { } * & # or ends in : needs "quotes"'


class RulesSection(Struct, frozen=True):
    action: Literal["keep", "remove", "replace"] = "keep"
    text: str = ""
    first_line: int = 1
    last_line: int = 1

    def line_in_file(self, line: int) -> int:
        return min(self.first_line + line - 1, self.last_line)


class SetupFile(YamlReader):
    """Parses one text. If it has `mistakes`, the rest is incomplete."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.rules = RulesSection()
        self.sections: list[Section] = []
        self.entries: list[SetupEntry] = []
        self.lines: list[int] = []
        """The line of each entry."""
        self.rules_version: int | None = None
        self.versions: dict[str, int] = {}
        self._keys: dict[str, int] = {}

        root = self._root(MAX_TEXT_BYTES, _SYNTAX)
        if root is not None:
            self._file(root)
        if not self.mistakes and not self.sections and self.rules.action == "keep":
            self.add_mistake(1, "file", "is empty", "sections as in `smeg-cli setup show`")

    def _file(self, root: MappingNode) -> None:
        sections = self._mapping(root, "file", ("rules", *SECTIONS))
        if "rules" in sections:
            self._rules(*sections["rules"])
        for section in (each for each in SECTIONS if each in sections):
            self.sections.append(section)
            _, node = sections[section]
            named = {} if is_empty(node) else self._entries(node, section, "one `NAME: ...` per line")
            for name, (line, value) in named.items():
                self._entry(section, name, line, value)
        if len(self.entries) > MAX_NAMES:
            self.add_mistake(self.lines[MAX_NAMES], "file", f"has {len(self.entries)} names", f"at most {MAX_NAMES}")

        comment = next(filter(None, map(_VERSION.fullmatch, LINE_BREAK.split(self._text))), None)
        if comment:
            self.rules_version = int(comment[1])
            pairs = (each.split(".") for each in (comment[2] or "").split())
            self.versions = {admin: int(number) for admin, number in pairs}
        elif self.rules.action == "replace":
            self.rules_version = read(self.rules.text).rules.version

    def _rules(self, line: int, node: Node) -> None:
        last_line = min(node.end_mark.line + 1, self._last_line)
        if isinstance(node, MappingNode):
            first_line = line_of(node) if node.flow_style else line + 1
            self.rules = RulesSection("replace", self._source_of(node, first_line), first_line, last_line)
        elif isinstance(node, ScalarNode) and node.value.strip().lower() == NO_RULES:
            self.rules = RulesSection("remove", "", line, line)
        elif isinstance(node, ScalarNode) and node.value.strip():
            first_line = line_of(node) + 1 if node.style == "|" else line_of(node)
            self.rules = RulesSection("replace", node.value, first_line, last_line)
        else:
            # An empty section must not open the mesh by accident.
            self.add_mistake(
                line, "rules", "has no rules", f"`allow:` in it, or `rules: {NO_RULES}` to allow everything"
            )

    def _source_of(self, node: MappingNode, first_line: int) -> str:
        """The text of a nested mapping, with its comments, as a document of its own."""
        if node.flow_style:
            return self._text[node.start_mark.index : node.end_mark.index]
        indent = " " * node.start_mark.column
        end = node.end_mark.line + (node.end_mark.index == len(self._text))
        lines = LINE_BREAK.split(self._text)[first_line - 1 : end]
        while lines and not lines[-1].startswith(indent):  # These comments are about the next section.
            lines.pop()
        return "\n".join(line.removeprefix(indent) for line in lines)

    def _entry(self, section: Section, name: str, line: int, node: Node) -> None:
        earlier_mistakes = len(self.mistakes)
        path = f"{section}.{shown_key(name)}"
        self._check_name(section, name, path, line)
        target_keys = TARGET_KEYS[section]
        if isinstance(node, MappingNode) or section == "services":
            fields = self._mapping(node, path, (*target_keys, *_OPTION_KEYS[section]))
        else:
            fields = {target_keys[0]: (line, node)}

        def value[T](key: str, expected: str, parse: Callable[[str], T], default: T) -> T:
            found = self._value(fields[key][1], f"{path}.{key}", expected, _required(parse)) if key in fields else []
            return next(iter(found), default)

        def values(key: str, expected: str) -> list[str]:
            return self._list(fields[key][1], f"{path}.{key}", expected) if key in fields else []

        if section == "services":
            entry = plain_entry(section, name, values("servedBy", "members, as in [one, two]"))
            entry["ports"] = values("ports", "ports, as in [80, 7000/udp]")
            entry["check"] = value("check", "a path, a URL without a host, tcp or none", str, "")
            entry["failback"] = value("failback", "true or false", read_boolean, False)
            entry["balance"] = value("balance", "true or false", read_boolean, False)
        else:
            targets = [value(key, "a member or an address", str, "") for key in target_keys if key in fields]
            entry = plain_entry(section, name, targets, value("site", "the name of a site", str, ""))

        if len(self.mistakes) == earlier_mistakes and target_keys[0] not in fields:
            self.add_mistake(line, path, f"has no {target_keys[0]}", f"`{target_keys[0]}: ...`")
        if len(self.mistakes) == earlier_mistakes:
            try:
                _check_values(entry)
            except LocalError as error:
                self.mistakes.append((line, f"{path}: {error}"))
        self.entries.append(entry)
        self.lines.append(line)

    def _check_name(self, section: Section, name: str, path: str, line: int) -> None:
        typed = name.strip().removesuffix(".") + "." if section == "splitDns" else name
        try:
            key = key_of(typed, mesh_labels=(), zone=DEFAULT_ZONE) if not _may_be_in_mesh(name) else name.lower()
        except ValueError as error:
            self.add_mistake(line, path, str(error), "a label such as wiki, or a full name such as wiki.example.org")
            return
        if key in self._keys:
            self.add_mistake(line, path, f"is set twice; the first is on line {self._keys[key]}", "each name once")
        self._keys[key] = line

    def _list(self, node: Node, path: str, expected: str) -> list[str]:
        items = node.value if isinstance(node, SequenceNode) else [node]
        return [text for item in items for text in self._value(item, path, expected, _required(_single))]

    def _mapping(self, node: Node, path: str, keys: tuple[str, ...]) -> Entries:
        entries = self._entries(node, path, f"a mapping with {', '.join(keys)}")
        for name in [each for each in entries if each not in keys]:
            line, value = entries.pop(name)
            similar = get_close_matches(name[:40], keys, 1)
            if path == "file" and name in ("allow", "groups", "tests"):
                expected = "it under `rules:`"
            elif similar:
                expected = f"{DID_YOU_MEAN} {similar[0]}?"
            else:
                expected = "[ ] around several values" if is_empty(value) else f"one of {', '.join(keys)}"
            self.add_mistake(line, path, f"has the unknown key {shown_key(name)}", expected)
        return entries


def _check_values(entry: SetupEntry) -> None:
    """Those checks of the entry's command that need no mesh. Raises `LocalError`."""
    for target in entry["targets"]:
        check_host(read_server(target)[0] if entry["section"] == "splitDns" else target)
    if entry["section"] != "services":
        return
    if not _may_be_in_mesh(entry["name"]):
        check_service_name(entry["name"])
    if not 0 < len(entry["targets"]) <= MAX_PROVIDERS:
        raise LocalError("bad-argument", f"a service needs 1 to {MAX_PROVIDERS} providers")
    read_check(entry["check"], read_ports(entry["ports"], kept=None), kept=None)
    read_selection(service_request("", entry), current=None)


def _may_be_in_mesh(name: str) -> bool:
    """Only the daemon knows the name of the mesh."""
    return name.strip().lower().removesuffix(".").endswith(f".{DEFAULT_ZONE}")


def _required[T](parse: Callable[[str], T]) -> Callable[[str | None], T]:
    def parse_required(text: str | None) -> T:
        if text is None or not text.strip():
            raise ValueError("is empty")
        return parse(text.strip())

    return parse_required


def _single(text: str) -> str:
    if "," in text:
        raise ValueError(f"is a list without brackets (did you mean [{text[:200]}]?)")
    return text


def read_setup(text: str) -> SetupFile:
    return read_with_diagnostics(text, SetupFile)
