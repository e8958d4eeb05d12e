"""Describes in words which access is gained and lost when the access rules change.

An entity is a member, a device or a network. Sets of entities are bitmaps, as in `access.py`. A *guest* is a machine
that `non-guests` in a rule excludes (`guests.py`).
"""

import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache, partial, reduce
from itertools import compress
from operator import or_
from typing import NamedTuple

from msgspec import Struct, field

from smeg.acl.access import Access, Bitmap, ResolvedRule, indexes
from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import Entity
from smeg.acl.exit_access import distinct_exits, keys_of, members_of
from smeg.acl.guests import NON_GUESTS
from smeg.acl.parser import ALL, INTERNET
from smeg.acl.services import EVERYTHING, Services, format_services, intersection, union, without
from smeg.documents.keys import NodeKey
from smeg.util.notation import series
from smeg.util.replacing import replace

MAX_STEPS = 500_000
"""The budget of comparisons between entity groups and rules. Beyond it, the changes are listed rule by rule."""
MAX_SHOWN = 4
"""How many names a long list shows before "and N others"."""
_MAX_SPARSE = 100
"""`indexes` copies a bitmap for each entity in it. For more than these, reading all of its digits is faster."""
ServedPorts = Mapping[str, tuple[Services, Services]]
"""By the name of a service, its ports before and after. It has none while it does not exist."""
_RuleKey = tuple[Bitmap, Bitmap, Services]
"""The sources, the destinations and the services of a rule."""
_Difference = tuple[Bitmap, Services, Services]
"""Some sources, and the services that they reach before and after."""


class Wording(NamedTuple):
    text: str
    names: tuple[str, ...] = ()
    """The whole list, if the text shortens it."""


class Change(Struct, frozen=True):
    """Some sources gain or lose some services on some destinations. The strings are text for users."""

    gains: bool
    sources: str
    destinations: str
    services: str
    protectors: frozenset[NodeKey] = field(default_factory=frozenset)
    """The members that enforce the rules for the destinations."""
    source_names: tuple[str, ...] = ()
    """The whole list, if `sources` shortens it."""
    destination_names: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{'gained' if self.gains else 'lost'} by {self.sources}: {self.services} on {self.destinations}"


def differences(
    before: EffectiveRules, after: EffectiveRules, entities: Sequence[Entity], served: ServedPorts | None = None
) -> list[Change]:
    """The access that entities gain or lose by new rules, and by services that change with them. Losses come first."""
    # The bitmaps can only be compared if both use the same list of entities.
    entities = after.with_networks(before.with_networks(entities))
    old, new = before.access_among(entities), after.access_among(entities)
    redefined = 0
    changes: list[Change] = []
    if served:
        redefined = new.where(lambda entity: entity.is_service and entity.site in served)
        for index in indexes(redefined):
            changes += _service_changes(old, new, index, served)
    if old.uses_via or new.uses_via:
        changes += [*_changes(old, new, ~new.bitmap(INTERNET) & ~redefined), *_changes_by_exit(old, new)]
    else:
        changes += _changes(old, new, new.all_entities & ~redefined)
    return sorted(changes, key=lambda change: (change.gains, str(change)))


def _service_changes(before: Access, after: Access, index: int, served: ServedPorts) -> Iterator[Change]:
    """The changes at a service that is added or removed, or gets other ports."""
    name = after.entities[index].site
    old_ports, new_ports = served[name]
    old_rules, new_rules = list(before.rules_to(index)), list(after.rules_to(index))
    sources = [rule.sources for rule in (*old_rules, *new_rules)]
    found: defaultdict[tuple[bool, Services], Bitmap] = defaultdict(int)
    for group in _partition(reduce(or_, sources, 0), sources, _Budget(sys.maxsize)):
        old = intersection(_services(old_rules, group), old_ports)
        new = intersection(_services(new_rules, group), new_ports)
        found[True, without(new, old)] |= group
        found[False, without(old, new)] |= group

    describe = describer(after)
    for (gains, services), group in found.items():
        if services:
            who = describe(group, 0)
            yield Change(gains, who.text, name, format_services(services), _protectors(after, 1 << index), who.names)


def _changes_by_exit(before: Access, after: Access) -> Iterator[Change]:
    """The changes of access to the internet, each with the exit nodes at which it happens."""
    internet = after.bitmap(INTERNET)
    found: defaultdict[Change, Bitmap] = defaultdict(int)
    for exits in distinct_exits(members_of(after), before, after):
        for change in _changes(before.at_exits(exits), after.at_exits(exits), internet):
            found[change] |= exits
    for change, exits in found.items():
        protectors = change.protectors & keys_of(after, exits)
        where = internet_via(after, exits)
        yield replace(change, destinations=where.text, destination_names=where.names, protectors=protectors)


def internet_via(access: Access, exits: Bitmap) -> Wording:
    """Names the internet through these members, which must not be none. Lists them or the others, whichever is less."""
    members = members_of(access)
    named, others = members & exits, members & ~exits
    if not others:
        return Wording(INTERNET)
    if named.bit_count() <= others.bit_count():
        text, names = _listed(_select(access.entities, named), "or")
        return Wording(f"{INTERNET} via {text}", names)
    text, names = _listed(_select(access.entities, others), "and")
    return Wording(f"{INTERNET} via any exit node but {text}", names)


def _changes(before: Access, after: Access, among: Bitmap) -> Iterator[Change]:
    """Find the differences at the destinations in `among`, and put each into words."""
    describe = describer(after)
    try:
        changed = _changed_access(before, after, among)
    except _TooManyStepsError:
        changed = [(difference, to & among) for difference, to in _changed_rules(before, after) if to & among]

    for (sources, old, new), destinations in changed:
        who, where = describe(sources, destinations), describe(destinations, sources)
        change = partial(
            Change,
            sources=who.text,
            source_names=who.names,
            destinations=where.text,
            destination_names=where.names,
            protectors=_protectors(after, destinations),
        )
        if without(new, old):
            yield change(gains=True, services=_format_remainder(new, old))
        if without(old, new):
            yield change(gains=False, services=_format_remainder(old, new))


def _format_remainder(services: Services, others: Services) -> str:
    """Names the services that `others` lacks. If that cuts ranges into pieces, the gaps are easier to read."""
    remainder = without(services, others)
    if others and services == EVERYTHING:
        return f"everything but {format_services(others)}"
    ranges = tuple(each for each in services if intersection((each,), remainder))
    if len(remainder) > len(ranges):
        return f"{format_services(ranges)}, except {format_services(intersection(ranges, others))}"
    return format_services(remainder)


def _protectors(access: Access, destinations: Bitmap) -> frozenset[NodeKey]:
    entities = _select(access.entities, destinations)
    return frozenset(key for entity in entities for key in (*entity.via, entity.standby) if key is not None)


def _changed_access(before: Access, after: Access, among: Bitmap) -> list[tuple[_Difference, Bitmap]]:
    """Each difference in access, with all destinations to which it applies. Raises `_TooManyStepsError`."""
    changed_rules = _rule_keys(before) ^ _rule_keys(after)
    budget = _Budget(MAX_STEPS)
    # Rules apply only to destinations that are reached via a member: not to other meshes, for example.
    enforced = after.where(lambda entity: bool(entity.via))
    # Only the sources and destinations of added and removed rules can be affected.
    changed_destinations = reduce(or_, (to for _, to, _ in changed_rules), 0)
    affected = enforced & changed_destinations & among

    rules = (*before.resolved, *after.resolved)
    found: defaultdict[_Difference, Bitmap] = defaultdict(int)
    for destinations in _partition(affected, (rule.destinations for rule in rules), budget):
        budget.take(len(rules))
        sources = reduce(or_, (from_ for from_, to, _ in changed_rules if to & destinations), 0)
        for difference in _differences_at(destinations, sources, before, after, budget):
            found[difference] |= destinations
    return list(found.items())


def _differences_at(
    destinations: Bitmap, sources: Bitmap, before: Access, after: Access, budget: _Budget
) -> list[_Difference]:
    """How the access of some sources changes, at destinations that all rules treat alike."""
    old_rules = [rule for rule in before.resolved if rule.destinations & destinations]
    new_rules = [rule for rule in after.resolved if rule.destinations & destinations]
    found: defaultdict[tuple[Services, Services], Bitmap] = defaultdict(int)
    for group in _partition(sources, (rule.sources for rule in (*old_rules, *new_rules)), budget):
        budget.take(len(old_rules) + len(new_rules))
        old = _services(old_rules, group)
        new = _services(new_rules, group)
        is_loopback = group == destinations and _is_one_machine(after, group)
        if old != new and not is_loopback:
            found[old, new] |= group
    return [(group, old, new) for (old, new), group in found.items()]


def _changed_rules(before: Access, after: Access) -> list[tuple[_Difference, Bitmap]]:
    """Like `_changed_access`, but judges each added and removed rule alone, although others may allow the same."""
    old = _rule_keys(before)
    new = _rule_keys(after)
    no_services: Services = ()
    changed: list[tuple[_Difference, Bitmap]] = []
    for sources, destinations, services in new - old:
        if sources and destinations:
            gain = (sources, no_services, services)
            changed.append((gain, destinations))
    for sources, destinations, services in old - new:
        if sources and destinations:
            loss = (sources, services, no_services)
            changed.append((loss, destinations))
    return changed


def _rule_keys(access: Access) -> set[_RuleKey]:
    return {(each.sources, each.destinations, each.rule.services) for each in access.resolved}


class _TooManyStepsError(Exception):
    pass


class _Budget(Struct):
    steps_left: int

    def take(self, count: int) -> None:
        self.steps_left -= count
        if self.steps_left < 0:
            raise _TooManyStepsError


def _partition(entities: Bitmap, bitmaps: Iterable[Bitmap], budget: _Budget) -> list[Bitmap]:
    """Split entities into groups, so that each of the bitmaps contains a group either completely or not at all."""
    groups = [entities] if entities else []
    for bitmap in dict.fromkeys(each & entities for each in bitmaps):
        budget.take(len(groups))
        halves: list[Bitmap] = []
        for group in groups:
            halves += (group & bitmap, group & ~bitmap)
        groups = [half for half in halves if half]
    return groups


def _services(rules: Iterable[ResolvedRule], sources: Bitmap) -> Services:
    """The services that the rules allow to any of these sources."""
    matching = (each.rule for each in rules if each.sources & sources)
    return union(service for rule in matching for service in rule.services)


def describer(access: Access) -> Callable[[Bitmap, Bitmap], Wording]:
    """Returns a function that names one side of a change: as `all`, as a group, or by names. If the other side is a
    single entity, it is omitted from the names, because no rule applies between a machine and itself."""
    names: dict[Bitmap, str] = {}
    keywords = (ALL, NON_GUESTS) if access.uses_non_guests or access.guests else (ALL,)
    for name in (*keywords, *access.groups):
        names.setdefault(access.bitmap(name), name)
        names.setdefault(access.bitmap(name) & access.initiators, name)  # Those of them that can open connections.

    @cache
    def describe(bitmap: Bitmap, other_side: Bitmap) -> Wording:
        faces_one_other_entity = _is_one_machine(access, other_side) and bitmap != other_side
        if bitmap not in names and faces_one_other_entity:
            bitmap &= ~other_side
        return Wording(names[bitmap]) if bitmap in names else listed(bitmap)

    @cache
    def listed(bitmap: Bitmap) -> Wording:
        return _listed(_select(access.entities, bitmap), "and")

    return describe


def _is_one_machine(access: Access, bitmap: Bitmap) -> bool:
    """A stand-in is none: the machines for which it stands may reach each other."""
    return bitmap.bit_count() == 1 and not access.entities[bitmap.bit_length() - 1].is_stand_in


def _select(entities: Sequence[Entity], bitmap: Bitmap) -> Iterator[Entity]:
    if bitmap.bit_count() <= _MAX_SPARSE:
        return (entities[index] for index in indexes(bitmap))
    return compress(entities, map("1".__eq__, reversed(f"{bitmap:b}")))


def format_names(entities: Iterable[Entity], conjunction: str) -> str:
    """The first few names, and how many more there are. There must be at least one."""
    return _listed(entities, conjunction).text


def _listed(entities: Iterable[Entity], conjunction: str) -> Wording:
    """Stand-ins come last, so that they hide no real machine."""
    real: set[str] = set()
    stand_ins: set[str] = set()
    for entity in entities:
        name = _without_host_prefix_length(entity.name) if "/" in entity.name else entity.name
        if entity.is_shadowed:  # Another site has the same prefix.
            name += f" at {entity.site}"
        (stand_ins if entity.is_stand_in else real).add(name)

    names = [*sorted(real), *sorted(stand_ins)]
    surplus = len(names) - MAX_SHOWN
    if surplus > 1:
        return Wording(series([*names[:MAX_SHOWN], f"{surplus} others"], conjunction), tuple(names))
    return Wording(series(names, conjunction))


def _without_host_prefix_length(name: str) -> str:
    is_ipv6 = ":" in name
    return name.removesuffix("/128" if is_ipv6 else "/32")
