"""Describes in words which access is gained and lost when the rules change."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache

from msgspec import Struct

from smeg.rules.access import Access, ResolvedRule, indexes
from smeg.rules.entities import Entity, in_words, with_named_networks
from smeg.rules.reading import ALL
from smeg.rules.services import EVERYTHING, Services, listed, united, without
from smeg.rules.signed_rules import NO_RULES, SignedRules

MAX_RULE_PAIRS = 400
"""With more pairs of old and new rules than this, the changes are listed rule by rule."""


class Change(Struct, frozen=True):
    """Services at some entities that other entities gain or lose."""

    gains: bool
    sources: str
    destinations: str
    services: str

    def __str__(self) -> str:
        return f"{'gained' if self.gains else 'lost'} by {self.sources}: {self.services} on {self.destinations}"


def differences(before: SignedRules | None, after: SignedRules | None, entities: Sequence[Entity]) -> list[Change]:
    """The access that entities gain or lose by new rules. None stands for a mesh without rules."""
    old = before or NO_RULES
    new = after or NO_RULES
    # The bitmaps can only be compared if both use the same list of entities.
    entities = with_named_networks(entities, old.networks() | new.networks())
    return sorted(_changes(Access(old.rules, old.names, entities), Access(new.rules, new.names, entities)), key=str)


def _changes(before: Access, after: Access) -> Iterator[Change]:
    describe = _describer(after)
    if max(1, len(before.resolved)) * max(1, len(after.resolved)) > MAX_RULE_PAIRS:
        yield from _changed_rules(before, after, describe)
        return
    for (old, new), sources_by_destinations in _changed_access(before, after).items():
        # Destinations with the same sources are named together.
        merged: defaultdict[int, int] = defaultdict(int)
        for destinations, sources in sources_by_destinations.items():
            merged[sources] |= destinations
        for sources, destinations in merged.items():
            names = describe(sources), describe(destinations)
            if old == EVERYTHING:
                yield Change(False, *names, f"everything but {listed(new)}" if new else "everything")
                continue
            if gained := without(new, old):
                yield Change(True, *names, listed(gained))
            if lost := without(old, new):
                yield Change(False, *names, listed(lost))


def _changed_access(before: Access, after: Access) -> Mapping[tuple[Services, Services], Mapping[int, int]]:
    """For each pair of old and new services, the sources that it applies to, by destinations. Both are bitmaps."""
    found: defaultdict[tuple[Services, Services], defaultdict[int, int]] = defaultdict(lambda: defaultdict(int))
    # No member enforces rules for another mesh, or for the internet if there is no exit.
    protected = after.where(lambda entity: bool(entity.via))
    for destinations in _partition(protected, (rule.destinations for rule in (*before.resolved, *after.resolved))):
        old_rules = [rule for rule in before.resolved if rule.destinations & destinations]
        new_rules = [rule for rule in after.resolved if rule.destinations & destinations]
        for sources in _partition(after.initiators, (rule.sources for rule in (*old_rules, *new_rules))):
            old, new = _services(old_rules, sources), _services(new_rules, sources)
            is_loopback = sources == destinations and sources.bit_count() == 1
            if old != new and not is_loopback:
                found[old, new][destinations] |= sources
    return found


def _changed_rules(before: Access, after: Access, describe: Callable[[int], str]) -> Iterator[Change]:
    """The added and the removed rules. Other rules may allow the same."""
    old = {(each.sources, each.destinations, each.rule.services) for each in before.resolved}
    new = {(each.sources, each.destinations, each.rule.services) for each in after.resolved}
    for gains, rules in ((True, new - old), (False, old - new)):
        for sources, destinations, services in rules:
            if sources and destinations:
                yield Change(gains, describe(sources), describe(destinations), listed(services))


def _partition(entities: int, bitmaps: Iterable[int]) -> list[int]:
    """Split entities into groups, so that each of the bitmaps contains a group either completely or not at all."""
    groups = [entities]
    for bitmap in bitmaps:
        groups = [part for group in groups for part in (group & bitmap, group & ~bitmap) if part]
    return groups


def _services(rules: Iterable[ResolvedRule], sources: int) -> Services:
    """The services that these rules allow to a group of sources."""
    return united(service for each in rules if each.sources & sources for service in each.rule.services)


def _describer(access: Access) -> Callable[[int], str]:
    """Makes a function that puts entities into words: as `all`, as a group, or by their names."""
    names: dict[int, str] = {}
    for name in (ALL, *access.groups):
        names.setdefault(access.bitmap(name), name)
        names.setdefault(access.bitmap(name) & access.initiators, name)

    @cache
    def describe(bitmap: int) -> str:
        return names.get(bitmap) or in_words((access.entities[index] for index in indexes(bitmap)), "and")

    return describe
