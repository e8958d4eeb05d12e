"""The IPv4 destinations that the phones of this node may reach, and those that the node itself may.

Other members do not know the IPv4 address of a phone from `export --static`. Its peer translates it, so they let in the
peer's address wherever the peer or one of these phones is allowed. Towards release 3, the peer translates every phone.
Only the peer can tell these packets apart. So it judges them before it translates them, and its own ones, too.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from ipaddress import IPv4Network

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.rules.access import Access, Sources, Target, indexes
from smeg.rules.entities import Entity, Kind, Network, contains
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
    phones = tuple(_sender(access, own, index, 0) for index, entity in here if entity.kind is Kind.PHONE)
    member = next((index for index, entity in here if entity.kind is Kind.MEMBER), None)
    if not phones or member is None:
        return Senders()
    shared = (network for entity in access.entities if entity.kind is Kind.NETWORK for network in entity.networks)
    always = sum(1 << index for index, _ in here)
    return Senders(phones, _sender(access, own, member, always), _ipv4((*mesh_networks, *shared)))


def _sender(access: Access, own: NodeKey, index: int, everything: int) -> Target:
    """`everything` is the bitmap of the entities that it reaches whatever the rules say."""
    shares = [each for each in access.entities if each.kind is Kind.NETWORK and not each.is_part]

    def addresses(bitmap: int) -> Sources:
        entities = (access.entities[each] for each in indexes(bitmap))
        return frozenset(network for each in entities for network in _routed_to(each, own, shares))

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


def _routed_to(entity: Entity, own: NodeKey, shares: Sequence[Entity]) -> list[IPv4Network]:
    """The IPv4 addresses that lead to an entity. Those of a narrower shared network lead there instead."""
    found = [each for each in entity.sources_at(own) if isinstance(each, IPv4Network)]
    if entity.kind is not Kind.NETWORK:
        return found if entity.kind is not Kind.OUTSIDE else []
    around = (each for each in shares if each.via == entity.via and contains(each.networks[0], entity.networks[0]))
    length = max(each.networks[0].prefixlen for each in around)
    for hole in (each for share in shares for each in share.sources_at(own) if each.prefixlen > length):
        if isinstance(hole, IPv4Network):
            left = (each for each in found if not each.subnet_of(hole))
            found = [rest for each in left for rest in (each.address_exclude(hole) if hole.subnet_of(each) else [each])]
    return found


def _ipv4(networks: Iterable[Network]) -> Sources:
    return frozenset(each for each in networks if each.version == 4)
