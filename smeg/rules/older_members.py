"""Finds the members with an old version that allow more than the access rules do, for `rules status`.

Before `FIXED_IN`, a network in a rule matched every address in it, including those that belong to members, devices and
other sites (locations of shared subnets). Sets of entities (members, devices, networks) are bitmaps, as in `access.py`.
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
_Permission = tuple[int, Services]
"""A bitmap of entities, and the services that a rule allows from or to them."""


def wrongly_allowed(access: Access, older: Set[NodeKey]) -> dict[NodeKey, Sequence[Entity]]:
    """For each affected one of the `older` members: the entities that it wrongly matches as part of a wide network,
    where that allows a connection which no rule does."""
    inside, inside_ipv4 = _entities_inside(access, (4, 6)), _entities_inside(access, (4,))
    found: defaultdict[NodeKey, int] = defaultdict(int)
    for i, entity in enumerate(access.entities):
        if not (nodes := entity.via & older):
            continue
        overmatched = _overmatched([(each.sources, each.rule.services) for each in access.rules_to(i)], inside)
        overmatched &= access.initiators & ~(1 << i)
        for node in nodes:
            found[node] |= overmatched
    members = {min(each.via): i for i, each in enumerate(access.entities) if each.kind is Kind.MEMBER}
    for i, device in enumerate(access.entities):
        if device.is_masqueraded and (peer := min(device.via)) in older:
            # The peer masquerades such a device, so only it can filter the device's packets by destination.
            for sender, other in ((i, members[peer]), (members[peer], i)):
                own, others = _granted_to(access, sender), _granted_to(access, other)
                found[peer] |= _overmatched(own, inside_ipv4) & reduce(or_, (to for to, _ in others), 0) & ~(1 << i)
    without_self = {node: bitmap & ~(1 << members[node]) for node, bitmap in found.items() if bitmap}
    return {node: [access.entities[i] for i in indexes(bitmap)] for node, bitmap in without_self.items() if bitmap}


def _granted_to(access: Access, source: int) -> list[_Permission]:
    return [(each.destinations, each.rule.services) for each in access.resolved if each.sources >> source & 1]


def _overmatched(grants: Sequence[_Permission], inside: Callable[[int], int]) -> int:
    """The entities that get a service only by lying inside a network, and by no grant of their own."""
    found = 0
    for entities, services in grants:
        groups: dict[Services, int] = {services: extra} if (extra := inside(entities) & ~entities & ~found) else {}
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
        (each, (i, each))
        for i, entity in enumerate(entities)
        for each in entity.networks[entity.is_shadowed :]
        if each.version in versions and not entity.is_part
    )

    def foreign(supernet: Entity) -> Iterator[int]:
        for network in supernet.networks[supernet.is_shadowed :]:
            for i, each in index.inside(network):
                if entities[i].kind in (Kind.MEMBER, Kind.DEVICE) or not ownership.owns(supernet, each, ()):
                    yield i

    @cache
    def inside_one(i: int) -> int:
        return sum(1 << each for each in set(foreign(entities[i])))

    @cache
    def inside(bitmap: int) -> int:
        return reduce(or_, map(inside_one, indexes(bitmap & networks)), 0)

    return inside
