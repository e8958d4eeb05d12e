"""Decides which entity of the access rules owns an address where networks overlap, as 10.0.0.0/8 overlaps most meshes.

The mesh's networks belong to its members and devices. Any other address belongs to the shared or mapped (1:1 NAT)
subnet with the longest matching prefix, because WireGuard accepts it only from that subnet's router. The packet filter,
`smeg-cli why` and the tests in a rules file all use this module. A *site* is a shared subnet's location. A subnet is
*shadowed* if the mesh routes its real prefix to another site.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cached_property

from smeg.documents.keys import NodeKey
from smeg.rules.entities import Entity, Kind, Network, contains, reserved_networks, reserved_overlaps
from smeg.rules.network_index import NetworkIndex


class Ownership:
    """`viewers` are the members at which a packet is judged. If two sites have the same subnet, each sees its own."""

    def __init__(self, entities: Sequence[Entity]) -> None:
        self._entities = entities

    def addresses(self, entity: Entity, viewers: Collection[NodeKey]) -> list[Network]:
        """The networks of an entity, without the addresses that belong to others."""
        return [rest for each in entity.networks for rest in _without(each, list(self._holes(entity, each, viewers)))]

    def owns(self, entity: Entity, network: Network, viewers: Collection[NodeKey]) -> bool:
        """Whether `network` is within a network of the entity, and not wholly owned by another entity."""
        own = (each for each in entity.networks if contains(each, network))
        return any(not any(contains(other, network) for other in self._holes(entity, each, viewers)) for each in own)

    def _holes(self, entity: Entity, network: Network, viewers: Collection[NodeKey]) -> Iterator[Network]:
        """The networks of other entities that take addresses away from this network of `entity`."""
        if entity.kind not in (Kind.NETWORK, Kind.OUTSIDE):
            return
        is_unmapped, is_local = network == entity.real_prefix, not entity.via.isdisjoint(viewers)
        if is_unmapped and entity.is_shadowed and not is_local:
            yield network
        around = self._subnets.around(network)
        # A part of a subnet owns only addresses that the whole subnet owns.
        location = entity.site, entity.via
        whole = next((each for each, subnet in around if (subnet.site, subnet.via) == location), network)
        yield from reserved_overlaps(whole, self._reserved)
        for other, subnet in (*around, *self._subnets.inside(network)):
            wins_tie = other != subnet.real_prefix or (not is_local and not subnet.via.isdisjoint(viewers))
            if other.prefixlen > whole.prefixlen or (other == whole and is_unmapped and wins_tie):
                yield other

    @cached_property
    def _reserved(self) -> NetworkIndex[Network]:
        return reserved_networks(self._entities)

    @cached_property
    def _subnets(self) -> NetworkIndex[tuple[Network, Entity]]:
        subnets = (each for each in self._entities if each.kind is Kind.NETWORK and not each.is_part)
        return NetworkIndex((network, (network, each)) for each in subnets for network in each.networks)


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
