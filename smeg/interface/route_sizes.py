"""Finds the kernel routes that need a smaller MTU: those to a member, and those to the networks beyond it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from ipaddress import IPv6Network

from smeg.documents.addresses import host_prefix, overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.model.interface import InterfaceState, Table
from smeg.model.load_sharing import OVERLAY_BITS
from smeg.paths.view import View


def route_sizes(
    view: View, device: InterfaceState, sizes: Mapping[NodeKey, int]
) -> dict[tuple[Table, IPv6Network], int]:
    """The MTU by route. `device` is what the interface looks like. `sizes` has the largest packet that gets through to
    each member, in bytes."""
    overlay = overlay_prefix(view.mesh)
    mtus = {
        (Table.MAIN, host_prefix(view.members[key].address)): size for key, size in sizes.items() if key in view.members
    }
    if not mtus:
        return mtus
    in_kernel = {(table, prefix) for table in Table for prefix in device.routes_in(table)}
    for routes, tables in ((view.routes, (Table.MAIN, Table.UNMARKED)), (view.own_routes, (Table.OWN,))):
        for route in routes:
            if route.via not in sizes:
                continue
            if route.prefix.subnet_of(overlay):
                mtus[Table.MAIN, route.prefix] = sizes[route.via]
                continue
            for kernel_route in ((table, prefix) for prefix in _enclosing(route.prefix) for table in tables):
                if kernel_route in in_kernel:
                    mtus[kernel_route] = min(sizes[route.via], mtus.get(kernel_route, sizes[route.via]))
                    break
    return mtus


def _enclosing(prefix: IPv6Network) -> Iterable[IPv6Network]:
    """This prefix, and the larger ones that the kernel may have in its place (see `desired_state.joined`)."""
    yield prefix
    for length in range(prefix.prefixlen - 1, OVERLAY_BITS - 1, -1):
        yield prefix.supernet(new_prefix=length)
