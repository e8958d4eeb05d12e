"""Selects the endpoints at which a member may be dialled back: those at its source address, or in the same IPv6 /64.

A member's record may name any address, so it could otherwise direct other nodes' packets at a third party. The source
address of its connection is *proven* by the completed handshake. The whole /64 counts because IPv6 hosts often connect
from a temporary address and publish a stable one.

A host behind 1:1 NAT or port forwarding does not know its public address. It is dialled at its source address, with the
ports that it publishes.
"""

from collections.abc import Callable, Iterable
from ipaddress import IPv4Address, IPv6Address, IPv6Network

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.interfaces import LocalNetworks, read_local_networks
from smeg.edges.system.sockets import parse_address
from smeg.edges.underlay.addresses import has_route, leads_into_mesh
from smeg.util.public_addresses import is_public


class UnderlayView(Struct, frozen=True):
    """What this host knows about the *underlay*: the ordinary network, over which the tunnels run."""

    links: LocalNetworks
    is_routed: Callable[[Endpoint], bool]
    in_mesh: Callable[[str], bool]
    """Whether the route to an address leads through a mesh."""


def read_underlay_view() -> UnderlayView:
    return UnderlayView(read_local_networks(), has_route, leads_into_mesh)


class ProvenEndpoints(Struct, frozen=True):
    endpoints: tuple[Endpoint, ...]
    conclusive: bool
    """Whether a failure at `endpoints` proves the member unreachable. If not, an unproven address may still work."""
    outside: bool
    """Whether the member is outside this host's on-link networks."""
    unpublished: str = ""
    """The address of `endpoints`, if the member does not publish it."""


def proven_endpoints(address: str, published: Iterable[Endpoint], network: UnderlayView) -> ProvenEndpoints:
    """Select from `published` for a member that connects from `address`."""
    candidates = tuple(published)
    source = parse_address(address)
    if source is None or not _is_other_host(source, network):
        return ProvenEndpoints((), conclusive=False, outside=False)

    endpoints = tuple(endpoint for endpoint in candidates if _is_proven_by(endpoint.host, source, network))
    unproven = [endpoint for endpoint in candidates if endpoint not in endpoints]
    if not endpoints:
        # The member is behind a NAT, so it counts as outside even if its router is on-link.
        at_source = tuple(dict.fromkeys(Endpoint(str(source), endpoint.port) for endpoint in candidates))
        conclusive = not any(_may_lead_to_member(endpoint, network) for endpoint in unproven)
        return ProvenEndpoints(at_source, conclusive, outside=True, unpublished=str(source))

    # A host rarely connects over both IP versions. Assume that its firewall treats both alike.
    same_family = (endpoint for endpoint in unproven if not _is_other_family(endpoint.host, source))
    conclusive = not any(_may_lead_to_member(endpoint, network) for endpoint in same_family)
    return ProvenEndpoints(endpoints, conclusive, outside=not network.links.is_on_link(str(source)))


def _is_proven_by(host: str, source: IPv4Address | IPv6Address, network: UnderlayView) -> bool:
    if host == str(source):
        return True
    if source.version == 4:
        return False
    address = parse_address(host)
    subnet = IPv6Network((int(source), 64), strict=False)
    return address is not None and _is_other_host(address, network) and address in subnet


def _is_other_family(host: str, source: IPv4Address | IPv6Address) -> bool:
    address = parse_address(host)
    return address is not None and address.version != source.version


def _may_lead_to_member(endpoint: Endpoint, network: UnderlayView) -> bool:
    """Whether a member that connects from another address might be reachable here: the endpoint is an unresolved name,
    or a routable public address. A private address would be behind the NAT."""
    try:
        return is_public(endpoint.host) and network.is_routed(endpoint)
    except ValueError:  # The host is a name.
        return True


def _is_other_host(address: IPv4Address | IPv6Address, network: UnderlayView) -> bool:
    """Whether the address belongs to another host, and is not in a mesh."""
    is_special = address.is_loopback or address.is_link_local or address.is_unspecified or address.is_multicast
    return not is_special and not network.links.is_own(str(address)) and not network.in_mesh(str(address))
