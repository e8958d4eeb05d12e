"""Finds addresses in the underlay (the network outside the meshes), because a mesh cannot be reached through itself.

Local addresses come from interfaces and routes. Remote ones come from DNS and NAT64, and `connect` tries them in turn.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from queue import Empty, SimpleQueue
from threading import BoundedSemaphore, Thread

from smeg.documents.endpoints import Endpoint
from smeg.edges.netlink.route_lookup import Egress, egress_for
from smeg.edges.system.interfaces import HostAddress, ipv4_addresses, ipv6_addresses, is_internal, is_tun_or_tap
from smeg.edges.system.sockets import family_of, underlay_socket
from smeg.edges.underlay import nat64
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK
from smeg.public_addresses import is_public

RESOLVE_SECONDS = 5.0
MAX_RESOLVING = 8
"""Concurrent lookups. If the resolver hangs, each lookup keeps its thread until getaddrinfo returns."""

_IPV6_ADDR_PREFERENCES = 72
_IPV6_PREFER_SRC_PUBLIC = 2
"""From linux/in6.h: prefer a permanent source address to a temporary one."""
_ANY_INTERNET_HOST = {socket.AF_INET: "192.0.2.1", socket.AF_INET6: "2001:db8::1"}
"""Documentation addresses (RFC 5737, RFC 3849), which stand for any host on the internet. Nothing is sent to them."""
_ANY_PORT = 9

_lookup_slots = BoundedSemaphore(MAX_RESOLVING)


def local_addresses() -> tuple[str, ...]:
    """Addresses at which other hosts may reach this one, IPv4 first. Loopback, link-local and mesh addresses are left
    out.

    For each family this is the source address of packets to the internet. If there is none, or if it belongs to a
    tunnel, these are the addresses of all interfaces. Addresses of tunnels and container bridges, and temporary ones,
    are used only if there are no others.
    """
    ipv4 = _publishable(ipv4_addresses(), _internet_source(socket.AF_INET))
    ipv6 = _publishable(ipv6_addresses(), _internet_source(socket.AF_INET6))
    return tuple(map(str, (*ipv4, *ipv6)))


def _publishable(
    listed: Sequence[HostAddress[IPv4Address] | HostAddress[IPv6Address]], source: IPv4Address | IPv6Address | None
) -> list[IPv4Address | IPv6Address]:
    """`local_addresses` for one family. `source` is the source address of packets to the internet."""
    routable = [each for each in listed if each.is_routable and not each.in_mesh]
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
    return list(dict.fromkeys(permanent or preferred or [each.address for each in routable]))


def has_route(endpoint: Endpoint) -> bool:
    """Whether the kernel has a route to `endpoint`. This does not test whether the endpoint responds."""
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
        egress = egress_for(ip_address(host), DIRECT_MARK)
        if egress is None:
            return False
        if egress.in_mesh or not is_tun_or_tap(egress.interface):
            return egress.in_mesh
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
            return ip_address(probe.getsockname()[0].partition("%")[0])
    except (OSError, ValueError, OverflowError):
        return None


class NoAnswerError(LocalError):
    """A DNS lookup timed out, so it is unknown whether the name exists."""


def resolve(host: str, port: int, timeout: float = RESOLVE_SECONDS) -> tuple[Endpoint, ...]:
    """The endpoints for a host name or a literal address (brackets allowed), in the resolver's order.

    The resolver has no time limit, so it runs in a thread of its own, which is abandoned after `timeout` seconds.
    Raises `LocalError`: `bad-endpoint` for a port out of range, `unresolvable` if there is no answer in time.
    """
    if not 0 < port < 0x10000:
        raise LocalError("bad-endpoint", f"{port} is not a UDP port, for {host!r}", "ports go from 1 to 65535")
    with suppress(ValueError):
        return (Endpoint(_canonical(host.removeprefix("[").removesuffix("]")), port),)
    if not _lookup_slots.acquire(blocking=False):
        raise _unresolvable_error(host, f"{MAX_RESOLVING} other names are already being looked up", NoAnswerError)
    results: SimpleQueue[tuple[str, ...] | LocalError] = SimpleQueue()
    Thread(target=_look_up, args=(host, results), name=f"resolve {host}", daemon=True).start()
    try:
        result = results.get(timeout=timeout)
    except Empty:
        raise _unresolvable_error(host, f"no answer within {timeout:g} s", NoAnswerError) from None
    if isinstance(result, LocalError):
        raise result
    return tuple(Endpoint(address, port) for address in result)


def _canonical(text: str) -> str:
    """The canonical form of a literal address, with IPv4-mapped addresses as IPv4. Raises `ValueError`."""
    address = ip_address(text)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return str(address.ipv4_mapped)
    return str(address)


def _look_up(host: str, results: SimpleQueue[tuple[str, ...] | LocalError]) -> None:
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_DGRAM)
        results.put(tuple(dict.fromkeys(_literal_addresses(found))) or _unresolvable_error(host, "no usable address"))
    except socket.gaierror as error:
        # No server has responded, perhaps because queries are routed to an exit node that is down.
        is_timeout = error.errno == socket.EAI_AGAIN
        kind = NoAnswerError if is_timeout else LocalError
        failure = _unresolvable_error(host, error.strerror or "not a host name", kind)
        direct = _resolve_directly(host, bypass_cache=False) if is_timeout else ()
        results.put(direct or failure)
    except (OSError, UnicodeError) as error:
        results.put(_unresolvable_error(host, getattr(error, "strerror", None) or "not a host name"))
    finally:
        _lookup_slots.release()


def _literal_addresses(found: Sequence[tuple[object, ...]]) -> Iterator[str]:
    for *_, address in found:
        if isinstance(address, tuple):
            with suppress(ValueError):
                yield _canonical(str(address[0]))


def _unresolvable_error(host: str, reason: str, kind: type[LocalError] = LocalError) -> LocalError:
    return kind("unresolvable", f"cannot resolve {host!r}: {reason}", "check the name and the DNS")


def resolve_member(host: str, is_unresponsive: bool = False) -> tuple[str, ...]:
    """Resolve a member's published host name; empty on failure. `is_unresponsive`: its known addresses do not work.

    A host that uses an exit node sends its DNS queries through it, and the exit node may be the very member that has
    moved. So after a timeout, other servers are queried directly. The same is done while the exit route is blocked, if
    the result is empty or the member is unresponsive, because the result can only have come from a cache.
    """
    found: tuple[str, ...] = ()
    has_timed_out = False
    try:
        found = tuple(endpoint.host for endpoint in resolve(host, _ANY_PORT))
    except LocalError as error:
        has_timed_out = isinstance(error, NoAnswerError)
    if found and not is_unresponsive:
        return found
    egresses = _exit_egresses()
    is_exit_in_use, is_exit_blocked = bool(egresses), all(egress is None for egress in egresses)
    if is_exit_in_use and (is_exit_blocked or has_timed_out):
        return tuple(dict.fromkeys((*_resolve_directly(host, bypass_cache=True), *found)))
    return found


def _resolve_directly(host: str, bypass_cache: bool) -> tuple[str, ...]:
    """Resolve a name at DNS servers outside all meshes; empty on failure."""
    try:
        from smeg.edges.dns.direct_lookups import resolve_bypassing_cache, resolve_bypassing_exit
    except ImportError:
        # A daemon that uses an exit node has already loaded this module. Any other has nothing to bypass.
        return ()
    return resolve_bypassing_cache(host) if bypass_cache else resolve_bypassing_exit(host)


def _exit_egresses() -> list[Egress | None]:
    """The egress of internet traffic for each IP version that is routed to an exit node; None if it is blocked."""
    with suppress(OSError):
        egresses = [(egress_for(address, EXIT_MARK), egress_for(address, DIRECT_MARK)) for address in EXIT_DNS_IPS]
        return [egress for egress, direct in egresses if egress != direct]
    return []


def nat64_addresses() -> tuple[str, ...]:
    """The addresses of `nat64.DISCOVERY_NAME` from the resolver. If they contain no NAT64 prefix, they are computed
    from the prefixes that routers advertise."""
    with suppress(LocalError):
        found = tuple(endpoint.host for endpoint in resolve(nat64.DISCOVERY_NAME, _ANY_PORT))
        if nat64.prefixes(found):
            return found
    advertised = nat64.advertised_prefixes()
    return tuple(host for prefix in advertised for host in nat64.synthesise(nat64.DISCOVERY_ADDRESS, [prefix]))


def connect(endpoint: Endpoint, seconds: float) -> socket.socket:
    """Open a TCP connection. A host that has only IPv6 reaches IPv4 addresses through a NAT64. Raises `OSError`."""
    try:
        return _connect_bypassing_mesh([endpoint.host], endpoint.port, seconds)
    except OSError as error:
        if error.errno != errno.ENETUNREACH:
            raise
        prefixes = nat64.prefixes(nat64_addresses())
        with suppress(LocalError):
            literals = resolve(endpoint.host, endpoint.port)
            if hosts := [host for literal in literals for host in nat64.synthesise(literal.host, prefixes)]:
                return _connect_bypassing_mesh(hosts, endpoint.port, seconds)
        raise


def _connect_bypassing_mesh(hosts: Sequence[str], port: int, seconds: float) -> socket.socket:
    """A TCP connection to the first address that accepts it, not through a mesh. Raises `OSError`."""
    failure = OSError(errno.EHOSTUNREACH, os.strerror(errno.EHOSTUNREACH))
    found = [each for host in hosts for each in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)]
    for family, kind, _, _, address in found:
        sock = underlay_socket(family, kind)
        try:
            sock.settimeout(seconds)
            sock.connect(address)
        except OSError as error:
            sock.close()
            failure = error
        else:
            return sock
    raise failure
