"""Computes the MTU of the kernel routes to and through the members whose path MTU is below that of the interface.

Devices with a tunnel to this node (`View.served_devices`) are treated like members, under their WireGuard keys.
`Table.OWN` has the `own_routes`, for packets from this node's address. WireGuard's own packets skip `Table.UNMARKED`.
"""

from collections.abc import Iterable, Mapping
from ipaddress import IPv4Network, IPv6Network

from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.addressing import ipv4
from smeg.model.routes.load_balancing import OVERLAY_BITS
from smeg.model.tunnels.interface import InterfaceState, Table, WgPeer
from smeg.paths.view import View


def device_routes(view: View, peers: Mapping[bytes, WgPeer]) -> list[Route]:
    """The routes to the devices among these peers of the interface, in both families."""
    keys = (device.wireguard for device in view.served_devices if device.wireguard in peers)
    devices = (key for key in keys if view.members.with_wireguard(key) is None)
    return [Route(prefix, NodeKey(key)) for key in devices for prefix in peers[key].allowed_ips]


def ipv4_route_mtus(
    view: View, path_mtus: Mapping[NodeKey, int], devices: Iterable[Route] = ()
) -> tuple[tuple[IPv4Network, int], ...]:
    """The MTU by IPv4 destination, sorted. `path_mtus` has the reduced MTUs, and `devices` the `device_routes`."""
    if not path_mtus:
        return ()
    members = (Route(view.ipv4_addresses[key], key) for key in path_mtus if key in view.ipv4_addresses)
    routes = (route for route in (*members, *view.ipv4_routes(), *devices) if route.via in path_mtus)
    mtus = {ipv4.unmapped(route.prefix): path_mtus[route.via] for route in routes}
    return tuple(sorted((network, mtu) for network, mtu in mtus.items() if isinstance(network, IPv4Network)))


def ipv6_route_mtus(
    view: View, state: InterfaceState, path_mtus: Mapping[NodeKey, int], devices: Iterable[Route] = ()
) -> dict[tuple[Table, IPv6Network], int]:
    """The MTU by IPv6 route in the interface's `state`. `devices` are the `device_routes`."""
    if not path_mtus:
        return {}
    overlay = overlay_prefix(view.mesh)
    # During a rotation of this node's key, its own packets find the mesh in another table.
    mesh_tables = (Table.MAIN, Table.OWN) if overlay in state.own_routes else (Table.MAIN,)
    mtus: dict[tuple[Table, IPv6Network], int] = {}
    for route in (*view.member_routes(path_mtus), *view.routes, *view.own_routes, *devices):
        if route.via in path_mtus and route.prefix.subnet_of(overlay):
            for table in mesh_tables:
                mtus[table, route.prefix] = path_mtus[route.via]

    # The routes to prefixes outside the overlay.
    in_kernel = {(table, prefix) for table in Table for prefix in state.routes_in(table)}
    for routes, tables in ((view.routes, (Table.MAIN, Table.UNMARKED)), (view.own_routes, (Table.OWN,))):
        for route in routes:
            if route.via not in path_mtus or route.prefix.subnet_of(overlay):
                continue
            covering = _covering_route(route.prefix, tables, in_kernel)
            if covering is not None:
                mtu = path_mtus[route.via]
                mtus[covering] = min(mtu, mtus.get(covering, mtu))
    return mtus


def _covering_route(
    prefix: IPv6Network, tables: tuple[Table, ...], in_kernel: set[tuple[Table, IPv6Network]]
) -> tuple[Table, IPv6Network] | None:
    """The longest kernel route that contains `prefix`. It may be a larger prefix: see `desired_state.aggregate`."""
    for candidate in _with_supernets(prefix):
        for table in tables:
            if (table, candidate) in in_kernel:
                return table, candidate
    return None


def _with_supernets(prefix: IPv6Network) -> Iterable[IPv6Network]:
    yield prefix
    yield from (prefix.supernet(new_prefix=length) for length in reversed(range(OVERLAY_BITS, prefix.prefixlen)))
