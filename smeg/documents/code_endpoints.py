"""Addresses at which a member answers although it does not publish them: a router forwards ports to it, or a cloud
translates its address.

A person who types a short code names such an address. Codes are served at the TCP port with the number of the member's
WireGuard port. The member's other ports are expected at the same host. If the router uses other port numbers than the
member, all of them are expected to be shifted by the same amount.
"""

from __future__ import annotations

from smeg.documents.endpoints import Endpoint

WIREGUARD_PORT = 51820
"""The WireGuard port of a member whose configuration names no other."""


def gossip_endpoints(found: Endpoint | None, published: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
    """The endpoints at which to dial the gossip port of a member. If its short code was answered at `found`, the
    endpoints at that host come first."""
    if found is None:
        return published
    shift = found.port - WIREGUARD_PORT
    ports = [port for by in (0, shift) for each in published if 0 < (port := each.port + by) < 65536]
    return tuple(dict.fromkeys((*(Endpoint(found.host, port) for port in ports), *published)))


def tunnel_endpoints(found: Endpoint | None, published: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
    """The same for the member's WireGuard port."""
    if found is None or not published:
        return published
    same_host = (Endpoint(found.host, each.port) for each in published)
    return tuple(dict.fromkeys((found, *same_host, *published)))
