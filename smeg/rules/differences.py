"""Describes in words which access is gained and lost when the access rules change.

An entity is a member, a device or a network. Sets of entities are bitmaps, as in `access.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache, reduce
from operator import or_

from msgspec import Struct

from smeg.rules.access import Access, ResolvedRule, indexes
from smeg.rules.entities import Entity, format_names, with_named_networks
from smeg.rules.parser import ALL
from smeg.rules.services import EVERYTHING, Services, format_services, union, without
from smeg.rules.signed_rules import NO_RULES, SignedRules, with_parts_of_mapped_subnets

MAX_STEPS = 500_000
"""The budget of comparisons between entity groups and rules. Beyond it, the changes are listed rule by rule."""


class Change(Struct, frozen=True):
    gains: bool
    sources: str
    destinations: str
    services: str

    def __str__(self) -> str:
        return f"{'gained' if self.gains else 'lost'} by {self.sources}: {self.services} on {self.destinations}"


def differences(before: SignedRules | None, after: SignedRules | None, entities: Sequence[Entity]) -> list[Change]:
    """The access that entities gain or lose by new rules, the losses first. None stands for no rules."""
    old = before or NO_RULES
    new = after or NO_RULES
    # The bitmaps can only be compared if both use the same list of entities.
    entities = with_named_networks(entities, old.networks() | new.networks())
    accesses = (Access(each.rules, with_parts_of_mapped_subnets(each, entities).names, entities) for each in (old, new))
    return sorted(_changes(*accesses), key=lambda change: (change.gains, str(change)))


def _changes(before: Access, after: Access) -> Iterator[Change]:
    describe = _describer(after)
    try:
        changed = _changed_access(before, after)
    except _TooManyStepsError:
        yield from _changed_rules(before, after, describe)
        return
    for (old, new), sources_by_destinations in changed.items():
        # Destinations with the same sources are named together.
        merged: defaultdict[int, int] = defaultdict(int)
        for destinations, sources in sources_by_destinations.items():
            merged[sources] |= destinations
        for sources, destinations in merged.items():
            names = describe(sources, destinations), describe(destinations, sources)
            if old == EVERYTHING:
                yield Change(False, *names, f"everything but {format_services(new)}" if new else "everything")
                continue
            if gained := without(new, old):
                yield Change(True, *names, format_services(gained))
            if lost := without(old, new):
                yield Change(False, *names, format_services(lost))


def _changed_access(before: Access, after: Access) -> Mapping[tuple[Services, Services], Mapping[int, int]]:
    """Maps each pair of old and new services to the affected `{destinations: sources}`."""
    found: defaultdict[tuple[Services, Services], defaultdict[int, int]] = defaultdict(lambda: defaultdict(int))
    # No member enforces rules for another mesh, or for the internet if there is no exit node.
    enforced = after.where(lambda entity: bool(entity.via))
    changed, budget = _rule_keys(before) ^ _rule_keys(after), _Budget()
    # Only the sources and destinations of added and removed rules can be affected.
    enforced &= reduce(or_, (destinations for _, destinations, _ in changed), 0)
    rules = (*before.resolved, *after.resolved)
    for destinations in _partition(enforced, (rule.destinations for rule in rules), budget):
        old_rules = [rule for rule in before.resolved if rule.destinations & destinations]
        new_rules = [rule for rule in after.resolved if rule.destinations & destinations]
        affected = reduce(or_, (sources for sources, to, _ in changed if to & destinations), 0)
        budget.take(len(rules))
        for sources in _partition(affected, (rule.sources for rule in (*old_rules, *new_rules)), budget):
            budget.take(len(old_rules) + len(new_rules))
            old, new = _services(old_rules, sources), _services(new_rules, sources)
            is_loopback = sources == destinations and sources.bit_count() == 1
            if old != new and not is_loopback:
                found[old, new][destinations] |= sources
    return found


def _changed_rules(before: Access, after: Access, describe: Callable[[int, int], str]) -> Iterator[Change]:
    """The added and the removed rules. Other rules may allow the same."""
    old, new = _rule_keys(before), _rule_keys(after)
    for gains, rules in ((True, new - old), (False, old - new)):
        for sources, destinations, services in rules:
            if sources and destinations:
                yield Change(
                    gains, describe(sources, destinations), describe(destinations, sources), format_services(services)
                )


def _rule_keys(access: Access) -> set[tuple[int, int, Services]]:
    """The sources, the destinations and the services of each rule."""
    return {(each.sources, each.destinations, each.rule.services) for each in access.resolved}


class _TooManyStepsError(Exception):
    pass


class _Budget:
    def __init__(self) -> None:
        self._left = MAX_STEPS

    def take(self, count: int) -> None:
        self._left -= count
        if self._left < 0:
            raise _TooManyStepsError


def _partition(entities: int, bitmaps: Iterable[int], budget: _Budget) -> list[int]:
    """Split entities into groups, so that each of the bitmaps contains a group either completely or not at all."""
    groups = [entities] if entities else []
    for bitmap in dict.fromkeys(each & entities for each in bitmaps):
        budget.take(len(groups))
        groups = [part for group in groups for part in (group & bitmap, group & ~bitmap) if part]
    return groups


def _services(rules: Iterable[ResolvedRule], sources: int) -> Services:
    return union(service for each in rules if each.sources & sources for service in each.rule.services)


def _describer(access: Access) -> Callable[[int, int], str]:
    """Returns a function that names one side of a change: as `all`, as a group, or by names. If the other side is a
    single entity, it is omitted from the names, because no rule applies between a machine and itself."""
    names: dict[int, str] = {}
    for name in (ALL, *access.groups):
        names.setdefault(access.bitmap(name), name)
        names.setdefault(access.bitmap(name) & access.initiators, name)

    @cache
    def describe(bitmap: int, other_side: int) -> str:
        if bitmap not in names and other_side.bit_count() == 1:
            bitmap = bitmap & ~other_side or bitmap
        return names.get(bitmap) or format_names((access.entities[index] for index in indexes(bitmap)), "and")

    return describe
