"""The IPv4 destinations that the phones of this node may reach, and those that the node itself may.

Other members do not know the IPv4 address of a phone from `export --static`. Its peer translates it, so they let in the
peer's address wherever the peer or one of these phones is allowed. Towards release 3, the peer translates every phone.
Only the peer can tell these packets apart. So it judges them before it translates them, and its own ones, too.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.rules.access import Access, Sources, Target, indexes
from smeg.rules.entities import Kind, Network
from smeg.rules.services import EVERYTHING, Service


class Senders(Struct, frozen=True):
    """In these targets the roles are swapped: `networks` has the sender, and the other fields have destinations."""

    phones: tuple[Target, ...] = ()
    own: Target | None = None
    """None if this node serves no phone."""
    judged: Sources = frozenset()
    """The destinations that could take this node for one of its phones."""


def senders(access: Access, own: NodeKey, mesh_networks: Collection[Network]) -> Senders:
    here = [(index, entity) for index, entity in enumerate(access.entities) if entity.is_protected_by(own)]
    phones = tuple(_sender(access, own, index, 0) for index, entity in here if entity.kind is Kind.DEVICE)
    member = next((index for index, entity in here if entity.kind is Kind.MEMBER), None)
    if not phones or member is None:
        return Senders()
    shared = (network for entity in access.entities if entity.kind is Kind.NETWORK for network in entity.networks)
    always = sum(1 << index for index, _ in here)
    return Senders(phones, _sender(access, own, member, always), _ipv4((*mesh_networks, *shared)))


def _sender(access: Access, own: NodeKey, index: int, everything: int) -> Target:
    """`everything` is the bitmap of the entities that it reaches whatever the rules say."""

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
    return Target(tuple(_ipv4(access.entities[index].networks)), False, addresses(everything), allowed)


def _ipv4(networks: Iterable[Network]) -> Sources:
    return frozenset(each for each in networks if each.version == 4)
