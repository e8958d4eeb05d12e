"""Addresses at which a member answers although it does not publish them: a router forwards ports to it, or a cloud
translates its address.

A person who types a short code names such an address. Codes are served at the TCP port with the number of the member's
WireGuard port. The member's other ports are expected at the same host. If the router uses other port numbers than the
member, all of them are expected to be shifted by the same amount.
"""

from __future__ import annotations

from smeg.documents.endpoints import Endpoint
from smeg.ports import DEFAULT_WIREGUARD_PORT

WIREGUARD_PORT = DEFAULT_WIREGUARD_PORT
"""The WireGuard port of a member whose configuration names no other."""


def gossip_endpoints(code_endpoint: Endpoint | None, published: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
    """The endpoints at which to dial the gossip port of a member. If its short code was answered at `code_endpoint`,
    the endpoints at that host come first."""
    if code_endpoint is None:
        return published
    shift = code_endpoint.port - WIREGUARD_PORT
    ports = [each.port for each in published] + [each.port + shift for each in published]
    same_host = (Endpoint(code_endpoint.host, port) for port in ports if 0 < port < 65536)
    return tuple(dict.fromkeys((*same_host, *published)))


def tunnel_endpoints(code_endpoint: Endpoint | None, published: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
    """The same for the member's WireGuard port."""
    if code_endpoint is None or not published:
        return published
    same_host = (Endpoint(code_endpoint.host, each.port) for each in published)
    return tuple(dict.fromkeys((code_endpoint, *same_host, *published)))
