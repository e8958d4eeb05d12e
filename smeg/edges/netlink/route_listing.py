"""Lists the kernel's routes to some networks, at a cost that stays low on a router with a million routes.

The kernel cannot list routes by prefix. So a small routing table is read completely. Of a large table, only the routes
that no routing daemon has added are read, and the kernel is asked about addresses all over each network. A narrow route
of a routing daemon that lies between two of these addresses is then missed.
"""

from __future__ import annotations

import socket
from collections.abc import Collection, Iterator
from itertools import chain

from smeg.edges.netlink.requests import Netlink
from smeg.edges.netlink.route_decoding import FAMILIES, ROUTE, RTM_GETROUTE, OverlapFilter, decode_route
from smeg.edges.netlink.route_lookup import matching_routes
from smeg.model.host_setup.kernel_routing import PROTOCOL, ListedRoute, Network, Packet
from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.problems.interfaces import DEVICE_FAILED

MAX_LISTED = 4096
"""The most routes that are read in one list."""
MAX_LOOKUPS = 2048
MAX_LOOKUPS_OF_NETWORK = 256
_LOCAL_PROTOCOLS = (2, 3, 4, 9, 16, PROTOCOL)
"""kernel, boot, static, ra and dhcp in `ip route`, and smegmesh."""


def routes_to(networks: Collection[Network]) -> list[ListedRoute]:
    """The routes of all tables that overlap any of these networks, so also the default routes. Raises `LocalError`."""
    families = sorted({each.version for each in networks})
    try:
        messages = chain.from_iterable(_messages(family, networks) for family in families)
        return list(dict.fromkeys(chain.from_iterable(map(decode_route, filter(OverlapFilter(networks), messages)))))
    except OSError as error:
        raise DEVICE_FAILED.error(f"cannot read the routes of this host: {error.strerror}") from error


def _messages(family: int, networks: Collection[Network]) -> Iterator[memoryview]:
    yield from (listed := _listed(family))
    if len(listed) == MAX_LISTED:
        for protocol in _LOCAL_PROTOCOLS:
            yield from _listed(family, protocol)
        yield from matching_routes(_samples([each for each in networks if each.version == family]))


def _listed(family: int, protocol: int = 0) -> list[memoryview]:
    query = ROUTE.pack(FAMILIES[family], 0, 0, protocol, 0, 0)
    return Netlink.dump_head(socket.NETLINK_ROUTE, RTM_GETROUTE, query, MAX_LISTED)


def _samples(networks: Collection[Network]) -> Iterator[Packet]:
    """With their mark, these packets take the host's own routes."""
    count = min(MAX_LOOKUPS_OF_NETWORK, max(1, MAX_LOOKUPS // len(networks)))
    for network in networks:
        size = network.num_addresses
        for offset in range(min(1, size - 1), size, -(-size // count)):
            yield Packet(network[offset], 0, DIRECT_MARK)
