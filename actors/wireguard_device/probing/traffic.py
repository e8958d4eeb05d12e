"""Finds the members with which this host exchanges packets, by longest-prefix matching of sampled addresses."""

from collections.abc import Collection, Iterable
from ipaddress import IPV6LENGTH, IPv6Address
from itertools import chain

from smeg.documents.addresses import host_prefix, overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.addressing.ipv4 import ALL_IPV4
from smeg.paths.view import View


def members_at(addresses: Collection[IPv6Address], view: View) -> frozenset[NodeKey]:
    """The other members that have these addresses, or route the IPv4 subnets that contain them (IPv4-mapped)."""
    found = map(view.members.at, addresses)
    owners = {key for key in found if key is not None}

    ipv4 = [address for address in addresses if address in ALL_IPV4]
    subnet_routes = (route for route in view.ipv4 if route.prefix.prefixlen > ALL_IPV4.prefixlen)
    hosts = set(map(host_prefix, ipv4))
    host_routes = (Route(prefix, member) for member, prefix in view.ipv4_addresses.items() if prefix in hosts)
    return frozenset(owners - {view.own}) | longest_matches(ipv4, chain(host_routes, subnet_routes))


def next_hops_to(addresses: Collection[IPv6Address], view: View) -> frozenset[NodeKey]:
    """The members through which these addresses are reached: subnet routers, exit nodes, bridges, the peers of
    devices, and members that still have the address of a rotated key."""
    overlay = overlay_prefix(view.mesh)
    inside = [address for address in addresses if address in overlay]
    outside = [address for address in addresses if address not in overlay]
    to_devices = (route for route in view.routes if route.prefix.subnet_of(overlay))
    overlay_routes = chain(to_devices, view.member_routes(view.rekeyed - {view.own}))
    # `own_routes` are source-specific: they replace `routes` for packets from this node's own mesh address.
    other_routes = chain(view.routes, view.own_routes, view.ipv4_routes())
    return longest_matches(inside, overlay_routes) | longest_matches(outside, other_routes)


def longest_matches(addresses: Collection[IPv6Address], routes: Iterable[Route]) -> frozenset[NodeKey]:
    """The next hop of the longest matching route for each address."""
    if not addresses:
        return frozenset()
    vias = {(int(route.prefix.network_address), route.prefix.prefixlen): route.via for route in routes}
    lengths = sorted({length for _, length in vias}, reverse=True)

    hops = set()
    for address in map(int, addresses):
        for length in lengths:
            host_bits = IPV6LENGTH - length
            network_address = address >> host_bits << host_bits
            via = vias.get((network_address, length))
            if via is not None:
                hops.add(via)
                break
    return frozenset(hops)
