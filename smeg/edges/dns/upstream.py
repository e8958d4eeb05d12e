"""Finds the DNS servers behind this host's own resolver, for queries that the resolver has sent to the daemon.

Such a query has to go where the resolver would have sent it without smegmesh. If that is not known, no server is
guessed. Nor may the query go back to the resolver, which would send it to the daemon again.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from ipaddress import ip_address

from msgspec import Struct

from smeg.edges.dns import resolved
from smeg.edges.dns.nameservers import (
    Server,
    announced_servers,
    has_resolver,
    libc_resolvers,
    network_manager_upstreams,
)
from smeg.edges.dns.resolved_scopes import UnknownScopesError, read_scopes
from smeg.edges.system.interfaces import ipv4_addresses, ipv6_addresses
from smeg.names.scopes import Scope
from smeg.replacing import replace
from smeg.schedule import Schedule

VALID_FOR = 1.0
"""Seconds for which the servers are not read again. resolved announces no change, such as the start of a VPN."""
POLL_EVERY = 0.01


class Upstream(Struct, frozen=True):
    scopes: tuple[Scope, ...] = ()
    for_endpoints: tuple[Scope, ...] = ()
    """The scopes for the host names of members, without which this node could lose its meshes for good."""
    error: str | None = None
    """Why systemd-resolved could not be asked."""


def is_on_this_host(server: Server) -> bool:
    address = ip_address(server[0].partition("%")[0])
    if address.is_loopback or address.is_unspecified:
        return True
    return any(each.address == address for each in (ipv4_addresses() if address.version == 4 else ipv6_addresses()))


def is_upstream_known() -> bool:
    """Whether the upstream servers can be found without the key `dnsUpstream`, at least while the host is online."""
    return resolved.is_running() or not has_resolver() or _listed_servers() is not None


def read_upstream(own: Collection[Server]) -> Upstream:
    """`own` is where this daemon answers. This can take seconds."""
    if not resolved.is_running():
        listed = _plain(_listed_servers() or ())
        return Upstream((listed,), (listed if listed.servers else _plain(_elsewhere(announced_servers())),))
    try:
        scopes = tuple(read_scopes(own))
    except UnknownScopesError as error:
        return Upstream(error=str(error))
    return Upstream(scopes, tuple(replace(scope, demands_tls=False) for scope in scopes))


def _listed_servers() -> list[Server] | None:
    """None if the programs first ask a resolver on this host whose servers are in no known file."""
    asked = libc_resolvers()
    servers = network_manager_upstreams() if is_on_this_host(asked[0]) else asked
    return None if servers is None else _elsewhere(servers)


def _elsewhere(servers: Iterable[Server]) -> list[Server]:
    return [server for server in servers if not is_on_this_host(server)]


def _plain(servers: Iterable[Server]) -> Scope:
    return Scope(dict.fromkeys(servers))


class UpstreamReader:
    """Runs `read_upstream` in the background, and only when a query depends on the result. The `configured` servers
    take the place of all others."""

    def __init__(self, configured: Collection[Server], own: Callable[[], Collection[Server]]) -> None:
        self._configured = configured
        self._own = own
        self._latest = Upstream()
        self._valid_until: float | None = None
        self._thread = ThreadPoolExecutor(1, "upstream DNS servers")
        self._running: Future[Upstream] | None = None
        self._waiting: list[Callable[[Upstream, float], None]] = []

    def when_known(self, proceed: Callable[[Upstream, float], None], now: float) -> None:
        """Call `proceed` with the current servers and the time. The caller limits how many calls wait."""
        if self._configured:
            scopes = (_plain(self._configured).without(self._own()),)
            proceed(Upstream(scopes, scopes), now)
        elif self._valid_until is not None and now < self._valid_until:
            proceed(self._latest, now)
        else:
            self._waiting.append(proceed)
            self._running = self._running or self._thread.submit(read_upstream, self._own())

    def forget(self) -> None:
        self._valid_until = None

    def act(self, schedule: Schedule) -> None:
        if self._running is None:
            return
        if not self._running.done():
            schedule.wake_at(schedule.now + POLL_EVERY)
            return
        self._latest, self._valid_until = self._running.result(), schedule.now + VALID_FOR
        waiting, self._waiting, self._running = self._waiting, [], None
        for proceed in waiting:
            proceed(self._latest, schedule.now)

    def close(self) -> None:
        self._thread.shutdown(wait=False)
