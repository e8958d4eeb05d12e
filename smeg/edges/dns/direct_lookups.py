"""Resolves names over the underlay, for a host whose DNS queries normally go through an exit node that may be down."""

import socket
from collections.abc import Iterable, Iterator
from contextlib import suppress
from ipaddress import ip_address
from itertools import chain, islice
from typing import Any

import dns.exception
import dns.message
import dns.query

from smeg.dns.dns_messages import addresses_in
from smeg.edges.dns.nameservers import MAXNS, PORT, Server, libc_servers, nameservers, servers_in_all_files
from smeg.edges.netlink.route_lookup import egress_for
from smeg.edges.system.interfaces import read_local_networks
from smeg.edges.system.sockets import family_of, underlay_socket
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.tunnels.interface import DIRECT_MARK

_TIMEOUT_SECONDS = 2.0
_MAX_REMOTE_SERVERS = 6


def resolve_bypassing_exit(name: str) -> tuple[str, ...]:
    """Query the configured DNS servers, bypassing the exit node. Empty on failure."""
    return _first_answer(name, [(str(server), PORT) for server in nameservers()[:MAXNS]])


def resolve_bypassing_cache(name: str) -> tuple[str, ...]:
    """Like `resolve_bypassing_exit`, but also bypass a local caching resolver, whose own queries use the exit node.

    Any server that the network offers may respond, so use this only for hosts that authenticate themselves.
    """
    return _first_answer(name, islice(_remote_servers(), _MAX_REMOTE_SERVERS))


def _remote_servers() -> Iterator[Server]:
    """Distinct DNS servers on other hosts: those in resolv.conf files, a local dnsmasq's upstreams, and gateways."""
    caches = [server for server in libc_servers() if _is_local(server)][:MAXNS]
    seen = set()
    cache_upstreams = (upstream for cache in caches for upstream in dnsmasq_upstreams(cache))
    for server in chain(servers_in_all_files(), cache_upstreams, _default_gateways()):
        if server not in seen and not _is_local(server):
            seen.add(server)
            yield server


def dnsmasq_upstreams(cache: Server) -> Iterator[Server]:
    """Ask a dnsmasq for its upstream servers. It answers the CHAOS TXT query `servers.bind` with one `ADDRESS#PORT …`
    string per server. Other resolvers refuse the query."""
    response = _query(dns.message.make_query("servers.bind", "TXT", "CH"), cache)
    for record in _records(response):
        for text in getattr(record, "strings", ()):
            with suppress(ValueError):
                endpoint, _, _ = text.decode().partition(" ")
                host, port = endpoint.split("#")
                yield str(ip_address(host)), int(port)


def _default_gateways() -> Iterator[Server]:
    """Found by a route lookup for a placeholder address of each IP version, which only a default route covers."""
    for address in EXIT_DNS_IPS:
        with suppress(OSError):
            egress = egress_for(address, DIRECT_MARK)
            if egress is None or egress.gateway is None:
                continue
            has_zone = egress.gateway.version == 6 and egress.gateway.is_link_local
            host = f"{egress.gateway}%{egress.interface}" if has_zone else str(egress.gateway)
            yield host, PORT


def _is_local(server: Server) -> bool:
    host, _ = server
    address = ip_address(host)
    return address.is_loopback or address.is_unspecified or read_local_networks().is_own(host)


def _first_answer(name: str, servers: Iterable[Server]) -> tuple[str, ...]:
    for server in servers:
        found: list[str] = []
        for kind in ("A", "AAAA"):
            with suppress(dns.exception.DNSException):
                response = _query(dns.message.make_query(name, kind), server)
                if response is None:
                    break
                found += addresses_in(response)
        if found:
            return tuple(found)
    return ()


def _query(query: dns.message.Message, server: Server) -> dns.message.Message | None:
    """None after a timeout or an error."""
    host, port = server
    with (
        suppress(OSError, ValueError, OverflowError, dns.exception.DNSException),
        underlay_socket(family_of(host), socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as sock,
    ):
        *_, socket_address = socket.getaddrinfo(host, port, flags=socket.AI_NUMERICHOST)[0]
        # A connected socket learns of a closed port at once.
        sock.connect(socket_address)
        return dns.query.udp(query, host, _TIMEOUT_SECONDS, port, sock=sock)
    return None


def _records(response: dns.message.Message | None) -> list[Any]:
    if response is None:
        return []
    return [record for rrset in response.answer for record in rrset]
