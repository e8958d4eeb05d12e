"""Decides which addresses stand for an entity where networks overlap, as 10.0.0.0/8 overlaps most meshes.

The networks of the mesh belong to its members and devices. Any other address belongs to the narrowest shared or mapped
subnet that contains it, because WireGuard accepts it only from that subnet's router. The filter, `why` and the tests in
a rules file all ask here.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cached_property

from smeg.documents.keys import NodeKey
from smeg.rules.entities import Entity, Kind, Network, contains, reserved_networks, taken_by_mesh
from smeg.rules.network_index import NetworkIndex


class Ownership:
    """The methods answer for the members `at`. They differ only where two sites have the same subnet."""

    def __init__(self, entities: Sequence[Entity]) -> None:
        self._entities = entities

    def addresses(self, entity: Entity, at: Collection[NodeKey]) -> list[Network]:
        """The networks of an entity, without the addresses that belong to others."""
        return [rest for each in entity.networks for rest in _without(each, list(self._foreign(entity, each, at)))]

    def owns(self, entity: Entity, network: Network, at: Collection[NodeKey]) -> bool:
        """Whether a network is in one of the entity, and does not belong to another entity as a whole."""
        own = (each for each in entity.networks if contains(each, network))
        return any(not any(contains(other, network) for other in self._foreign(entity, each, at)) for each in own)

    def _foreign(self, entity: Entity, network: Network, at: Collection[NodeKey]) -> Iterator[Network]:
        """The networks of others that take addresses from one network of an entity."""
        if entity.kind not in (Kind.NETWORK, Kind.OUTSIDE):
            return
        is_plain, is_here = network == entity.networks[0], not entity.via.isdisjoint(at)
        if is_plain and entity.is_shadowed and not is_here:
            yield network
        around = self._shares.around(network)
        # A part has only what the whole subnet has.
        whole = next((each for each, share in around if (share.site, share.via) == (entity.site, entity.via)), network)
        yield from taken_by_mesh(whole, self._reserved)
        for other, share in (*around, *self._shares.inside(network)):
            wins_tie = other != share.networks[0] or (not is_here and not share.via.isdisjoint(at))
            if other.prefixlen > whole.prefixlen or (other == whole and is_plain and wins_tie):
                yield other

    @cached_property
    def _reserved(self) -> NetworkIndex[Network]:
        return reserved_networks(self._entities)

    @cached_property
    def _shares(self) -> NetworkIndex[tuple[Network, Entity]]:
        shares = (each for each in self._entities if each.kind is Kind.NETWORK and not each.is_part)
        return NetworkIndex((network, (network, each)) for each in shares for network in each.networks)


def _without(network: Network, holes: Iterable[Network]) -> Iterator[Network]:
    """The widest subnets of a network that overlap none of the holes."""
    inside = []
    for hole in holes:
        if contains(hole, network):
            return
        if contains(network, hole):
            inside.append(hole)
    if not inside:
        yield network
        return
    for half in network.subnets():
        yield from _without(half, inside)
