"""Looks names up at DNS servers outside all meshes, for a host whose other queries take an exit."""

from __future__ import annotations

import socket
from collections.abc import Iterable, Iterator
from contextlib import suppress
from ipaddress import ip_address
from itertools import chain, islice
from typing import Any

import dns.exception
import dns.message
import dns.query
from dns.rdtypes.IN.A import A
from dns.rdtypes.IN.AAAA import AAAA

from smeg.edges.dns.nameservers import PORT, Server, announced_servers, libc_resolvers, nameservers
from smeg.edges.netlink.route_lookup import egress_for
from smeg.edges.system.interfaces import read_local_networks
from smeg.edges.system.sockets import family_of, underlay_socket
from smeg.model.routes.exit_choice import ANY_DNS_SERVER
from smeg.model.tunnels.interface import DIRECT_MARK

_TIMEOUT = 2.0
_MAX_SERVERS = 3
"""Servers that are asked, as in the C library."""
_MAX_OUTSIDE_SERVERS = 6


def resolve_bypassing_exit(name: str) -> tuple[str, ...]:
    """The addresses of a name; empty if there is no answer. These queries bypass the exit, so they also work while it
    is gone."""
    return _first_answer(name, [(str(server), PORT) for server in nameservers()[:_MAX_SERVERS]])


def resolve_bypassing_cache(name: str) -> tuple[str, ...]:
    """The same, also if this host asks a cache on itself. The cache's own queries take the exit.

    Any server that the network offers may answer. So this is only for names whose hosts have to prove who they are.
    """
    return _first_answer(name, islice(_outside_servers(), _MAX_OUTSIDE_SERVERS))


def _outside_servers() -> Iterator[Server]:
    """DNS servers on other hosts, each once: those in the files, those that a dnsmasq on this host asks, and the
    routers."""
    caches = [server for server in libc_resolvers() if _is_local(server)][:_MAX_SERVERS]
    seen = set()
    for server in chain(announced_servers(), chain.from_iterable(map(dnsmasq_upstreams, caches)), _routers()):
        if server not in seen and not _is_local(server):
            seen.add(server)
            yield server


def dnsmasq_upstreams(cache: Server) -> Iterator[Server]:
    """The servers that a dnsmasq asks, however it was told of them. It answers the name `servers.bind` with a record
    for each, which begins with `ADDRESS#PORT`. Other caches refuse that name."""
    answer = _ask(dns.message.make_query("servers.bind", "TXT", "CH"), cache)
    for record in _records(answer):
        for text in getattr(record, "strings", ()):
            with suppress(ValueError):
                host, port = text.decode().partition(" ")[0].split("#")
                yield str(ip_address(host)), int(port)


def _routers() -> Iterator[Server]:
    for address in ANY_DNS_SERVER:
        with suppress(OSError):
            if (way := egress_for(address, DIRECT_MARK)) is not None and way.gateway is not None:
                has_zone = way.gateway.version == 6 and way.gateway.is_link_local
                yield f"{way.gateway}%{way.interface}" if has_zone else str(way.gateway), PORT


def _is_local(server: Server) -> bool:
    address = ip_address(server[0])
    return address.is_loopback or address.is_unspecified or read_local_networks().is_own(server[0])


def _first_answer(name: str, servers: Iterable[Server]) -> tuple[str, ...]:
    for server in servers:
        found: list[str] = []
        for kind in ("A", "AAAA"):
            with suppress(dns.exception.DNSException):
                if (answer := _ask(dns.message.make_query(name, kind), server)) is None:
                    break
                found += [record.address for record in _records(answer) if isinstance(record, A | AAAA)]
        if found:
            return tuple(found)
    return ()


def _ask(query: dns.message.Message, server: Server) -> dns.message.Message | None:
    """None if there is no answer."""
    host, port = server
    with (
        suppress(OSError, ValueError, OverflowError, dns.exception.DNSException),
        underlay_socket(family_of(host), socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as one,
    ):
        # A connected socket learns of a closed port at once.
        one.connect(socket.getaddrinfo(host, port, flags=socket.AI_NUMERICHOST)[0][4])
        return dns.query.udp(query, host, _TIMEOUT, port, sock=one)
    return None


def _records(answer: dns.message.Message | None) -> list[Any]:
    return [record for rrset in answer.answer for record in rrset] if answer is not None else []
