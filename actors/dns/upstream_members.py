"""Finds the members that are this host's own DNS servers, such as a Pi-hole in the mesh.

If such a member uses this host as its exit node, its upstream queries arrive here. Forwarding them to the host's
servers would be a DNS loop.
"""

from collections.abc import Collection, Iterable
from ipaddress import IPv4Address, IPv6Address, ip_address

from smeg.documents.keys import NodeKey
from smeg.model.mesh_facts import MeshFacts


def upstream_members(hosts: Iterable[str], meshes: Collection[MeshFacts]) -> set[NodeKey]:
    """The members that have one of these addresses, and all providers of a service that has one."""
    addresses = set(map(ip_address, hosts))
    found: set[NodeKey] = set()
    for facts in meshes:
        found.update(filter(None, (member_at(facts, address) for address in addresses)))
        for service in facts.service_permissions.holders.values():
            if service.address in addresses:
                found.update(service.providers)
    return found


def member_at(facts: MeshFacts, address: IPv4Address | IPv6Address) -> NodeKey | None:
    """`address` may be IPv4-mapped, as a dual-stack socket reports it."""
    if isinstance(address, IPv6Address):
        if address.ipv4_mapped is None:
            return facts.members.owner_of_address(address)
        address = address.ipv4_mapped
    host_number = int(address) - int(facts.network.network_address)
    claimants = facts.numbers.publishers.get(host_number, ())
    return next((key for key in claimants if facts.numbers.kept.get(key) == host_number), None)
