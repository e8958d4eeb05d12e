"""Inspects this host's addresses and routes in the underlay, the network that carries the tunnels."""

import socket
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv6Address, ip_address

from smeg.documents.endpoints import Endpoint, is_private
from smeg.edges.netlink.route_lookup import egress_for
from smeg.edges.system.interfaces import (
    HostAddress,
    LocalNetworks,
    all_addresses,
    has_carrier,
    ipv4_addresses,
    ipv6_addresses,
    is_internal,
    is_tun_or_tap,
    read_local_networks,
)
from smeg.edges.system.sockets import family_of, underlay_socket
from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.util.public_addresses import is_public
from smeg.util.replacing import replace

_IPV6_ADDR_PREFERENCES = 72
_IPV6_PREFER_SRC_PUBLIC = 2
"""From linux/in6.h: prefer a permanent source address to a temporary one."""
_ANY_INTERNET_HOST = {socket.AF_INET: "192.0.2.1", socket.AF_INET6: "2001:db8::1"}
"""Documentation addresses (RFC 5737, RFC 3849), which stand for any host on the internet. Nothing is sent to them."""
_ANY_PORT = 9
_Listed = Sequence[HostAddress[IPv4Address] | HostAddress[IPv6Address]]


def local_addresses() -> tuple[str, ...]:
    """Addresses at which other hosts may reach this one, IPv4 first, without loopback, link-local and mesh addresses.

    For each family this is the source address of packets to the internet. If there is none, or if it belongs to a
    tunnel, these are the addresses of all interfaces. Addresses of tunnels and container bridges, and temporary or
    deprecated ones, are used only if there are no others. For the private addresses of tunnels and container bridges,
    those of the other family count too: Tailscale gives an IPv6 address also to a host whose uplink has only IPv4.
    """
    ipv4, ipv6 = ipv4_addresses(), ipv6_addresses()
    found = [
        *_publishable(ipv4, _internet_source(socket.AF_INET)),
        *_publishable(ipv6, _internet_source(socket.AF_INET6)),
    ]
    listed: _Listed = [*ipv4, *ipv6]
    external = {each.address for each in listed if each.address in found and not is_internal(each.interface)}
    internal = {each.address for each in listed} - external
    reachable = [address for address in found if address not in internal or is_public(address)]
    return tuple(map(str, reachable or found))


def publishable_networks() -> LocalNetworks:
    """The local networks, without the own addresses that must no longer be published. Temporary addresses stay,
    because they are deprecated every day while connections still use them."""
    networks = read_local_networks()
    permanent = [each for each in ipv6_addresses() if not each.temporary]
    return replace(networks, own=networks.own.difference(map(str, _superseded(permanent))))


def _superseded(listed: _Listed) -> set[IPv4Address | IPv6Address]:
    """The deprecated addresses that have a successor. A private address cannot succeed a public one."""
    deprecated = [each.address for each in listed if each.deprecated]
    if not deprecated:
        return set()

    preferred = (each for each in listed if not each.deprecated and not each.tentative)
    routable = (each for each in preferred if each.is_routable and not each.in_mesh)
    successors = [str(each.address) for each in routable if not is_internal(each.interface)]
    if not successors:
        return set()

    if all(map(is_private, successors)):
        return {address for address in deprecated if is_private(str(address))}
    return set(deprecated)


def _publishable(listed: _Listed, source: IPv4Address | IPv6Address | None) -> list[IPv4Address | IPv6Address]:
    """`local_addresses` for one family. `source` is the source address of packets to the internet."""
    superseded = _superseded(listed)
    current = (each for each in listed if each.address not in superseded)
    routable = [each for each in current if each.is_routable and not each.in_mesh]
    external = [each for each in routable if not is_internal(each.interface)]
    preferred: list[IPv4Address | IPv6Address] = [each.address for each in external]

    if source is not None:
        # `ipv4_addresses` has only one address per interface, so an unlisted source is fine.
        is_unlisted = all(each.address != source for each in listed)
        is_routable = any(each.address == source for each in routable)
        # Some hosts have IPv6 only through a tunnel. Then its address is the only public one, and is used.
        is_only_public = is_routable and is_public(source) and not any(map(is_public, preferred))
        if source in preferred or is_unlisted or is_only_public:
            return [source]

    permanent: list[IPv4Address | IPv6Address] = [each.address for each in external if not each.temporary]
    last_resort = [each.address for each in routable]
    return list(dict.fromkeys(permanent or preferred or last_resort))


def internet_sources() -> tuple[str, ...]:
    """The source addresses of packets to the internet: one for each family that has a default route, unless its link
    has no carrier. A pulled cable leaves all addresses and routes in place."""
    sources = [source for source in map(_internet_source, _ANY_INTERNET_HOST) if source is not None]
    listed = (each for each in all_addresses() if each.address in sources)
    unplugged = {each.address for each in listed if not has_carrier(each.interface)}
    return tuple(str(source) for source in sources if source not in unplugged)


def has_route(endpoint: Endpoint) -> bool:
    return source_address(endpoint) is not None


def is_behind_nat(endpoint: Endpoint) -> bool:
    """Whether the path to `endpoint` must cross a NAT: the source address is private, and `endpoint` is public."""
    source = source_address(endpoint)
    return source is not None and not is_public(source) and is_public(endpoint.host)


def leads_into_mesh(host: str) -> bool:
    """Whether packets to a literal address would go through a mesh, even WireGuard's own packets."""
    source = source_address(Endpoint(host, _ANY_PORT))
    listed = ipv4_addresses() if isinstance(source, IPv4Address) else ipv6_addresses()
    return source in [each.address for each in listed if each.in_mesh]


def may_be_overlay(host: str) -> bool:
    """Whether WireGuard's packets to an address leave through a mesh, or through a TUN/TAP device without a default
    route, whose process may forward them into a mesh. False for a host name, and True if the route lookup fails."""
    try:
        egress = egress_for(ip_address(host), DIRECT_MARK)  # WireGuard's fwmark.
        if egress is None:
            return False
        if egress.in_mesh:
            return True
        if not is_tun_or_tap(egress.interface):
            return False
        defaults = (egress_for(ip_address(remote), DIRECT_MARK) for remote in _ANY_INTERNET_HOST.values())
        return all(default is None or default.interface != egress.interface for default in defaults)
    except ValueError:
        return False
    except OSError:
        return True


def _internet_source(family: socket.AddressFamily) -> IPv4Address | IPv6Address | None:
    return source_address(Endpoint(_ANY_INTERNET_HOST[family], _ANY_PORT))


def source_address(endpoint: Endpoint, local: str = "") -> IPv4Address | IPv6Address | None:
    """The source address of packets to `endpoint`; None if there is no route, or if they cannot leave from `local`.
    Connecting a UDP socket only looks up the route."""
    try:
        address = ip_address(endpoint.host)
        with underlay_socket(family_of(endpoint.host), socket.SOCK_DGRAM) as probe:
            if address.version == 6:
                probe.setsockopt(socket.IPPROTO_IPV6, _IPV6_ADDR_PREFERENCES, _IPV6_PREFER_SRC_PUBLIC)
            if local:
                probe.bind((local, 0))
            probe.connect((endpoint.host, endpoint.port))
            scoped_source = probe.getsockname()[0]
            source, _, _zone = scoped_source.partition("%")
            return ip_address(source)
    except OSError, ValueError, OverflowError:
        return None
