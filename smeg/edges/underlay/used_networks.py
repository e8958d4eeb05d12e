"""Lists the IPv4 networks that this host uses, so that a new mesh's address range does not shadow them.

Routes do not show all of them. Other parts of a company's 10.0.0.0/8 are often reached by the default route, and the
user who creates the mesh may be logged in from there.
"""

import sys
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Network

from smeg.edges.dns.nameservers import nameservers
from smeg.edges.netlink.host_routes import routed_ipv4
from smeg.edges.system.sysctls import read_kernel_file

_TCP_SOCKETS = ("/proc/net/tcp", "/proc/net/tcp6")
_TCP_ESTABLISHED = "01"
_IPV4_PREFIXES = (bytes(10) + b"\xff\xff", b"")
"""The bytes before an IPv4 address in an IPv6 socket, and in an IPv4 socket."""


def used_ipv4() -> set[IPv4Network]:
    """The networks to which this host has routes, its DNS servers, and the other ends of its TCP connections."""
    servers = (server for server in nameservers() if isinstance(server, IPv4Address))
    connected = (address for file in _TCP_SOCKETS for address in _remote_addresses(read_kernel_file(file)))
    return {*routed_ipv4(), *map(IPv4Network, (*servers, *connected))}


def _remote_addresses(table: str) -> Iterator[IPv4Address]:
    """The remote IPv4 addresses of established connections. /proc/net/tcp has 32-bit words in host byte order."""
    for line in table.splitlines()[1:]:
        _, _, remote, state, *_ = line.split()
        words = (remote[start : start + 8] for start in range(0, remote.index(":"), 8))
        packed = b"".join(int(word, 16).to_bytes(4, sys.byteorder) for word in words)
        if state == _TCP_ESTABLISHED and packed[:-4] in _IPV4_PREFIXES:
            yield IPv4Address(packed[-4:])
