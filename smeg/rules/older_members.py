"""Finds the members with an old version that allow more than the access rules do, for `rules status`.

Before `FIXED_IN`, a network in a rule matched every address in it, including those that belong to members, devices and
other sites. Sets of entities (members, devices, networks) are bitmaps, as in `access.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Sequence, Set
from functools import cache, reduce
from operator import or_

from smeg.documents.keys import NodeKey
from smeg.rules.access import Access, indexes
from smeg.rules.entities import Entity, Kind
from smeg.rules.network_index import NetworkIndex
from smeg.rules.services import Services, union, without

FIXED_IN = "1.6.0"
_Grant = tuple[int, Services]
"""A bitmap of entities, and the services that a rule allows from or to them."""


def wrongly_allowed(access: Access, older: Set[NodeKey]) -> dict[NodeKey, Sequence[Entity]]:
    """For each affected one of the `older` members: the entities that it wrongly matches as part of a wide network,
    where that allows a connection which no rule does."""
    inside, inside_ipv4 = _entities_inside(access, (4, 6)), _entities_inside(access, (4,))
    found: defaultdict[NodeKey, int] = defaultdict(int)
    for at, entity in enumerate(access.entities):
        if not (nodes := entity.via & older):
            continue
        wrong = _overmatched([(each.sources, each.rule.services) for each in access.rules_to(at)], inside)
        wrong &= access.initiators & ~(1 << at)
        for node in nodes:
            found[node] |= wrong
    members = {min(each.via): at for at, each in enumerate(access.entities) if each.kind is Kind.MEMBER}
    for at, device in enumerate(access.entities):
        if device.is_masqueraded and (peer := min(device.via)) in older:
            # The peer masquerades such a device, so only it can filter their packets by destination.
            for sender, other in ((at, members[peer]), (members[peer], at)):
                own, others = _granted_to(access, sender), _granted_to(access, other)
                found[peer] |= _overmatched(own, inside_ipv4) & reduce(or_, (to for to, _ in others), 0) & ~(1 << at)
    without_self = {node: bitmap & ~(1 << members[node]) for node, bitmap in found.items() if bitmap}
    return {node: [access.entities[at] for at in indexes(bitmap)] for node, bitmap in without_self.items() if bitmap}


def _granted_to(access: Access, source: int) -> list[_Grant]:
    return [(each.destinations, each.rule.services) for each in access.resolved if each.sources >> source & 1]


def _overmatched(grants: Sequence[_Grant], inside: Callable[[int], int]) -> int:
    """The entities that get a service only by lying inside a network, and by no grant of their own."""
    found = 0
    for entities, services in grants:
        groups: dict[Services, int] = {services: left} if (left := inside(entities) & ~entities & ~found) else {}
        for others, allowed in grants if groups else ():
            split: defaultdict[Services, int] = defaultdict(int)
            for missing, group in groups.items():
                split[missing] |= group & ~others
                split[union(without(missing, allowed))] |= group & others
            groups = {missing: group for missing, group in split.items() if missing and group}
        found |= reduce(or_, groups.values(), 0)
    return found


def _entities_inside(access: Access, versions: Container[int]) -> Callable[[int], int]:
    """Returns a function that maps a bitmap of networks to the other entities that own addresses inside them."""
    entities, ownership = access.entities, access.ownership
    networks = access.where(lambda entity: entity.kind in (Kind.NETWORK, Kind.OUTSIDE))
    index = NetworkIndex(
        (each, (at, each))
        for at, entity in enumerate(entities)
        for each in entity.networks[entity.is_shadowed :]
        if each.version in versions and not entity.is_part
    )

    def foreign(wide: Entity) -> Iterator[int]:
        for network in wide.networks[wide.is_shadowed :]:
            for at, each in index.inside(network):
                if entities[at].kind in (Kind.MEMBER, Kind.DEVICE) or not ownership.owns(wide, each, ()):
                    yield at

    @cache
    def in_one(at: int) -> int:
        return sum(1 << each for each in set(foreign(entities[at])))

    @cache
    def inside(bitmap: int) -> int:
        return reduce(or_, map(in_one, indexes(bitmap & networks)), 0)

    return inside
