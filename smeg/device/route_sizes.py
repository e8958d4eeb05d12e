"""Finds the kernel routes that need a smaller MTU: those to a member, and those to the networks beyond it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from ipaddress import IPv6Address, IPv6Network

from smeg.device.desired_state import View
from smeg.documents.addresses import host_prefix, overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.device import DeviceState, Table
from smeg.model.ipv4 import EVERYTHING
from smeg.model.load_sharing import OVERLAY_BITS
from smeg.prefixes import prefix as prefix_of

BITS = 128


def route_sizes(view: View, device: DeviceState, sizes: Mapping[NodeKey, int]) -> dict[tuple[Table, IPv6Network], int]:
    """The MTU by route. `device` is what the interface looks like. `sizes` has the largest packet that gets through to
    each member, in bytes."""
    overlay = overlay_prefix(view.mesh)
    found = {
        (Table.MAIN, host_prefix(view.members[key].address)): size for key, size in sizes.items() if key in view.members
    }
    if not found:
        return found
    in_kernel = {(table, prefix) for table in Table for prefix in device.routes_in(table)}
    for routes, tables in ((view.routes, (Table.MAIN, Table.UNMARKED)), (view.own_routes, (Table.OWN,))):
        for route in routes:
            if route.via not in sizes:
                continue
            if route.prefix.subnet_of(overlay):
                found[Table.MAIN, route.prefix] = sizes[route.via]
                continue
            for kernel_route in ((table, prefix) for prefix in _joined(route.prefix) for table in tables):
                if kernel_route in in_kernel:
                    found[kernel_route] = min(sizes[route.via], found.get(kernel_route, sizes[route.via]))
                    break
    return found


def _joined(prefix: IPv6Network) -> Iterable[IPv6Network]:
    """This prefix, and the larger ones that the kernel may have in its place (see `desired_state.joined`)."""
    low = int(prefix.network_address)
    yield prefix
    for length in range(prefix.prefixlen - 1, OVERLAY_BITS - 1, -1):
        yield prefix_of(low >> BITS - length << BITS - length, length)


def leading_to(addresses: Iterable[IPv6Address], view: View) -> frozenset[NodeKey]:
    """The members through which these addresses outside the mesh are reached. The longest match counts."""
    return _longest_matches(addresses, (*view.routes, *view.own_routes))


def ipv4_partners(addresses: Iterable[IPv6Address], view: View) -> frozenset[NodeKey]:
    """The members that have these mapped IPv4 addresses, or share the networks that contain them."""
    mapped = [address for address in addresses if address in EVERYTHING]
    routes = (route for route in view.ipv4 if route.prefix.prefixlen > EVERYTHING.prefixlen)
    return _longest_matches(mapped, routes) if mapped else frozenset()


def _longest_matches(addresses: Iterable[IPv6Address], routes: Iterable[Route]) -> frozenset[NodeKey]:
    vias = {(int(route.prefix.network_address), route.prefix.prefixlen): route.via for route in routes}
    lengths = sorted({length for _, length in vias}, reverse=True)
    found = set()
    for address in map(int, addresses):
        for length in lengths:
            via = vias.get((address >> BITS - length << BITS - length, length))
            if via is not None:
                found.add(via)
                break
    return frozenset(found)
