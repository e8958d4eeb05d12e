"""Finds the members with which this host exchanges packets, from a sample of the addresses in these packets."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from ipaddress import IPV6LENGTH, IPv6Address
from itertools import chain

from smeg.documents.addresses import host_prefix, overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.ipv4 import EVERYTHING
from smeg.paths.view import View


def members_at(addresses: Collection[IPv6Address], view: View) -> frozenset[NodeKey]:
    """The other members that have these addresses, or share the IPv4 networks that contain them."""
    owners = {key for address in addresses if (key := view.members.at(address)) is not None}
    mapped = [address for address in addresses if address in EVERYTHING]
    networks = (route for route in view.ipv4 if route.prefix.prefixlen > EVERYTHING.prefixlen)
    hosts = set(map(host_prefix, mapped))
    members = (Route(prefix, member) for member, prefix in view.ipv4_addresses.items() if prefix in hosts)
    return frozenset(owners - {view.own}) | _longest_matches(mapped, chain(members, networks))


def next_hops_to(addresses: Iterable[IPv6Address], view: View) -> frozenset[NodeKey]:
    """The members through which the addresses outside the mesh are reached."""
    overlay = overlay_prefix(view.mesh)
    outside = [address for address in addresses if address not in overlay]
    return _longest_matches(outside, (*view.routes, *view.own_routes))


def _longest_matches(addresses: Collection[IPv6Address], routes: Iterable[Route]) -> frozenset[NodeKey]:
    """The next hop of the longest matching route for each address."""
    if not addresses:
        return frozenset()
    vias = {(int(route.prefix.network_address), route.prefix.prefixlen): route.via for route in routes}
    lengths = sorted({length for _, length in vias}, reverse=True)
    hops = set()
    for address in map(int, addresses):
        for length in lengths:
            host_bits = IPV6LENGTH - length
            via = vias.get((address >> host_bits << host_bits, length))
            if via is not None:
                hops.add(via)
                break
    return frozenset(hops)
