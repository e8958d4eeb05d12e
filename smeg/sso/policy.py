"""Reads the file that says who may join, with which tags, and for how long."""

import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from msgspec import Struct
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from smeg.client.device_options import OptionError, read_options
from smeg.commands.devices import ConfigFileOptions
from smeg.config.yaml_nodes import is_empty, line_of, shown_key
from smeg.config.yaml_reader import Entries, YamlReader, read_with_diagnostics
from smeg.edges.system.user_files import read_config_text
from smeg.errors import LocalError, Problem
from smeg.model.devices.files import FileOptions
from smeg.model.settings import owners
from smeg.sso.claims import Claims
from smeg.sso.spelling import ADDRESS, DOMAIN, Misspelling, find_misspelling
from smeg.util.dns_labels import is_label, label
from smeg.util.notation import read_duration, read_whole_number

DAY = 24 * 3600
TEMPLATE = """\
# The allow list. Nobody may join until you fill in one of these lists.
allow:
  groups: []          # such as [staff]
  emails: []          # only addresses that the provider has verified
  googleDomains: []   # such as [example.com]

# The ACL tags for each group, such as `developers: [dev]`.
tags: {}
# The same for verified addresses and for Google domains, such as `ada@example.com: [ops]`.
emailTags: {}
googleDomainTags: {}

machines: 5   # for each person, including phones
lease: 7d     # how long access lasts while this service or the provider is down
grace: 1h     # how long it lasts after the provider or this file has refused a person

# The peers for phones, Macs and Windows PCs. They can read that traffic. Default: the admins.
peers: []
"""
_MAX_TEXT = 1024 * 1024


class Policy(Struct, frozen=True):
    """Times are in seconds."""

    groups: frozenset[str] = frozenset()
    emails: frozenset[str] = frozenset()
    google_domains: frozenset[str] = frozenset()
    tags: Mapping[str, frozenset[str]] = {}
    machines: int = 5
    lease: int = 7 * DAY
    grace: int = 3600
    check_interval: int = 15 * 60
    groups_claim: str = "groups"
    peers: tuple[str, ...] = ()
    exit: bool = False
    """This and the next two are the options of `device add`."""
    networks: tuple[str, ...] = ()
    dns: tuple[str, ...] = ()
    failover: bool = False
    """Whether a device's spare is in its one file, and takes over automatically."""
    guest_members: bool = False
    """Whether a guest may get her first member, which can read the whole mesh."""
    email_tags: Mapping[str, frozenset[str]] = {}
    google_domain_tags: Mapping[str, frozenset[str]] = {}
    misspellings: tuple[Misspelling, ...] = ()
    misspelt_tags: tuple[tuple[int, str], ...] = ()
    """The line and the description of each entry of `tags` that a comma has spoilt."""

    @property
    def renewal_threshold(self) -> int:
        """A lease with less time left is extended. That happens daily, or halfway through a lease of under two days."""
        return max(self.lease - DAY, self.lease // 2)

    @property
    def allows_nobody(self) -> bool:
        return not (self.groups or self.emails or self.google_domains)

    def allows(self, claims: Claims) -> bool:
        is_in_group = not self.groups.isdisjoint(claims.get("groups", ()))
        return is_in_group or claims.get("email") in self.emails or claims.get("hd") in self.google_domains

    def refuses(self, claims: Claims) -> bool:
        """A person whom a misspelt entry may mean is neither allowed nor refused."""
        return not self.allows(claims) and not any(each.may_mean(claims) for each in self.misspellings)

    def tags_for(self, claims: Claims) -> frozenset[str]:
        by_group = frozenset(tag for group in claims.get("groups", ()) for tag in self.tags.get(group, ()))
        by_address = self.email_tags.get(claims.get("email", ""), ())
        return by_group.union(by_address, self.google_domain_tags.get(claims.get("hd", ""), ()))


def misspelling_problems(file: Path, policy: Policy) -> list[Problem]:
    found = [Problem("bad-policy", f"{file}:{each.line}: {each}", _remedy(each)) for each in policy.misspellings]
    hint = "give each group its own entry, with its tags in brackets: `developers: [web, dev]`"
    return found + [Problem("bad-policy", f"{file}:{line}: tags: {text}", hint) for line, text in policy.misspelt_tags]


def _remedy(misspelling: Misspelling) -> str:
    if misspelling.guesses:
        return "correct it; until then, the people whom it may mean cannot sign in, and their leases stay as they are"
    return "correct it, using only ASCII; until then, it protects nobody from a refusal"


def load_policy(file: Path) -> Policy:
    """Like `read_policy`, for callers that ignore `misspellings`: an allow list with nothing else is an error."""
    policy = read_policy(file)
    entry_count = len(policy.groups | policy.emails | policy.google_domains)
    if entry_count and len(policy.misspellings) >= entry_count:
        problem = misspelling_problems(file, policy)[0]
        raise LocalError(problem.code, problem.message, problem.hint)
    return policy


def read_policy(file: Path) -> Policy:
    """Raises `LocalError`."""
    reader = read_with_diagnostics(read_config_text(str(file)), _Reader)
    if reader.mistakes:
        message = "\n".join(f"{file}:{line}: {text}" for line, text in sorted(reader.mistakes)[:10])
        raise LocalError("bad-policy", message, "fix this file; until then nobody can sign in, and no lease changes")
    return reader.policy


def _duration(text: str) -> int:
    seconds = read_duration(text)
    if not 1 <= seconds <= 90 * DAY:
        raise ValueError("is out of range")
    return round(seconds)


def _count(text: str) -> int:
    count = read_whole_number(text)
    if count < 1:
        raise ValueError("is less than 1")
    return count


def _tag(text: str) -> str:
    tag = label(text.removeprefix("tag:"))
    if owners.is_reserved(tag) or not is_label(owners.FROM_GROUP + tag):
        raise ValueError("is reserved or too long")
    return tag


def _email(text: str) -> str:
    if "@" not in text[1:] or "*" in text:
        raise ValueError("is not one whole address")
    return text.lower()


def _boolean(text: str) -> bool:
    if text.lower() not in ("true", "yes", "on", "false", "no", "off"):
        raise ValueError("is not valid")
    return text.lower() in ("true", "yes", "on")


_DEVICE_LISTS = {
    "peers": "a list of names or ids",
    "networks": "a list such as [192.168.2.0/24]",
    "dns": "a list such as [mesh, 9.9.9.9]",
}
_DURATION = "a duration from 1s to 90d"
_SCALARS: Mapping[str, tuple[str, str, Callable[[str], object]]] = {
    "machines": ("machines", "a number", _count),
    "lease": ("lease", _DURATION, _duration),
    "grace": ("grace", _DURATION, _duration),
    "checkInterval": ("check_interval", _DURATION, _duration),
    "groupsClaim": ("groups_claim", "the name of a claim", str),
    "exit": ("exit", "true or false", _boolean),
    "failover": ("failover", "true or false", _boolean),
    "guestMembers": ("guest_members", "true or false", _boolean),
}
_LISTS: Mapping[str, tuple[str, str, Callable[[str], str]]] = {
    "groups": ("groups", "a list of groups", str),
    "emails": ("emails", "a list such as [ada@example.com]", _email),
    "googleDomains": ("google_domains", "a list such as [example.com]", str.lower),
}
"""By key: the field of `Policy`, what is expected, and the parser."""
_TAG_MAPS = {
    "tags": ("tags", None),
    "emailTags": ("email_tags", ADDRESS),
    "googleDomainTags": ("google_domain_tags", DOMAIN),
}
"""By key: the field of `Policy`, and the form of the names in it."""


def _misspellings(key: str, node: Node) -> Iterator[Misspelling]:
    items = node.value if isinstance(node, SequenceNode) else [node]
    for item in items:
        if not isinstance(item, ScalarNode) or is_empty(item):
            continue
        is_bare = item is node and not item.style  # Neither in a list nor in quotes.
        if misspelling := find_misspelling(line_of(item), key, item.value.strip(), is_bare):
            yield misspelling


def _misspelt_tags(node: Node | None) -> Iterator[tuple[int, str]]:
    if not isinstance(node, MappingNode):
        return
    for key, tags in node.value:
        if not isinstance(key, ScalarNode):
            continue
        is_quoted = bool(key.style)
        if ", " in key.value and not is_quoted:
            yield line_of(key), f"{key.value[:80]!r} is read as one group. If it is one, put it in quotes"
        elif node.flow_style and is_empty(tags):
            yield line_of(key), f"{key.value[:80]!r} is read as a group without tags"


class _Reader(YamlReader):
    """Parses the file into `policy`, and collects every error with its line number."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        entries = self._mapping(self._root(_MAX_TEXT, "YAML"), "file", ("allow", *_TAG_MAPS, *_SCALARS, *_DEVICE_LISTS))
        nodes = {key: node for key, (_, node) in entries.items()}

        values: dict[str, Any] = {"misspellings": (), "misspelt_tags": tuple(_misspelt_tags(nodes.get("tags")))}
        for key in _SCALARS.keys() & nodes.keys():
            name, expected, parse = _SCALARS[key]
            for value in self._scalar(nodes[key], key, expected, parse):
                values[name] = value
        for key, (_, node) in self._mapping(nodes.get("allow"), "allow", tuple(_LISTS)).items():
            name, expected, parse_item = _LISTS[key]
            values[name] = self._list(node, key, expected, parse_item)
            values["misspellings"] += tuple(_misspellings(key, node))
        for key in _DEVICE_LISTS.keys() & nodes.keys():
            values[key] = self._items(nodes[key], key, _DEVICE_LISTS[key], str)
        values |= {name: self._tag_map(nodes.get(key), key, form) for key, (name, form) in _TAG_MAPS.items()}

        self.policy = Policy(**values)
        if self.policy.lease < 8 * self.policy.check_interval:
            line, _ = entries.get("lease") or entries["checkInterval"]
            self.add_mistake(line, "lease", "could end between two checks", "at least 8 times checkInterval")
        self._check_file_options(entries)

    def _tag_map(self, node: Node | None, key: str, form: re.Pattern[str] | None) -> dict[str, frozenset[str]]:
        found: dict[str, frozenset[str]] = {}
        for text, (line, tags) in self._mapping(node, key).items():
            name = text.lower() if form else text
            if form and not form.fullmatch(name):
                expected = "one whole address" if form is ADDRESS else "a domain such as example.com"
                self.add_mistake(line, key, f"has the key {shown_key(text)}", expected)
            listed = self._list(tags, shown_key(text), "a list such as [dev, ops]", _tag)
            found[name] = listed.union(found.get(name, ()))
        return found

    def _check_file_options(self, entries: Entries) -> None:
        policy = self.policy
        for options in (ConfigFileOptions(networks=[*policy.networks]), ConfigFileOptions(dns=[*policy.dns])):
            try:
                read_options(options, FileOptions().fields())
            except OptionError as error:
                key = error.option
                self.add_mistake(entries[key][0], key, f"is invalid ({error.reason})", _DEVICE_LISTS[key])
        if "mesh" in policy.dns[1:]:
            self.add_mistake(entries["dns"][0], "dns", "does not begin with mesh", _DEVICE_LISTS["dns"])
        if policy.failover and (policy.exit or policy.dns not in ((), ("mesh",))):
            self.add_mistake(
                entries["failover"][0], "failover", "does not work with `exit` or `dns`", "only one of them"
            )
        if policy.exit and policy.networks:
            self.add_mistake(entries["networks"][0], "networks", "has no effect with `exit: true`", "only one of them")

    def _mapping(self, node: Node | None, path: str, keys: tuple[str, ...] = ()) -> Entries:
        entries = {} if node is None or is_empty(node) else self._entries(node, path, "a mapping")
        unknown_keys = entries.keys() - set(keys) if keys else ()
        for key in unknown_keys:
            line, _ = entries.pop(key)
            self.add_mistake(line, path, f"has the unknown key {shown_key(key)}", f"one of {', '.join(keys)}")
        return entries

    def _list(self, node: Node, path: str, expected: str, parse: Callable[[str], str]) -> frozenset[str]:
        return frozenset(self._items(node, path, expected, parse))

    def _items(self, node: Node, path: str, expected: str, parse: Callable[[str], str]) -> tuple[str, ...]:
        if isinstance(node, SequenceNode):
            items = node.value
        elif is_empty(node):
            items = []
        else:
            items = [node]
        return tuple(value for item in items for value in self._scalar(item, path, expected, parse))

    def _scalar[T](self, node: Node, path: str, expected: str, parse: Callable[[str], T]) -> list[T]:
        def check(text: str | None) -> T:
            if not text or not text.strip():
                raise ValueError("is empty")
            return parse(text.strip())

        return self._value(node, path, expected, check)
