"""Finds the members with an old version that allow more than the access rules do, for `rules status`.

Before `FIXED_IN`, a network in a rule matched every address in it, including those that belong to members, devices and
other sites (locations of shared subnets). Sets of entities (members, devices, networks) are bitmaps, as in `access.py`.
An entity's `via` are the members that filter the packets to it; a device has only one, its peer. A `Grant` is the
entities on one side of a rule, with its services. `initiators` are the entities that can open connections.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Sequence, Set
from functools import cache, reduce
from itertools import permutations
from operator import or_

from smeg.documents.keys import NodeKey
from smeg.rules.access import Access, Bitmap, Grant, indexes
from smeg.rules.entities import Entity, Kind
from smeg.rules.network_index import NetworkIndex
from smeg.rules.services import Services, union, without

FIXED_IN = "1.6.0"


def wrongly_allowed(access: Access, older: Set[NodeKey]) -> dict[NodeKey, Sequence[Entity]]:
    """Maps each of the `older` members that allows too much to the entities that it wrongly matches in a wide network.
    A match counts only if it allows a connection that no rule allows."""
    found: defaultdict[NodeKey, Bitmap] = defaultdict(int)
    for node, bitmap in (*_wrong_sources(access, older), *_wrong_destinations(access, older)):
        if bitmap:
            itself = 1 << access.member_indexes[node]
            found[node] |= bitmap & ~itself
    return {node: [access.entities[i] for i in indexes(bitmap)] for node, bitmap in found.items() if bitmap}


def _wrong_sources(access: Access, older: Set[NodeKey]) -> Iterator[tuple[NodeKey, Bitmap]]:
    """Yield older members, each with sources that its ingress filter wrongly accepts."""
    inside = _entities_inside(access, ip_versions=(4, 6))
    for i, destination in enumerate(access.entities):
        if nodes := destination.via & older:
            possible_sources = access.initiators & ~(1 << i)
            wrong = _overmatched(access.grants_to(i), inside) & possible_sources
            yield from ((node, wrong) for node in nodes)


def _wrong_destinations(access: Access, older: Set[NodeKey]) -> Iterator[tuple[NodeKey, Bitmap]]:
    """Yield older peers, each with destinations that its egress filter wrongly accepts. A peer and a device that it
    masquerades have the same IPv4 source address, so only this filter keeps one from using the other's access."""
    inside = _entities_inside(access, ip_versions=(4,))
    for i, device in enumerate(access.entities):
        if not device.is_masqueraded:
            continue
        peer = min(device.via)  # A device has only one.
        if peer not in older:
            continue

        device_bit = 1 << i
        for sender, other in permutations((i, access.member_indexes[peer])):  # Each of the two is the sender once.
            open_to_other = reduce(or_, (destinations for destinations, _ in access.grants_from(other)), 0)
            wrongly_open_to_sender = _overmatched(access.grants_from(sender), inside)
            yield peer, wrongly_open_to_sender & open_to_other & ~device_bit


def _overmatched(grants: Sequence[Grant], inside: Callable[[Bitmap], Bitmap]) -> Bitmap:
    """The entities that get a service only by lying inside a network, and by no grant of their own."""
    found = 0
    for entities, services in grants:
        suspects = inside(entities) & ~entities & ~found
        if suspects:
            found |= _lacking(suspects, services, grants)
    return found


def _lacking(entities: Bitmap, services: Services, grants: Sequence[Grant]) -> Bitmap:
    """Those of the entities to which the grants do not give all of the services."""
    # Group the entities by the services that they lack. Each grant splits a group into those with and without it.
    by_missing = {services: entities}
    for grantees, granted in grants:
        split: defaultdict[Services, Bitmap] = defaultdict(int)
        for missing, group in by_missing.items():
            still_missing = union(without(missing, granted))
            split[missing] |= group & ~grantees
            split[still_missing] |= group & grantees
        by_missing = {missing: group for missing, group in split.items() if missing and group}
    return reduce(or_, by_missing.values(), 0)


def _entities_inside(access: Access, ip_versions: Container[int]) -> Callable[[Bitmap], Bitmap]:
    """Returns a function that maps a bitmap of networks to the other entities that own addresses inside them. The
    networks are shared subnets, or `Kind.OUTSIDE` if a rule names them but no member shares them."""
    networks = access.where(lambda entity: entity.kind in (Kind.NETWORK, Kind.OUTSIDE))
    # Skip the parts of shared subnets, which are entities only because rules name them.
    whole = ((i, entity) for i, entity in enumerate(access.entities) if not entity.is_part)
    prefixes = ((i, prefix) for i, entity in whole for prefix in entity.routed_networks)
    index = NetworkIndex((prefix, (i, prefix)) for i, prefix in prefixes if prefix.version in ip_versions)

    @cache
    def inside_one(network_index: int) -> Bitmap:
        supernet = access.entities[network_index]
        found = 0
        for network in supernet.routed_networks:
            for i, prefix in index.inside(network):
                is_host = access.entities[i].kind in (Kind.MEMBER, Kind.DEVICE)
                if is_host or not access.ownership.owns(supernet, prefix):
                    found |= 1 << i
        return found

    @cache
    def inside_any(bitmap: Bitmap) -> Bitmap:
        found = 0
        for network_index in indexes(bitmap & networks):
            found |= inside_one(network_index)
        return found

    return inside_any
