"""Infers a member's endpoints behind port forwarding or 1:1 NAT from the address in a short code.

A user who joins with a short code types an address at which the member is reachable, although the member may not
publish it. Codes are served on the TCP port with the number of the member's WireGuard port. The member's other ports
are assumed to be at the same host, and shifted by the router as far as the code's port is from the default port
(51820). That guess is right only if the member uses the default WireGuard port.
"""

from smeg.documents.endpoints import Endpoint
from smeg.wire.ports import DEFAULT_WIREGUARD_PORT


def gossip_endpoints(code_endpoint: Endpoint | None, published: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
    """The endpoints at which to dial the gossip port of a member. If its short code was answered at `code_endpoint`,
    the endpoints at that host come first."""
    if code_endpoint is None:
        return published
    port_offset = code_endpoint.port - DEFAULT_WIREGUARD_PORT
    ports = [each.port for each in published] + [each.port + port_offset for each in published]
    same_host = (Endpoint(code_endpoint.host, port) for port in ports if 0 < port < 65536)
    return tuple(dict.fromkeys((*same_host, *published)))


def tunnel_endpoints(code_endpoint: Endpoint | None, published: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
    """Like `gossip_endpoints`, for the member's WireGuard port."""
    if code_endpoint is None or not published:
        return published
    same_host = (Endpoint(code_endpoint.host, each.port) for each in published)
    return tuple(dict.fromkeys((code_endpoint, *same_host, *published)))
