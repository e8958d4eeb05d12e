"""Computes the egress filter of a peer with devices: the IPv4 destinations that each device, and the peer, may reach.

A peer masquerades the IPv4 packets of devices from `export --static`, and of all devices towards members of release
1.2. So other members accept the peer's address wherever the peer or one of these devices is allowed. Only the peer can
tell these packets apart, so it filters them, and its own, before the NAT.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.rules.access import Access, indexes
from smeg.rules.entities import Kind, Network
from smeg.rules.services import EVERYTHING, Service
from smeg.rules.targets import Sources, Target


class Senders(Struct, frozen=True):
    """In these targets the roles are swapped: `networks` has the sender, and the other fields have destinations."""

    devices: tuple[Target, ...] = ()
    own: Target | None = None
    """None if this node serves no device."""
    filtered: Sources = frozenset()
    """The destinations to filter: those that could mistake this node for one of its devices."""


def senders(access: Access, own: NodeKey, mesh_networks: Collection[Network]) -> Senders:
    local = [(index, entity) for index, entity in enumerate(access.entities) if entity.is_protected_by(own)]
    devices = tuple(_sender(access, own, index, everything=0) for index, entity in local if entity.kind is Kind.DEVICE)
    member = next((index for index, entity in local if entity.kind is Kind.MEMBER), None)
    if not devices or member is None:
        return Senders()
    shared = (network for entity in access.entities if entity.kind is Kind.NETWORK for network in entity.networks)
    always_allowed = sum(1 << index for index, _ in local)
    return Senders(devices, _sender(access, own, member, always_allowed), _ipv4((*mesh_networks, *shared)))


def _sender(access: Access, own: NodeKey, index: int, everything: int) -> Target:
    """`everything` is the bitmap of the entities that the sender reaches regardless of the rules."""

    def addresses(bitmap: int) -> Sources:
        entities = (access.entities[each] for each in indexes(bitmap))
        in_mesh = (each for each in entities if each.kind is not Kind.OUTSIDE)
        return _ipv4(network for each in in_mesh for network in access.ownership.addresses(each, (own,)))

    destinations: defaultdict[Service, int] = defaultdict(int)
    for each in (each for each in access.resolved if each.sources >> index & 1):
        if each.rule.services == EVERYTHING:
            everything |= each.destinations
        else:
            for service in each.rule.services:
                destinations[service] |= each.destinations
    services = {service: addresses(bitmap & ~everything) for service, bitmap in sorted(destinations.items())}
    allowed = {service: found for service, found in services.items() if found}
    return Target(tuple(_ipv4(access.entities[index].networks)), everything=addresses(everything), services=allowed)


def _ipv4(networks: Iterable[Network]) -> Sources:
    return frozenset(each for each in networks if each.version == 4)
