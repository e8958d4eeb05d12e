"""Resolves remote hosts by DNS and NAT64, and connects to them over the underlay, so that no mesh depends on itself.

Packets with the fwmark `DIRECT_MARK` bypass an exit node, and those with `EXIT_MARK` take it.
"""

import errno
import os
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from ipaddress import IPv6Address, ip_address
from queue import Empty, SimpleQueue
from threading import BoundedSemaphore, Thread

from smeg.documents.endpoints import Endpoint
from smeg.edges.netlink.route_lookup import Egress, egress_for
from smeg.edges.system.sockets import underlay_socket
from smeg.edges.underlay import nat64
from smeg.errors import LocalError
from smeg.model.host_setup.kernel_routing import SINK_INTERFACE
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK

RESOLVE_SECONDS = 5.0
MAX_RESOLVING = 8
"""Concurrent lookups. If the resolver hangs, each lookup keeps its thread until getaddrinfo returns."""
_ANY_PORT = 9
"""For lookups in which only the addresses matter."""

_Fallback = Callable[[str], tuple[str, ...]]
"""Resolves a name for which no DNS server has responded."""

_lookup_slots = BoundedSemaphore(MAX_RESOLVING)


class UnresolvableError(LocalError):
    def __init__(self, host: str, reason: str) -> None:
        super().__init__("unresolvable", f"cannot resolve {host!r}: {reason}", "check the name and the DNS")
        self.args = (host, reason)  # Another process rebuilds the error from them.
        self.reason = reason


class NoAnswerError(UnresolvableError):
    """A DNS lookup timed out, so it is unknown whether the name exists."""


def resolve(host: str, port: int, timeout: float = RESOLVE_SECONDS) -> tuple[Endpoint, ...]:
    """The endpoints for a host name or a literal address (brackets allowed), in the resolver's order.

    The resolver has no time limit, so it runs in a thread of its own, which is abandoned after `timeout` seconds.
    Raises `LocalError`: `bad-endpoint` for a port out of range, `unresolvable` if there is no answer in time.
    """
    if not 0 < port < 0x10000:
        raise LocalError("bad-endpoint", f"{port} is not a UDP port, for {host!r}", "ports go from 1 to 65535")
    addresses = _resolve(host, timeout, fallback=partial(_resolve_directly, bypass_cache=False))
    return tuple(Endpoint(address, port) for address in addresses)


def resolve_without_bypass(host: str) -> tuple[str, ...]:
    """The addresses of `resolve`, but no query bypasses an exit node after a timeout. Raises `LocalError`."""
    return _resolve(host, RESOLVE_SECONDS, fallback=lambda _: ())


def _resolve(host: str, timeout: float, fallback: _Fallback) -> tuple[str, ...]:
    with suppress(ValueError):
        return (_canonical(host.removeprefix("[").removesuffix("]")),)

    if not _lookup_slots.acquire(blocking=False):
        raise NoAnswerError(host, f"{MAX_RESOLVING} other names are already being looked up")
    results: SimpleQueue[tuple[str, ...] | LocalError] = SimpleQueue()
    Thread(target=_look_up, args=(host, fallback, results), name=f"resolve {host}", daemon=True).start()
    try:
        result = results.get(timeout=timeout)
    except Empty:
        raise NoAnswerError(host, f"no answer within {timeout:g} s") from None
    if isinstance(result, LocalError):
        raise result
    return result


def _canonical(text: str) -> str:
    """The canonical form of a literal address, with IPv4-mapped addresses as IPv4. Raises `ValueError`."""
    address = ip_address(text)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return str(address.ipv4_mapped)
    return str(address)


def _look_up(host: str, fallback: _Fallback, results: SimpleQueue[tuple[str, ...] | LocalError]) -> None:
    """Runs in a thread. Puts the addresses or an error into `results`, and frees the slot that `resolve` has taken."""
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_DGRAM)
        addresses = tuple(dict.fromkeys(_literal_addresses(found)))
        results.put(addresses or UnresolvableError(host, "no usable address"))
    except socket.gaierror as error:
        # No server has responded, perhaps because queries are routed to an exit node that is down.
        is_timeout = error.errno == socket.EAI_AGAIN
        kind = NoAnswerError if is_timeout else UnresolvableError
        direct = fallback(host) if is_timeout else ()
        results.put(direct or kind(host, error.strerror or "not a host name"))
    except (OSError, UnicodeError) as error:
        results.put(UnresolvableError(host, getattr(error, "strerror", None) or "not a host name"))
    finally:
        _lookup_slots.release()


def _literal_addresses(found: Sequence[tuple[object, ...]]) -> Iterator[str]:
    for *_, address in found:
        if isinstance(address, tuple):
            with suppress(ValueError):
                yield _canonical(str(address[0]))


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
    is_exit_in_use = bool(egresses)
    is_exit_blocked = all(map(is_blocked, egresses))
    if is_exit_in_use and (is_exit_blocked or has_timed_out):
        fresh = _resolve_directly(host, bypass_cache=True)
        return tuple(dict.fromkeys((*fresh, *found)))
    return found


def _resolve_directly(host: str, bypass_cache: bool) -> tuple[str, ...]:
    """Resolve a name at DNS servers outside all meshes; empty on failure. The import is lazy: few daemons need it."""
    try:
        from smeg.edges.dns.direct_lookups import resolve_bypassing_cache, resolve_bypassing_exit
    except ImportError:  # An upgrade has replaced the installed files.
        # A daemon that uses an exit node has already loaded this module. Any other has nothing to bypass.
        return ()
    return resolve_bypassing_cache(host) if bypass_cache else resolve_bypassing_exit(host)


def is_kill_switch_blocking() -> bool:
    """Whether internet traffic has to use an exit node, and no IP version has a route to one."""
    egresses = _exit_egresses()
    return bool(egresses) and all(map(is_blocked, egresses))


def is_blocked(egress: Egress | None) -> bool:
    """The kill switch refuses a packet, or routes it to an interface that leads nowhere."""
    return egress is None or egress.interface == SINK_INTERFACE


def _exit_egresses() -> list[Egress | None]:
    """The egress of internet traffic for each IP version that is routed to an exit node, or blocked."""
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
            hosts = [host for literal in literals for host in nat64.synthesise(literal.host, prefixes)]
            if hosts:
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
