"""Reads the kernel's routing table: the default routes, and whether this host reaches the networks that it offers.

A route through a mesh does not count: it leads to another member that offers the same network.
"""

from __future__ import annotations

import fcntl
import socket
import struct
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from enum import IntEnum
from ipaddress import IPv4Address, IPv4Network, IPv6Network
from pathlib import Path

from msgspec import Struct

from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.edges.system.sysctls import read_kernel_file
from smeg.model.ipv4 import EVERYTHING, mapped, plain
from smeg.model.kernel_routing import DEAD_END
from smeg.model.shares import WIDEST
from smeg.prefixes import prefix

PROTOCOL = 0x53
"""The protocol number that marks smegmesh's own routes and routing rules (`proto` in `ip route` and `ip rule`)."""

_IPV6_ROUTES = Path("/proc/net/ipv6_route")
_IPV4_ROUTES = Path("/proc/net/route")
_RTF_REJECT = 0x200
_OWN_ADDRESS = 0x80100000
"""RTF_LOCAL and RTF_ANYCAST of linux/ipv6_route.h, which mark a route to an address of this host."""
_SIOCGIFFLAGS = 0x8913
_IFF_RUNNING = 0x40
"""The flag of an interface that has a link: netdevice(7)."""
_NOT_FOR_OTHERS = (IPv6Network("fe80::/10"), IPv6Network("ff00::/8"))
_DEFAULT = IPv6Network("::/0")
_DEFAULTS = (_DEFAULT, EVERYTHING)


class Reach(IntEnum):
    """How much of a network this host has routes to."""

    NONE = 0
    BY_DEFAULT = 1
    """Only the default route leads there, or this host merely has an address there. For `::/0` of an exit: this host
    has routes, but no default route."""
    PARTLY = 2
    WHOLE = 3


class HostRoute(Struct, frozen=True):
    prefix: IPv6Network
    """IPv4 prefixes are mapped."""
    interface: str
    metric: int
    gateway: str = ""
    """The address of the router, for IPv4 only. Empty if there is none."""
    is_own: bool = False
    """Whether it leads to an address of this host."""


def reaches(networks: Iterable[IPv6Network]) -> dict[IPv6Network, tuple[Reach, Reach]]:
    """How much of each network is reached: now, and if all interfaces had a link. Networks without an entry are not
    reached at all. IPv4 networks are mapped prefixes."""
    found = frozenset(networks)
    routes = [*ipv6_routes(read_kernel_file(_IPV6_ROUTES))]
    if any(network.subnet_of(EVERYTHING) for network in found):
        routes += ipv4_routes(read_kernel_file(_IPV4_ROUTES))
    return reached(routes, found, {name: _has_link(name) for name in {route.interface for route in routes}})


def default_routes(family: int) -> list[HostRoute]:
    """The default routes for IPv4 (4) or IPv6 (6) that do not lead through a mesh, the lowest metric first."""
    routes = ipv4_routes(read_kernel_file(_IPV4_ROUTES)) if family == 4 else ipv6_routes(read_kernel_file(_IPV6_ROUTES))
    default = EVERYTHING if family == 4 else _DEFAULT
    found = [route for route in routes if route.prefix == default and route.interface != "lo"]
    outside = [route for route in found if not route.interface.startswith(MESH_PREFIX)]
    return sorted(outside, key=lambda route: route.metric)


def routed_ipv4() -> list[IPv4Network]:
    """The IPv4 networks to which this host has routes, without the meshes, the default route, and the halves of it
    that VPNs add."""
    routes = (
        route for route in ipv4_routes(read_kernel_file(_IPV4_ROUTES)) if not route.interface.startswith(MESH_PREFIX)
    )
    networks = (plain(route.prefix) for route in routes)
    return [network for network in networks if isinstance(network, IPv4Network) and network.prefixlen >= WIDEST]


def ipv6_routes(table: str) -> Iterator[HostRoute]:
    """`table` is the content of /proc/net/ipv6_route."""
    for line in table.splitlines():
        address, length, *_, metric, _, _, flags, interface = line.split()
        if not int(flags, 16) & _RTF_REJECT and interface != DEAD_END:
            is_own = bool(int(flags, 16) & _OWN_ADDRESS)
            yield HostRoute(prefix(int(address, 16), int(length, 16)), interface, int(metric, 16), is_own=is_own)


def ipv4_routes(table: str) -> Iterator[HostRoute]:
    """`table` is the content of /proc/net/route. Its numbers are in the order of the host's bytes."""
    for line in table.splitlines()[1:]:
        interface, address, gateway, flags, _, _, metric, mask, *_ = line.split()
        if not int(flags, 16) & _RTF_REJECT:
            network = IPv4Network((_ipv4_address(address), int(mask, 16).bit_count()))
            router = str(_ipv4_address(gateway)) if int(gateway, 16) else ""
            yield HostRoute(mapped(network), interface, int(metric), router)


def _ipv4_address(text: str) -> IPv4Address:
    return IPv4Address(int(text, 16).to_bytes(4, sys.byteorder))


def reached(
    routes: Iterable[HostRoute], networks: frozenset[IPv6Network], links: Mapping[str, bool]
) -> dict[IPv6Network, tuple[Reach, Reach]]:
    """The result of `reaches` for these routes. `links` says which interfaces have a link."""
    found: dict[IPv6Network, tuple[Reach, Reach]] = {}
    for route in routes:
        if route.interface.startswith(MESH_PREFIX) or any(map(route.prefix.subnet_of, _NOT_FOR_OTHERS)):
            continue
        for network in networks:
            reach = _reach(network, route)
            now, if_linked = found.get(network, (Reach.NONE, Reach.NONE))
            if links.get(route.interface, True):
                now = max(now, reach)
            found[network] = now, max(if_linked, reach)
    return found


def _reach(network: IPv6Network, route: HostRoute) -> Reach:
    if not network.overlaps(route.prefix) or (route.prefix == _DEFAULT and network.subnet_of(EVERYTHING)):
        return Reach.NONE
    if route.is_own or (route.prefix in _DEFAULTS) != (network in _DEFAULTS):
        return Reach.BY_DEFAULT
    return Reach.WHOLE if network.subnet_of(route.prefix) else Reach.PARTLY


def _has_link(interface: str) -> bool:
    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        answer = fcntl.ioctl(probe, _SIOCGIFFLAGS, struct.pack("256s", interface.encode()))
        return bool(struct.unpack_from("=H", answer, 16)[0] & _IFF_RUNNING)
    return True
