"""Finds the upstream DNS servers of this host's resolver, for queries that the resolver has routed to the daemon.

Such a query must go where the resolver would have sent it without smegmesh. If that is unknown, no server is guessed.
The query must not go back to the resolver, which would loop.
"""

from collections.abc import Callable, Collection, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from ipaddress import ip_address
from math import inf

from msgspec import Struct

from actors.dns.edges import resolved
from actors.dns.edges.resolved_scopes import UnknownScopesError, read_scopes
from actors.dns.scopes import Scope
from smeg.edges.dns.nameservers import (
    Server,
    has_libc_server,
    libc_servers,
    network_manager_servers,
    servers_in_all_files,
)
from smeg.edges.system.interfaces import ipv4_addresses, ipv6_addresses
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

VALID_FOR = 1.0
"""The cache time in seconds. It is short, because resolved does not announce changes, such as a VPN starting."""
POLL_EVERY = 0.01  # Seconds.


class Upstream(Struct, frozen=True):
    scopes: tuple[Scope, ...] = ()
    """As in systemd-resolved, a scope is a set of DNS servers with the domains that are routed to them."""
    for_endpoints: tuple[Scope, ...] = ()
    """The scopes for members' host names, which the mesh depends on. Only these may guess servers, or skip TLS."""
    error: str | None = None
    """Why systemd-resolved could not be asked."""


def is_on_this_host(server: Server) -> bool:
    host, _ = server
    address = ip_address(host.partition("%")[0])
    if address.is_loopback or address.is_unspecified:
        return True
    own_addresses = ipv4_addresses() if address.version == 4 else ipv6_addresses()
    return any(each.address == address for each in own_addresses)


def is_upstream_known() -> bool:
    """Whether the upstream servers can be found without the setting `dnsUpstream`, at least while online."""
    return resolved.is_running() or not has_libc_server() or _listed_servers() is not None


def read_upstream(own: Collection[Server]) -> Upstream:
    """`own` are this daemon's DNS endpoints, which are excluded. May block for seconds."""
    if not resolved.is_running():
        listed = _default_scope(_listed_servers() or ())
        if listed.servers:
            return Upstream(scopes=(listed,), for_endpoints=(listed,))
        guessed = _default_scope(_remote_only(servers_in_all_files()))
        return Upstream(scopes=(listed,), for_endpoints=(guessed,))

    try:
        scopes = tuple(read_scopes(own))
    except UnknownScopesError as error:
        return Upstream(error=str(error))
    return Upstream(scopes, for_endpoints=tuple(replace(scope, demands_tls=False) for scope in scopes))


def _listed_servers() -> list[Server] | None:
    """The upstream servers in resolv.conf files. None if a local resolver with unknown upstreams comes first."""
    configured = libc_servers()
    servers = network_manager_servers() if is_on_this_host(configured[0]) else configured
    return None if servers is None else _remote_only(servers)


def _remote_only(servers: Iterable[Server]) -> list[Server]:
    return [server for server in servers if not is_on_this_host(server)]


def _default_scope(servers: Iterable[Server]) -> Scope:
    return Scope(dict.fromkeys(servers))


class UpstreamReader:
    """Runs `read_upstream` on demand in a worker thread, and caches it. `configured` servers override the result."""

    def __init__(self, configured: Collection[Server], own: Callable[[], Collection[Server]]) -> None:
        self._configured = configured
        self._own_servers = own
        self._latest = Upstream()
        self._valid_until = -inf
        self._executor = ThreadPoolExecutor(1, "upstream DNS servers")
        self._running: Future[Upstream] | None = None
        self._waiting: list[Callable[[Upstream, float], None]] = []

    def when_known(self, callback: Callable[[Upstream, float], None], now: float) -> None:
        """Call `callback` with the servers and the time, now or from a later `act`. The caller must bound the queue."""
        if self._configured:
            scopes = (_default_scope(self._configured).without(self._own_servers()),)
            callback(Upstream(scopes, for_endpoints=scopes), now)
        elif now < self._valid_until:
            callback(self._latest, now)
        else:
            self._waiting.append(callback)
            if self._running is None:
                self._running = self._executor.submit(read_upstream, self._own_servers())

    def forget(self) -> None:
        """Invalidate the cache, and repeat a read that may have begun before the change."""
        self._valid_until = -inf
        if self._running is not None:
            self._running.cancel()
            self._running = self._executor.submit(read_upstream, self._own_servers())

    def act(self, schedule: Schedule) -> None:
        """Poll the running read. Once it has finished, call the waiting callbacks."""
        if self._running is None:
            return
        if not self._running.done():
            schedule.wake_at(schedule.now + POLL_EVERY)
            return
        self._latest = self._running.result()
        self._valid_until = schedule.now + VALID_FOR
        self._running = None
        waiting, self._waiting = self._waiting, []
        for callback in waiting:
            callback(self._latest, schedule.now)

    def close(self) -> None:
        self._executor.shutdown(wait=False)
