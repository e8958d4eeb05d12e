"""Says in words who gains and who loses what if rules change."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from smeg.rules.access import Access, ResolvedRule, indexes
from smeg.rules.entities import Entity, in_words, with_named_networks
from smeg.rules.reading import ALL
from smeg.rules.services import EVERYTHING, Services, listed, united, without
from smeg.rules.signed_rules import NO_RULES, SignedRules

MAX_RULE_PAIRS = 400
"""With more pairs of old and new rules than this, the changes are listed rule by rule."""
_Class = tuple[int, list[ResolvedRule], list[ResolvedRule]]
"""A bitmap of entities, and the old and the new rules that match all of them."""


@dataclass(frozen=True, slots=True)
class Change:
    """Services at some entities that other entities gain or lose."""

    gains: bool
    sources: str
    destinations: str
    services: str

    def __str__(self) -> str:
        return f"{'gained' if self.gains else 'lost'} by {self.sources}: {self.services} on {self.destinations}"


def differences(before: SignedRules | None, after: SignedRules | None, entities: Sequence[Entity]) -> list[Change]:
    """The access that entities gain or lose by new rules. None stands for a mesh without rules."""
    both = before or NO_RULES, after or NO_RULES
    entities = with_named_networks(entities, both[0].networks() | both[1].networks())
    # The bitmaps can only be compared if both use the same list of entities.
    return _changes(*(Access(each.rules, each.names, entities) for each in both))


def _changes(before: Access, after: Access) -> list[Change]:
    if len(before.resolved) * len(after.resolved) > MAX_RULE_PAIRS:
        return _changed_rules(before, after)
    found: defaultdict[tuple[Services, Services], defaultdict[int, int]] = defaultdict(lambda: defaultdict(int))
    for destinations, old, new in _destination_classes(before, after):
        for sources, by_old, by_new in _source_classes(old, new):
            was, will = _services(by_old), _services(by_new)
            is_loopback = sources == destinations and sources.bit_count() == 1
            if was != will and not is_loopback:
                found[was, will][destinations] |= sources
    changes = []
    for (was, will), pairs in found.items():
        merged: defaultdict[int, int] = defaultdict(int)
        for destinations, sources in pairs.items():
            merged[sources] |= destinations
        for sources, destinations in merged.items():
            about = _describe(after, sources), _describe(after, destinations)
            gained, lost = without(will, was), listed(without(was, will))
            if was == EVERYTHING:
                lost = f"everything but {listed(will)}" if will else "everything"
            if was != EVERYTHING and gained:
                changes.append(Change(True, *about, listed(gained)))
            if lost != "nothing":
                changes.append(Change(False, *about, lost))
    return sorted(changes, key=str)


def _changed_rules(before: Access, after: Access) -> list[Change]:
    """The added and the removed rules. Other rules may allow the same."""
    old, new = (
        {(each.sources, each.destinations, each.rule.services) for each in access.resolved}
        for access in (before, after)
    )
    changed = [*((True, rule) for rule in new - old), *((False, rule) for rule in old - new)]
    found = (
        Change(gains, _describe(after, sources), _describe(after, destinations), listed(services))
        for gains, (sources, destinations, services) in changed
        if sources and destinations
    )
    return sorted(found, key=str)


def _destination_classes(before: Access, after: Access) -> Iterator[_Class]:
    """The destinations, grouped by the old and new rules that match them."""
    groups: defaultdict[tuple[tuple[int, ...], tuple[int, ...]], int] = defaultdict(int)
    for at, entity in enumerate(after.entities):
        if not entity.via:
            # No member enforces rules for another mesh, or for the internet if there is no exit.
            continue
        about = tuple(
            tuple(number for number, each in enumerate(access.resolved) if each.destinations >> at & 1)
            for access in (before, after)
        )
        groups[about[0], about[1]] |= 1 << at
    for (old, new), destinations in groups.items():
        yield destinations, [before.resolved[each] for each in old], [after.resolved[each] for each in new]


def _source_classes(old: Iterable[ResolvedRule], new: Iterable[ResolvedRule]) -> Iterator[_Class]:
    """The sources, grouped by the old and new rules that match them."""
    everybody = 0
    classes: dict[int, tuple[list[ResolvedRule], list[ResolvedRule]]] = {}
    for which, rules in enumerate((old, new)):
        for rule in rules:
            fresh = rule.sources & ~everybody
            everybody |= fresh
            cut: dict[int, tuple[list[ResolvedRule], list[ResolvedRule]]] = {fresh: ([], [])} if fresh else {}
            for sources, known in classes.items():
                inside = sources & rule.sources
                if inside:
                    cut[inside] = (list(known[0]), list(known[1]))
                if sources & ~rule.sources:
                    cut[sources & ~rule.sources] = known
            for sources, known in cut.items():
                if sources & rule.sources:
                    known[which].append(rule)
            classes = cut
    for sources, (by_old, by_new) in classes.items():
        yield sources, by_old, by_new


def _services(rules: Iterable[ResolvedRule]) -> Services:
    return united(service for each in rules for service in each.rule.services)


def _describe(access: Access, bitmap: int) -> str:
    """These entities in words: as `all`, as a group, or by their names."""
    groups = access.rules.groups if access.rules is not None else {}
    for name in (ALL, *groups):
        if bitmap in (access.bitmap(name), access.bitmap(name) & access.initiators):
            return name
    return in_words((access.entities[index] for index in indexes(bitmap)), "and")
