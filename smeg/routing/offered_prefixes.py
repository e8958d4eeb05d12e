"""Finds the prefixes that members offer, whether or not they can route them now.

A prefix stays offered while its router or bridge is offline or withholds it, and the host keeps routing it into the
mesh (`smeg/host/offline_subnets.py`). An offer ends with `unshare`, or with the membership or permission of its author.
IPv4 subnets are IPv4-mapped here.
"""

from __future__ import annotations

from ipaddress import IPv6Network

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.model.addressing.ipv4 import ALL_IPV4
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.withheld_offers import unserved_subnets, withheld_offers
from smeg.routing.member_advertisements import is_routable_subnet
from smeg.routing.received_advertisements import ReceivedAdvertisements


class OfferedPrefixes(Struct, frozen=True):
    """The offers in the advertisements and `withheld` annexes of one mesh's other members, before any import filter."""

    originated: frozenset[IPv6Network] = frozenset()
    """The subnets whose routers are members."""
    indirect: frozenset[IPv6Network] = frozenset()
    """The subnets behind bridges, and the mapped subnets of withheld ones."""
    meshes: frozenset[IPv6Network] = frozenset()

    @property
    def subnets(self) -> frozenset[IPv6Network]:
        return self.originated | self.indirect

    @property
    def has_ipv4(self) -> bool:
        return any(prefix.subnet_of(ALL_IPV4) for prefix in self.originated)


def read_offers(received: ReceivedAdvertisements, own: NodeKey, overlays: frozenset[IPv6Network]) -> OfferedPrefixes:
    """`overlays` are the prefixes of this node's meshes, which need no bridge."""
    originated = set()
    indirect = set()
    meshes = set()
    for advertisement in received.verified():
        if advertisement.leads_to_mesh:
            meshes.add(advertisement.prefix)
        elif advertisement.length == 1:
            originated.add(advertisement.prefix)
        else:
            indirect.add(advertisement.prefix)

    for found, read in ((originated, withheld_offers), (indirect, unserved_subnets)):
        for node, prefixes in read(received.members, received.annexes).items():
            if node != own:
                found.update(prefix for prefix in prefixes if is_routable_subnet(prefix, overlays))
    return OfferedPrefixes(frozenset(originated - {DEFAULT_ROUTE}), frozenset(indirect), frozenset(meshes - overlays))
