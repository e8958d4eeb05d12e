"""Finds the endpoints at which a member may be dialled back. These are only at the address from which it has connected
itself or, with IPv6, in the same /64.

A record may name any address. So a member could otherwise have others send packets to a stranger. The address of a
connection is proven, because a handshake has passed over it in both directions. With IPv6 a host often connects from a
temporary address, and publishes a permanent one on the same link.

A cloud may translate the address of a server, and a router at home may forward ports to a host. Such a host does not
know the address from which it connects, so it is dialled at that address and the ports that it publishes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from ipaddress import IPv4Address, IPv6Address, IPv6Network

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.interfaces import LocalNetworks, read_local_networks
from smeg.edges.system.sockets import parse_address
from smeg.edges.underlay.addresses import leads_into_mesh, reachable
from smeg.public_addresses import is_public


class LocalNetwork(Struct, frozen=True):
    links: LocalNetworks
    is_routed: Callable[[Endpoint], bool]
    """Whether the kernel has a route to an endpoint."""
    in_mesh: Callable[[str], bool]
    """Whether the route to an address leads through a mesh."""


def read_local_network() -> LocalNetwork:
    return LocalNetwork(read_local_networks(), reachable, leads_into_mesh)


class ProvenEndpoints(Struct, frozen=True):
    endpoints: tuple[Endpoint, ...]
    conclusive: bool
    """Whether the member cannot be dialled at all if nothing answers at `endpoints`. Otherwise it may still be at an
    address that it has not proven."""
    outside: bool
    """Whether the member is beyond the networks of this host."""
    unpublished: str = ""
    """The address of `endpoints`, if the member does not publish it."""


def proven_endpoints(address: str, published: Iterable[Endpoint], network: LocalNetwork) -> ProvenEndpoints:
    """The endpoints in `published` that are at `address`, from which the member's connection comes. Names that are not
    resolved yet may lead anywhere."""
    candidates, source = tuple(published), parse_address(address)
    if source is None or not _is_other_host(source, network):
        return ProvenEndpoints((), False, False)
    endpoints = tuple(endpoint for endpoint in candidates if _is_at(endpoint.host, source, network))
    others = [endpoint for endpoint in candidates if endpoint not in endpoints]
    if endpoints:
        # A host seldom connects by both IPv4 and IPv6. But a firewall that closes one of them closes the other, too.
        others = [endpoint for endpoint in others if not _is_other_family(endpoint.host, source)]
    unproven = any(_may_lead_to_member(endpoint, network) for endpoint in others)
    if not endpoints:
        # Behind a NAT, the member is in another network, even if its router is a neighbour of this host.
        translated = dict.fromkeys(Endpoint(str(source), endpoint.port) for endpoint in candidates)
        return ProvenEndpoints(tuple(translated), not unproven, True, str(source))
    return ProvenEndpoints(endpoints, not unproven, not network.links.is_on_link(str(source)))


def _is_at(host: str, source: IPv4Address | IPv6Address, network: LocalNetwork) -> bool:
    if host == str(source) or source.version == 4:
        return host == str(source)
    address = parse_address(host)
    return (
        address is not None
        and _is_other_host(address, network)
        and address in IPv6Network((int(source) >> 64 << 64, 64))
    )


def _is_other_family(host: str, source: IPv4Address | IPv6Address) -> bool:
    address = parse_address(host)
    return address is not None and address.version != source.version


def _may_lead_to_member(endpoint: Endpoint, network: LocalNetwork) -> bool:
    """Whether a member that connects from elsewhere may be found at this endpoint. It cannot be at a private address,
    because there would be a NAT between."""
    try:
        return is_public(endpoint.host) and network.is_routed(endpoint)
    except ValueError:
        return True


def _is_other_host(address: IPv4Address | IPv6Address, network: LocalNetwork) -> bool:
    """Whether the address belongs to another host, and is not in a mesh."""
    useless = address.is_loopback or address.is_link_local or address.is_unspecified or address.is_multicast
    return not useless and not network.links.is_own(str(address)) and not network.in_mesh(str(address))
