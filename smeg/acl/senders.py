"""Computes the egress filter of a peer with devices: the IPv4 destinations that each device, and the peer, may reach.

A peer masquerades the IPv4 packets of devices from `export --static`. So other members accept the peer's address
wherever the peer or one of these devices is allowed. Only the peer can tell these packets apart, so it filters them,
and its own, before the NAT. Sets of entities (members, devices, subnets) are bitmaps, as in `access.py`.
"""

from collections.abc import Callable, Collection, Iterable
from functools import cache, partial

from msgspec import Struct

from smeg.acl.access import Access, Bitmap, group_by_service, indexes
from smeg.acl.entities import Kind, Network
from smeg.acl.services import Service
from smeg.acl.targets import Target
from smeg.documents.keys import NodeKey

Destinations = frozenset[Network]
Chain = Target
"""The filter for one sender. It reuses `Target`, the ingress filter for one destination, with the direction reversed:
`networks` are the sender's addresses, `everything` the destinations that it may reach on all ports, and `services`
the further destinations for each service."""


class Senders(Struct, frozen=True):
    """The egress filter of this node. The default filters nothing."""

    devices: tuple[Chain, ...] = ()
    """A chain for each device that this node serves."""
    own: Chain | None = None
    """The chain for this node's own packets. None if it serves no device."""
    filtered: Destinations = frozenset()
    """The mesh's IPv4 networks and the shared subnets. Only packets to them pass through `own`, because only there
    could this node be mistaken for one of its devices."""


def senders(access: Access, own: NodeKey, mesh_networks: Collection[Network]) -> Senders:
    """The egress filter of the node `own`. `mesh_networks` contain the addresses of all members and devices."""
    # The node enforces the rules for itself, its devices and its subnets.
    local_kinds = {i: entity.kind for i, entity in enumerate(access.entities) if entity.is_protected_by(own)}
    device_indexes = [i for i, kind in local_kinds.items() if kind is Kind.DEVICE]
    own_index = next((i for i, kind in local_kinds.items() if kind is Kind.MEMBER), None)
    if not device_indexes or own_index is None:
        return Senders()

    addresses_of = cache(partial(_destinations, access, own))  # Many devices have the same destinations.
    device_chains = tuple(_chain(access, addresses_of, i, always_allowed=0) for i in device_indexes)
    local_entities: Bitmap = sum(1 << i for i in local_kinds)
    own_chain = _chain(access, addresses_of, own_index, always_allowed=local_entities)

    filtered = list(mesh_networks)
    for entity in access.entities:
        if entity.kind is Kind.NETWORK:
            filtered.extend(entity.networks)
    return Senders(devices=device_chains, own=own_chain, filtered=_ipv4(filtered))


def _chain(access: Access, addresses_of: Callable[[Bitmap], Destinations], index: int, always_allowed: Bitmap) -> Chain:
    """The chain for the sender with this index. It reaches the entities in `always_allowed` without a rule."""
    unrestricted, by_service = group_by_service(access.grants_from(index))
    unrestricted |= always_allowed

    services: dict[Service, Destinations] = {}
    is_guest = bool(access.guests & (1 << index))
    for service, granted in sorted(by_service.items()):
        # Guests differ in `unrestricted`, so subtracting it would give each of them her own copy of a large set.
        destinations = addresses_of(granted if is_guest else granted & ~unrestricted)
        if destinations:
            services[service] = destinations

    sender_addresses = tuple(_ipv4(access.entities[index].networks))
    return Chain(sender_addresses, everything=addresses_of(unrestricted), services=services)


def _destinations(access: Access, own: NodeKey, entities: Bitmap) -> Destinations:
    """The entities' IPv4 addresses as this node sees them, without networks that no member shares (`OUTSIDE`)."""
    addresses: list[Network] = []
    for index in indexes(entities):
        entity = access.entities[index]
        if entity.kind is not Kind.OUTSIDE:
            addresses.extend(access.ownership.addresses(entity, seen_from=[own]))
    return _ipv4(addresses)


def _ipv4(networks: Iterable[Network]) -> frozenset[Network]:
    return frozenset(each for each in networks if each.version == 4)
