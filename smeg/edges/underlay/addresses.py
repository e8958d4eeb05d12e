"""The underlay, the network beneath the meshes: this host's addresses in it, name resolution, and route lookups.

`connect` opens connections. Everything else only asks the kernel, the system's resolver, and for NAT64 the routers on
the link. Addresses of mesh interfaces are never published, because a mesh cannot be reached through itself.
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
from smeg.edges.system.interfaces import (
    MESH_PREFIX,
    Address,
    HostAddress,
    ipv4_addresses,
    ipv6_addresses,
    is_internal,
    is_tun_or_tap,
)
from smeg.edges.system.sockets import family_of, underlay_socket
from smeg.edges.underlay import nat64
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import ANY_DNS_SERVER
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK
from smeg.public_addresses import is_public

__all__ = ["MESH_PREFIX"]

RESOLVE_SECONDS = 5.0
MAX_RESOLVING = 8
"""The most lookups at the same time. If the resolver hangs, each lookup keeps its thread until the resolver gives
up."""

_IPV6_ADDR_PREFERENCES = 72
_IPV6_PREFER_SRC_PUBLIC = 2
"""From linux/in6.h: prefer a permanent source address to a temporary one."""
_OUTSIDE = {socket.AF_INET: "192.0.2.1", socket.AF_INET6: "2001:db8::1"}
"""Documentation addresses (RFC 5737, RFC 3849), which stand for any host on the internet. Nothing is sent to them."""
_ANY_PORT = 9

_resolving = BoundedSemaphore(MAX_RESOLVING)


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
    listed: Sequence[HostAddress[Address]], source: IPv4Address | IPv6Address | None
) -> list[IPv4Address | IPv6Address]:
    """`source` is the source address of packets to the internet."""
    possible = [each for each in listed if each.is_routable and not each.in_mesh]
    useful = [each for each in possible if not is_internal(each.interface)]
    found: list[IPv4Address | IPv6Address] = [each.address for each in useful]
    if source is not None:
        # A source that is not listed at all is fine, because `ipv4_addresses` has only one address per interface.
        unsuitable = {each.address for each in listed} - set(found)
        # Some hosts have IPv6 only through a tunnel. Then its address is the only public one, and is used.
        only_public = is_public(source) and not any(map(is_public, found))
        if source not in unsuitable or (only_public and source in {each.address for each in possible}):
            return [source]
    permanent: list[IPv4Address | IPv6Address] = [each.address for each in useful if not each.temporary]
    return list(dict.fromkeys(permanent or found or [each.address for each in possible]))


class NoAnswerError(LocalError):
    """No DNS server has said whether a name exists."""


def resolve_member(host: str, is_doubted: bool = False) -> tuple[str, ...]:
    """The addresses of a name that a member has published; empty if there are none. `is_doubted`: the member does not
    respond at the addresses that are known.

    The queries of a host that uses an exit take the exit, which may be the member that has moved. So if they get no
    answer, other servers are asked directly. While the exit is gone, an answer can only come from a cache, and does
    not count either if it has no address, or if the name is doubted.
    """
    found: tuple[str, ...] = ()
    is_answered = True
    try:
        found = tuple(endpoint.host for endpoint in resolve(host, _ANY_PORT))
    except LocalError as error:
        is_answered = not isinstance(error, NoAnswerError)
    if found and not is_doubted:
        return found
    ways = _ways_to_exit()
    if not ways or (is_answered and any(ways)):
        return found
    return tuple(dict.fromkeys((*_ask_directly(host, bypass_cache=True), *found)))


def _ask_directly(host: str, bypass_cache: bool) -> tuple[str, ...]:
    """The addresses of a name from servers outside all meshes; empty if there is no answer."""
    try:
        from smeg.edges.dns.direct_lookups import resolve_bypassing_cache, resolve_bypassing_exit
    except ImportError:
        # A daemon that uses an exit has loaded this module already. Any other has no exit to bypass.
        return ()
    return resolve_bypassing_cache(host) if bypass_cache else resolve_bypassing_exit(host)


def _ways_to_exit() -> list[Egress | None]:
    """The way of internet traffic in each family in which it may not leave directly. None if it is blocked."""
    with suppress(OSError):
        ways = [(egress_for(address, EXIT_MARK), egress_for(address, DIRECT_MARK)) for address in ANY_DNS_SERVER]
        return [way for way, direct in ways if way != direct]
    return []


def resolve(host: str, port: int, timeout: float = RESOLVE_SECONDS) -> tuple[Endpoint, ...]:
    """The endpoints for a host name or a literal address (brackets allowed), in the resolver's order.

    The resolver has no time limit, so it runs in a thread of its own, which is abandoned after `timeout` seconds.
    Raises `LocalError`: `bad-endpoint` for a port out of range, `unresolvable` if there is no answer in time.
    """
    if not 0 < port < 0x10000:
        raise LocalError("bad-endpoint", f"{port} is not a UDP port, for {host!r}", "ports go from 1 to 65535")
    with suppress(ValueError):
        return (Endpoint(_literal(host.removeprefix("[").removesuffix("]")), port),)
    if not _resolving.acquire(blocking=False):
        raise _unresolvable(host, f"{MAX_RESOLVING} other names are already being looked up", NoAnswerError)
    answers: SimpleQueue[tuple[str, ...] | LocalError] = SimpleQueue()
    Thread(target=_look_up, args=(host, answers), name=f"resolve {host}", daemon=True).start()
    try:
        answer = answers.get(timeout=timeout)
    except Empty:
        raise _unresolvable(host, f"no answer within {timeout:g} s", NoAnswerError) from None
    if isinstance(answer, LocalError):
        raise answer
    return tuple(Endpoint(address, port) for address in answer)


def reachable(endpoint: Endpoint) -> bool:
    """Whether the kernel has a route to `endpoint`. This does not test whether the endpoint responds."""
    return source_address(endpoint) is not None


def connect(endpoint: Endpoint, seconds: float) -> socket.socket:
    """Open a TCP connection. A host that has only IPv6 reaches IPv4 addresses through a NAT64. Raises `OSError`."""
    try:
        return _connection(endpoint, seconds)
    except OSError as error:
        if error.errno != errno.ENETUNREACH:
            raise
        prefixes = nat64.prefixes(nat64_addresses())
        with suppress(LocalError):
            for literal in resolve(endpoint.host, endpoint.port):
                for host in nat64.synthesise(literal.host, prefixes):
                    return _connection(Endpoint(host, endpoint.port), seconds)
        raise


def _connection(endpoint: Endpoint, seconds: float) -> socket.socket:
    """A TCP connection that does not go through a mesh. Raises `OSError`."""
    failure = OSError(errno.EHOSTUNREACH, os.strerror(errno.EHOSTUNREACH))
    for family, kind, _, _, address in socket.getaddrinfo(endpoint.host, endpoint.port, type=socket.SOCK_STREAM):
        one = underlay_socket(family, kind)
        try:
            one.settimeout(seconds)
            one.connect(address)
        except OSError as error:
            one.close()
            failure = error
        else:
            return one
    raise failure


def nat64_addresses() -> tuple[str, ...]:
    """The addresses of `nat64.DISCOVERY_NAME` from the resolver. If they contain no NAT64 prefix, they are computed
    from the prefixes that routers advertise."""
    with suppress(LocalError):
        found = tuple(endpoint.host for endpoint in resolve(nat64.DISCOVERY_NAME, _ANY_PORT))
        if nat64.prefixes(found):
            return found
    return tuple(
        host for prefix in nat64.advertised_prefixes() for host in nat64.synthesise(nat64.DISCOVERY_ADDRESS, [prefix])
    )


def is_behind_nat(endpoint: Endpoint) -> bool:
    """Whether there must be a NAT on the way to `endpoint`, because the source address is private and `endpoint` is
    public."""
    source = source_address(endpoint)
    return source is not None and not is_public(source) and is_public(endpoint.host)


def leads_into_mesh(host: str) -> bool:
    """Whether packets to a literal address would go through a mesh, even WireGuard's own packets."""
    source = source_address(Endpoint(host, _ANY_PORT))
    return any(each.in_mesh and each.address == source for each in ipv6_addresses())


def may_be_overlay(host: str) -> bool:
    """Whether WireGuard's packets to an address leave by a mesh, or by a tun or tap that has no default route. The
    program behind such an interface may send them through a mesh. False for a name, and true if the kernel cannot be
    asked."""
    try:
        way = egress_for(ip_address(host), DIRECT_MARK)
        if way is None or way.in_mesh or not is_tun_or_tap(way.interface):
            return way is not None and way.in_mesh
        defaults = (egress_for(ip_address(outside), DIRECT_MARK) for outside in _OUTSIDE.values())
        return all(default is None or default.interface != way.interface for default in defaults)
    except ValueError:
        return False
    except OSError:
        return True


def _internet_source(family: socket.AddressFamily) -> IPv4Address | IPv6Address | None:
    return source_address(Endpoint(_OUTSIDE[family], _ANY_PORT))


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


def _literal(text: str) -> str:
    """The canonical form of a literal address. An IPv4-mapped IPv6 address becomes an IPv4 address. Raises
    `ValueError`."""
    address = ip_address(text)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return str(address.ipv4_mapped)
    return str(address)


def _look_up(host: str, answers: SimpleQueue[tuple[str, ...] | LocalError]) -> None:
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_DGRAM)
        answers.put(tuple(dict.fromkeys(_literals(found))) or _unresolvable(host, "no usable address"))
    except socket.gaierror as error:
        # EAI_AGAIN: no server has answered, perhaps because the queries take an exit that is gone.
        is_silent = error.errno == socket.EAI_AGAIN
        failure = _unresolvable(host, error.strerror or "not a host name", NoAnswerError if is_silent else LocalError)
        answers.put((_ask_directly(host, bypass_cache=False) if is_silent else ()) or failure)
    except (OSError, UnicodeError) as error:
        answers.put(_unresolvable(host, getattr(error, "strerror", None) or "not a host name"))
    finally:
        _resolving.release()


def _literals(found: Sequence[tuple[object, ...]]) -> Iterator[str]:
    for *_, address in found:
        if isinstance(address, tuple):
            with suppress(ValueError):
                yield _literal(str(address[0]))


def _unresolvable(host: str, why: str, kind: type[LocalError] = LocalError) -> LocalError:
    return kind("unresolvable", f"cannot resolve {host!r}: {why}", "check the name and the DNS")
