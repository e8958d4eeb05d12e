"""Writes a guest's rule into the text of a mesh's access rules, and finds the lines by which she would reach more.

Her machine does not exist yet, so this compares names, and not machines. A line counts as more even if it names an
allowed machine in another way, such as by a tag, because that name may cover other machines later.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

from smeg.acl.access import Access
from smeg.acl.editing import rules_from, with_rule, with_sources
from smeg.acl.guests import NON_GUESTS
from smeg.acl.parser import ALL, Rule, Rules, canonical_name, read
from smeg.acl.services import EVERYTHING, Services, read_service, union, without
from smeg.config.yaml_diagnostics import LINE_BREAK
from smeg.errors import LocalError
from smeg.model.settings.owners import SELF
from smeg.util.notation import short_repr

_OWN_MACHINES = frozenset(("user:self", f"tag:{SELF}"))


class Reach(NamedTuple):
    destination: str
    ports: tuple[str, ...]
    """Empty for all traffic."""

    @property
    def services(self) -> Services:
        return union(service for port in self.ports for service in read_service(port)) or EVERYTHING


class Line(NamedTuple):
    number: int
    text: str


class GuestDraft(NamedTuple):
    text: str
    wide: list[Line]
    """The old lines that gave her more through `all`. In `text`, they have `non-guests` instead."""
    further: list[Line]
    """The old lines that give her more by her name or her tags, or give her her own machines. They stay."""


def read_reach(text: str) -> Reach:
    """Parse `NAME`, `NAME:PORT,PORT` or `[IPV6]:PORT`. Raises `LocalError`."""
    with suppress(ValueError):
        return Reach(_destination(text), ())
    name, colon, ports = text.rpartition(":")
    try:
        destination = _destination(name if colon else text)
    except ValueError as error:
        raise _unreadable(text, f"the name {error}") from error

    words = tuple(port.strip() for port in ports.split(","))
    try:
        for word in words:
            read_service(word)
    except ValueError as error:
        raise _unreadable(text, f"the port {error}") from error
    return Reach(destination, words)


def _unreadable(text: str, reason: str) -> LocalError:
    hint = "give a machine, tag or subnet, and optionally ports: nas, nas:ssh, tag:web:80,443 or 10.0.0.0/24:53/udp"
    return LocalError("bad-argument", f"cannot read {short_repr(text)} as a destination: {reason}", hint)


def _destination(text: str) -> str:
    is_bracketed = text.startswith("[") and text.endswith("]")
    return canonical_name(text[1:-1] if is_bracketed else text)


def first_rules(bridged: Iterable[str]) -> str:
    """Rules under which all but guests, and the `bridged` prefixes of other meshes, reach as much as without rules."""
    return rules_from((NON_GUESTS, *bridged))


def draft_guest_rule(text: str, names: Sequence[str], tags: Iterable[str], reach: Sequence[Reach]) -> GuestDraft:
    """Give a guest `reach`, and take away what `all` would give her besides. Raises `LocalError`.

    `names` are the ways in which rules can name her, and new lines use the first. `tags` are those of her machine."""
    rules = read(text).rules
    matching = {*names, *(f"tag:{tag}" for tag in tags)}

    wide: dict[int, Rule] = {}
    further = []
    for index, rule in enumerate(rules.allow):
        sources = _leaves(rules, rule.sources)
        destinations = _leaves(rules, rule.destinations)
        if all(_is_asked(rules, reach, destination, rule.services) for destination in destinations):
            continue
        is_for_all = ALL in sources
        if is_for_all and not _OWN_MACHINES.issuperset(destinations):
            wide[index] = rule
        if matching.intersection(sources) or (is_for_all and index not in wide):
            further.append(rule)

    changed = _narrowed(text, rules, wide) if wide else text
    for each in reach:
        if not _is_granted(read(changed).rules, names, each):
            changed, _ = with_rule(changed, names[0], each.destination, each.ports)
    return GuestDraft(changed, _lines(text, wide.values()), _lines(text, further))


def lines_naming(text: str, names: Collection[str]) -> list[Line]:
    """The rules that have one of these names on either side, also through a group."""
    rules = read(text).rules
    found = []
    for rule in rules.allow:
        used = _leaves(rules, (*rule.sources, *rule.destinations))
        if any(name in names for name in used):
            found.append(rule)
    return _lines(text, found)


def _leaves(rules: Rules, names: Iterable[str]) -> list[str]:
    return list(Access(rules, {}, ()).leaves(names))


def _is_asked(rules: Rules, reach: Sequence[Reach], destination: str, services: Services) -> bool:
    """Whether `reach` includes all of these services at the destination."""
    asked = (each for each in reach if destination in _leaves(rules, [each.destination]))
    return not without(services, union(service for each in asked for service in each.services))


def _is_granted(rules: Rules, names: Collection[str], reach: Reach) -> bool:
    """Whether lines of her own allow this. Her access must not depend on a line for `all` or for a tag."""
    own = (rule for rule in rules.allow if any(source in names for source in rule.sources))
    to_destination = (rule for rule in own if reach.destination in rule.destinations)
    granted = union(service for rule in to_destination for service in rule.services)
    return not without(reach.services, granted)


def _narrowed(text: str, rules: Rules, wide: dict[int, Rule]) -> str:
    if NON_GUESTS in rules.groups:
        message = f"the rules have a group called {NON_GUESTS}, which hides the built-in name"
        raise LocalError("bad-rules", message, "rename the group with `smeg-cli rules edit`")

    renames: dict[int, dict[str, list[str]]] = {}
    for index, rule in wide.items():
        renames[index] = {}
        for source in rule.sources:
            # A group with `all` may be a destination too, so it stays as it is, and the rule lists its names instead.
            leaves = _leaves(rules, [source])
            if ALL in leaves:
                renames[index][source] = [NON_GUESTS if name == ALL else name for name in leaves]
    return with_sources(text, renames)


def _lines(text: str, rules: Iterable[Rule]) -> list[Line]:
    lines = LINE_BREAK.split(text)
    found = []
    for rule in rules:
        words = " ".join(lines[rule.line - 1 : rule.last]).split()
        found.append(Line(rule.line, " ".join(words).removeprefix("- ")))
    return list(dict.fromkeys(found))
