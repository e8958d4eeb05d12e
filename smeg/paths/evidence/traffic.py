"""Finds the members with which this host exchanges packets, from a sample of the addresses in these packets."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from ipaddress import IPV6LENGTH, IPv6Address
from itertools import chain

from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.addressing.ipv4 import ALL_IPV4
from smeg.paths.view import View


def members_at(addresses: Collection[IPv6Address], view: View) -> frozenset[NodeKey]:
    """The other members that have these addresses, or route the IPv4 subnets that contain them."""
    owners = {key for address in addresses if (key := view.members.at(address)) is not None}
    mapped = [address for address in addresses if address in ALL_IPV4]
    subnet_routes = (route for route in view.ipv4 if route.prefix.prefixlen > ALL_IPV4.prefixlen)
    hosts = set(map(host_prefix, mapped))
    host_routes = (Route(prefix, member) for member, prefix in view.ipv4_addresses.items() if prefix in hosts)
    return frozenset(owners - {view.own}) | longest_matches(mapped, chain(host_routes, subnet_routes))


def next_hops_to(addresses: Collection[IPv6Address], view: View) -> frozenset[NodeKey]:
    """The members through which these addresses are reached: subnet routers, exit nodes, bridges, the peers of
    devices, and members that still have the address of a rotated key."""
    overlay = overlay_prefix(view.mesh)
    inside = [address for address in addresses if address in overlay]
    outside = [address for address in addresses if address not in overlay]
    to_devices = (route for route in view.routes if route.prefix.subnet_of(overlay))
    overlay_routes = chain(to_devices, member_routes(view, view.rekeyed - {view.own}))
    other_routes = chain(view.routes, view.own_routes, ipv4_routes(view))
    return longest_matches(inside, overlay_routes) | longest_matches(outside, other_routes)


def member_routes(view: View, keys: Iterable[NodeKey]) -> Iterator[Route]:
    """The routes to the IPv6 addresses of these members, including the address of a key that was rotated."""
    for member in filter(None, map(view.members.get, keys)):
        yield Route(host_prefix(member.address), member.key)
        if member.key in view.rekeyed and (former := member.certified.former):
            yield Route(host_prefix(overlay_address(view.mesh, former.wireguard)), member.key)


def ipv4_routes(view: View) -> Iterator[Route]:
    """The routes to IPv4 subnets and devices, as IPv4-mapped IPv6 prefixes."""
    yield from view.ipv4
    if view.device_ipv4:
        to_devices = (route for route in view.routes if route.prefix in view.device_ipv4)
        yield from (Route(view.device_ipv4[route.prefix], route.via) for route in to_devices)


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
            if (via := vias.get((address >> host_bits << host_bits, length))) is not None:
                hops.add(via)
                break
    return frozenset(hops)
