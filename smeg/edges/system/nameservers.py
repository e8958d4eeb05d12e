"""The DNS servers that this host asks, and lookups that go to them outside all meshes."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path

import dns.exception
import dns.message
import dns.query

from smeg.edges.system.sockets import family_of, underlay_socket

_FILES = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))
"""resolv.conf(5). The second one has the servers that systemd-resolved asks. The first then names only itself."""
_PORT = 53
_TIMEOUT = 2.0
_MAX_SERVERS = 3
"""servers that are asked, as in the C library."""


def nameservers() -> list[IPv4Address | IPv6Address]:
    """The DNS servers that this host is set to ask. Servers on other hosts come before those on this one."""
    found = [address for file in _FILES for address in _listed(file)]
    return sorted(dict.fromkeys(found), key=lambda address: address.is_loopback)


def program_resolvers(file: Path = _FILES[0]) -> list[tuple[str, int]]:
    """The addresses and ports that the programs of this host ask now, in order. Link-local addresses have their zone.
    If none is listed, they ask this host itself."""
    return [(host, _PORT) for host in dict.fromkeys(_hosts(file))] or [("127.0.0.1", _PORT)]


def resolve_bypassing_exit(name: str) -> tuple[str, ...]:
    """The addresses of a name; empty if there is no answer. These queries bypass the exit, so they also work while it
    is gone."""
    found: list[str] = []
    for server in nameservers()[:_MAX_SERVERS]:
        for kind in ("AAAA", "A"):
            with (
                suppress(OSError, ValueError, dns.exception.DNSException),
                underlay_socket(family_of(str(server)), socket.SOCK_DGRAM) as one,
            ):
                answer = dns.query.udp(dns.message.make_query(name, kind), str(server), _TIMEOUT, sock=one)
                found += [item.address for rrset in answer.answer for item in rrset if hasattr(item, "address")]
        if found:
            break
    return tuple(found)


def _listed(file: Path) -> Iterator[IPv4Address | IPv6Address]:
    return (ip_address(host.partition("%")[0]) for host in _hosts(file))


def _hosts(file: Path) -> Iterator[str]:
    with suppress(OSError):
        for line in file.read_text(errors="replace").splitlines():
            match line.split():
                case ["nameserver", address, *_]:
                    with suppress(ValueError):
                        yield str(ip_address(address))
