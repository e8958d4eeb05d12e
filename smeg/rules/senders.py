"""Computes the egress filter of a peer with devices: the IPv4 destinations that each device, and the peer, may reach.

A peer masquerades the IPv4 packets of devices from `export --static`, and of all devices towards members of release
1.2. So other members accept the peer's address wherever the peer or one of these devices is allowed. Only the peer can
tell these packets apart, so it filters them, and its own, before the NAT. Sets of entities (members, devices,
subnets) are bitmaps, as in `access.py`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.rules.access import Access, Bitmap, group_by_service, indexes
from smeg.rules.entities import Kind, Network
from smeg.rules.targets import Target

Destinations = frozenset[Network]
Chain = Target
"""The filter for one sender, whose addresses are `networks`. It may reach the destinations in `everything` on all
ports, and those in `services` on single services. Ingress filters (`Target`) have the same form, in reverse."""


class Senders(Struct, frozen=True):
    devices: tuple[Chain, ...] = ()
    own: Chain | None = None
    """The chain for this node's own packets. None if it serves no device."""
    filtered: Destinations = frozenset()
    """The destinations to filter: those that could mistake this node for one of its devices."""


def senders(access: Access, own: NodeKey, mesh_networks: Collection[Network]) -> Senders:
    # This node, its devices and its subnets: the entities for which it enforces the rules.
    local = {i: entity.kind for i, entity in enumerate(access.entities) if entity.is_protected_by(own)}
    devices = tuple(_chain(access, own, i, always_allowed=0) for i, kind in local.items() if kind is Kind.DEVICE)
    own_index = next((i for i, kind in local.items() if kind is Kind.MEMBER), None)
    if not devices or own_index is None:
        return Senders()
    shared = (network for entity in access.entities if entity.kind is Kind.NETWORK for network in entity.networks)
    this_node = _chain(access, own, own_index, always_allowed=sum(1 << i for i in local))
    return Senders(devices, this_node, filtered=_ipv4((*mesh_networks, *shared)))


def _chain(access: Access, own: NodeKey, index: int, always_allowed: Bitmap) -> Chain:
    def addresses(bitmap: Bitmap) -> Destinations:
        """The entities' addresses as this node sees them, without networks that no member shares (`OUTSIDE`)."""
        in_mesh = (access.entities[i] for i in indexes(bitmap) if access.entities[i].kind is not Kind.OUTSIDE)
        return _ipv4(network for entity in in_mesh for network in access.ownership.addresses(entity, seen_from=[own]))

    unrestricted, by_service = group_by_service(access.grants_from(index))
    unrestricted |= always_allowed
    further = {service: addresses(bitmap & ~unrestricted) for service, bitmap in sorted(by_service.items())}
    services = {service: destinations for service, destinations in further.items() if destinations}
    return Chain(tuple(_ipv4(access.entities[index].networks)), everything=addresses(unrestricted), services=services)


def _ipv4(networks: Iterable[Network]) -> frozenset[Network]:
    return frozenset(each for each in networks if each.version == 4)
