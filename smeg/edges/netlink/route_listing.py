"""Lists the kernel's routes to given networks, at bounded cost even on a router with a million routes.

The kernel cannot filter a dump by prefix. So a small routing table is dumped completely. From a large one, only routes
that no routing daemon added are dumped, and evenly spaced addresses in each network are looked up. A routing daemon's
route that falls between two samples is missed.
"""

import socket
from collections.abc import Collection, Iterator
from contextlib import closing

from smeg.edges.netlink.requests import DUMP, HEADER_BYTES, Netlink
from smeg.edges.netlink.route_decoding import FAMILIES, RTM_GETROUTE, RTMSG, OverlapFilter, decode_route, is_own_route
from smeg.edges.netlink.route_lookup import matching_routes
from smeg.model.host_setup.kernel_routing import PROTOCOL, ListedRoute, Network, Packet
from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.problems.interfaces import INTERFACE_FAILED

MAX_DUMPED_ROUTES = 4096
"""A table with this many routes counts as large."""
MAX_LOOKUPS = 2048
MAX_LOOKUPS_PER_NETWORK = 256
_ANY_PROTOCOL = 0
_NON_DAEMON_PROTOCOLS = (2, 3, 4, 9, 16, PROTOCOL)
"""kernel, boot, static, ra and dhcp in `ip route`, and smegmesh."""


def routes_to(networks: Collection[Network]) -> list[ListedRoute]:
    """The routes of all tables that overlap any of these networks, so also the default routes. Raises `LocalError`."""
    families = sorted({each.version for each in networks})
    try:
        messages = (message for family in families for message in _route_messages(family, networks))
        overlapping = filter(OverlapFilter(networks), messages)
        return list(dict.fromkeys(route for message in overlapping for route in decode_route(message)))
    except OSError as error:
        raise INTERFACE_FAILED.error(f"cannot read the routes of this host: {error.strerror}") from error


def own_routes(family: int) -> list[ListedRoute]:
    """smegmesh's routes in all tables. Raises `LocalError`."""
    try:
        with closing(Netlink(socket.NETLINK_ROUTE)) as kernel:
            kernel.enable_dump_filters()
            messages = kernel.request(RTM_GETROUTE, DUMP, RTMSG.pack(FAMILIES[family], 0, 0, PROTOCOL, 0, 0))
        # Old kernels ignore the filter, and one without IPv6 responds with the routes of the other families.
        own = (each for each in messages if is_own_route(each) and each[HEADER_BYTES] == FAMILIES[family])
        return [route for message in own for route in decode_route(message)]
    except OSError as error:
        raise INTERFACE_FAILED.error(f"cannot read the routes of this host: {error.strerror}") from error


def _route_messages(family: int, networks: Collection[Network]) -> Iterator[memoryview]:
    dumped = _dump(family)
    yield from dumped
    if len(dumped) == MAX_DUMPED_ROUTES:
        for protocol in _NON_DAEMON_PROTOCOLS:
            yield from _dump(family, protocol)
        yield from matching_routes(_sample_packets([each for each in networks if each.version == family]))


def _dump(family: int, protocol: int = _ANY_PROTOCOL) -> list[memoryview]:
    query = RTMSG.pack(FAMILIES[family], 0, 0, protocol, 0, 0)
    return Netlink.dump_head(socket.NETLINK_ROUTE, RTM_GETROUTE, query, MAX_DUMPED_ROUTES)


def _sample_packets(networks: Collection[Network]) -> Iterator[Packet]:
    """Packets to evenly spaced addresses. Their fwmark makes them bypass the meshes' routes."""
    count = min(MAX_LOOKUPS_PER_NETWORK, max(1, MAX_LOOKUPS // len(networks)))
    for network in networks:
        first = 1 if network.num_addresses > 1 else 0  # Skip the network address.
        step = (network.num_addresses + count - 1) // count
        for offset in range(first, network.num_addresses, step):
            yield Packet(network[offset], port=0, mark=DIRECT_MARK)
