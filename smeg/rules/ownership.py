"""Decides which entity of the access rules owns an address where networks overlap, as 10.0.0.0/8 overlaps most meshes.

The mesh's networks are *reserved* for its members and devices. Any other address belongs to the shared or mapped
(1:1 NAT) subnet with the longest matching prefix, because WireGuard accepts it only from that subnet's router. The
packet filter, `smeg-cli why` and the tests in a rules file all use this module.

An entity is a member, a device, a shared subnet, a *part* of one that a rule names, or a network that a rule names but
no member shares (`Kind.OUTSIDE`). A subnet's `via` are its routers, and its *site* is its location. It is *shadowed* if
the mesh routes its *real* prefix, the unmapped one, to another site.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import cached_property

from smeg.documents.keys import NodeKey
from smeg.model.devices.networks import without_holes
from smeg.rules.entities import Entity, Kind, Network, contains, reserved_networks, reserved_overlaps
from smeg.rules.network_index import NetworkIndex


class Ownership:
    """If two sites have the same subnet, the routers of each site see their own, and all others follow the mesh's
    routes. So `seen_from` names the members at which a packet is judged. The default is a member at no such site."""

    def __init__(self, entities: Sequence[Entity]) -> None:
        self._entities = entities

    def addresses(self, entity: Entity, seen_from: Collection[NodeKey]) -> list[Network]:
        """The networks of an entity, without the addresses that belong to others."""
        return [rest for each in entity.networks for rest in without_holes(each, self._holes(entity, each, seen_from))]

    def owns(self, entity: Entity, network: Network, seen_from: Collection[NodeKey] = ()) -> bool:
        """Whether `network` is within a network of the entity, and not wholly owned by another entity."""
        own = (each for each in entity.networks if contains(each, network))
        return any(not any(contains(hole, network) for hole in self._holes(entity, each, seen_from)) for each in own)

    def _holes(self, entity: Entity, network: Network, seen_from: Collection[NodeKey]) -> Iterator[Network]:
        """The networks to subtract from this network of `entity`. If it is shadowed, that is the network itself."""
        if entity.kind not in (Kind.NETWORK, Kind.OUTSIDE):
            return
        is_real_prefix, is_remote = network == entity.real_prefix, entity.via.isdisjoint(seen_from)
        if is_real_prefix and entity.is_shadowed and is_remote:
            yield network
        supernets = self._subnets.around(network)
        # A part of a subnet owns only addresses that the whole subnet owns.
        location = entity.site, entity.via
        whole_subnet = next((prefix for prefix, each in supernets if (each.site, each.via) == location), network)
        yield from reserved_overlaps(whole_subnet, self._reserved)

        for prefix, rival in (*supernets, *self._subnets.inside(network)):
            if prefix.prefixlen > whole_subnet.prefixlen:
                yield prefix
            elif prefix == whole_subnet and is_real_prefix:
                # Among equal prefixes, a mapped one beats a real one, and a local subnet beats a remote one.
                is_rival_local = not rival.via.isdisjoint(seen_from)
                if prefix != rival.real_prefix or (is_remote and is_rival_local):
                    yield prefix

    @cached_property
    def _reserved(self) -> NetworkIndex[Network]:
        return reserved_networks(self._entities)

    @cached_property
    def _subnets(self) -> NetworkIndex[tuple[Network, Entity]]:
        subnets = (each for each in self._entities if each.kind is Kind.NETWORK and not each.is_part)
        return NetworkIndex((network, (network, each)) for each in subnets for network in each.networks)
