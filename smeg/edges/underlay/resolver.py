"""Resolves members' host names in the background, with a cache, and ranks the resulting endpoints.

Calls never block: they return the addresses known so far. So a name that does not resolve affects only the member that
published it. Expired entries are refreshed on use, and served stale until a lookup succeeds.
"""

import math
import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from socket import AF_INET, AF_INET6, inet_pton

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.interfaces import LocalNetworks, read_local_networks
from smeg.edges.underlay import nat64
from smeg.edges.underlay.addresses import has_route, is_behind_nat
from smeg.edges.underlay.remote_hosts import nat64_addresses, resolve_member

CACHE_TIME = 300.0
"""The TTL of a successful lookup, in seconds."""
RETRY_AFTER = 30.0
"""The TTL of a failed lookup."""
MIN_REFRESH_INTERVAL = 5.0
"""Seconds between two lookups of a name whose address does not respond."""
ROUTE_CACHE_TIME = 30.0
"""Seconds for which the result of a route lookup is kept, and the list of this host's own links."""
MAX_CACHED = 4096
"""Entries in each of the name and route caches."""
_EXPIRED = -math.inf
"""The timestamp of a cache entry that must be refreshed on its next use."""
_ANY_IPV4_HOST = Endpoint("192.0.2.1", 9)
"""A documentation address (RFC 5737), used only to look up whether there is an IPv4 default route."""


class _CachedName(Struct):
    addresses: tuple[str, ...] = ()
    resolved_at: float = _EXPIRED
    ttl: float = 0.0


class Resolver:
    """Turns published endpoints into literal ones. Times are monotonic seconds. For use from one thread."""

    def __init__(self) -> None:
        self._lock = threading.Lock()  # Guards the name cache, which the worker threads write.
        self._name_cache: OrderedDict[str, _CachedName] = OrderedDict()
        self._pending: set[str] = set()
        self._unresponsive: set[str] = set()
        """The names that are being re-resolved because their member does not respond."""
        self._notify: Callable[[], None] = lambda: None
        self._pool: ThreadPoolExecutor | None = None
        self._closed = False
        self._route_cache: OrderedDict[Endpoint, tuple[float, bool]] = OrderedDict()  # (checked at, has a route)
        self._networks = LocalNetworks(frozenset(), ())
        self._networks_read_at = _EXPIRED

    def on_resolved(self, resolved: Callable[[], None]) -> None:
        """Call `resolved` from a worker thread when a name has new addresses, or its first lookup has failed."""
        self._notify = resolved

    def network_changed(self) -> None:
        """Forget the routes and links of this host, and look each name up again when it is next needed."""
        self._route_cache.clear()
        self._networks_read_at = _EXPIRED
        with self._lock:
            for entry in self._name_cache.values():
                entry.resolved_at = _EXPIRED

    def refresh(self, now: float) -> None:
        """Like `network_changed`, but the lookups begin at once."""
        self.network_changed()
        with self._lock:
            names = list(self._name_cache)
        for host in names:
            self._get_and_refresh(host, now)

    def resolve_again(self, endpoints: tuple[Endpoint, ...], now: float) -> None:
        """Re-resolve these names early, because their member does not respond and may have moved."""
        hosts = {nat64.DISCOVERY_NAME, *(endpoint.host for endpoint in endpoints)}
        with self._lock:
            for host in hosts & self._name_cache.keys():
                if now - self._name_cache[host].resolved_at >= MIN_REFRESH_INTERVAL:
                    self._name_cache[host].resolved_at = _EXPIRED
                    self._unresponsive.add(host)
        self.endpoints(endpoints, now)  # Starts the lookups.

    def unresolved(self, endpoints: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
        """The endpoints whose names were looked up and have no address."""
        with self._lock:
            failed = {host for host, entry in self._name_cache.items() if not entry.addresses} - self._pending
        return tuple(endpoint for endpoint in endpoints if endpoint.host in failed)

    def close(self) -> None:
        self._closed = True
        if self._pool is not None:
            self._pool.shutdown(wait=False, cancel_futures=True)

    def _get_and_refresh(self, host: str, now: float) -> tuple[str, ...]:
        """Returns what is cached, and starts a lookup if that is missing or expired."""
        with self._lock:
            entry = self._name_cache.get(host, _CachedName())
            needs_lookup = now - entry.resolved_at > entry.ttl and host not in self._pending
            if needs_lookup and not self._closed and len(self._pending) < MAX_CACHED:
                self._pending.add(host)
                if self._pool is None:
                    self._pool = ThreadPoolExecutor(max_workers=2, thread_name_prefix="resolver")
                # The callback makes the executor log an unexpected exception.
                self._pool.submit(self._look_up, host).add_done_callback(lambda job: job.cancelled() or job.result())
        return entry.addresses

    def _look_up(self, host: str) -> None:
        """Runs in a worker thread."""
        is_unresponsive = host in self._unresponsive
        addresses: tuple[str, ...] = ()
        try:
            addresses = nat64_addresses() if host == nat64.DISCOVERY_NAME else resolve_member(host, is_unresponsive)
        finally:
            self._finish_lookup(host, addresses)

    def _finish_lookup(self, host: str, addresses: tuple[str, ...]) -> None:
        with self._lock:
            self._unresponsive.discard(host)
            is_first_result = host not in self._name_cache
            previous = self._name_cache.pop(host, _CachedName()).addresses
            ttl = CACHE_TIME if addresses else RETRY_AFTER
            self._name_cache[host] = _CachedName(addresses or previous, time.monotonic(), ttl)
            self._pending.discard(host)
            while len(self._name_cache) > MAX_CACHED:
                oldest, _ = self._name_cache.popitem(last=False)
                self._unresponsive.discard(oldest)
        has_new_addresses = bool(addresses) and addresses != previous
        if (is_first_result or has_new_addresses) and not self._closed:
            self._notify()

    def endpoints(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """Replace host names by their cached addresses, and start lookups for missing or expired ones. On a host
        without an IPv4 route, IPv4 addresses are translated for NAT64."""
        found: list[Endpoint] = []
        for endpoint in endpoints:
            if _is_literal(endpoint.host):
                found.append(endpoint)
            else:
                found += [Endpoint(address, endpoint.port) for address in self._get_and_refresh(endpoint.host, now)]

        if self._has_route(_ANY_IPV4_HOST, now):
            return tuple(found)
        is_ipv4_routable = all(":" in each.host or self._has_route(each, now) for each in found)
        return tuple(found) if is_ipv4_routable else self._through_nat64(found, now)

    def _through_nat64(self, known: list[Endpoint], now: float) -> tuple[Endpoint, ...]:
        """Replace each unroutable IPv4 endpoint by its NAT64 addresses, if there are any."""
        translators = nat64.prefixes(self._get_and_refresh(nat64.DISCOVERY_NAME, now))
        with self._lock:
            is_discovering = nat64.DISCOVERY_NAME not in self._name_cache
        if is_discovering and not any(self._has_route(each, now) for each in known):
            return ()  # Connecting to these addresses now would only fail.
        found: list[Endpoint] = []
        for each in known:
            hosts = () if self._has_route(each, now) else tuple(nat64.synthesise(each.host, translators))
            if hosts:
                found += [Endpoint(host, each.port) for host in hosts]
            else:
                found.append(each)
        return tuple(dict.fromkeys(found))

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """Like `endpoints`, but without this host's own addresses, and ranked: first those on a link of this host,
        then those to which the kernel has a route."""
        networks = self._local_networks(now)
        known = tuple(each for each in self.endpoints(endpoints, now) if not networks.is_own(each.host))
        if len(known) < 2:
            return known
        ranked = sorted(known, key=lambda each: (not networks.is_on_link(each.host), not self._has_route(each, now)))
        return tuple(ranked)

    def routable_first(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """Like `endpoints`, but routable endpoints come first, because connecting to the others fails silently.

        If there are both IPv4 and IPv6 endpoints, those without a NAT on the path come next. The remote node then sees
        an address that this host publishes, and can test whether it is reachable.
        """
        known = self.endpoints(endpoints, now)
        if len(known) < 2:
            return known
        is_dual_stack = len({":" in each.host for each in known}) > 1
        ranked = sorted(known, key=lambda each: (not self._has_route(each, now), is_dual_stack and is_behind_nat(each)))
        return tuple(ranked)

    def is_own(self, host: str, now: float) -> bool:
        return self._local_networks(now).is_own(host)

    def _local_networks(self, now: float) -> LocalNetworks:
        if now - self._networks_read_at >= ROUTE_CACHE_TIME:
            self._networks = read_local_networks()
            self._networks_read_at = now
        return self._networks

    def own_endpoints(self, port: int) -> tuple[Endpoint, ...]:
        return tuple(Endpoint(host, port) for host in sorted(read_local_networks().own))

    def _has_route(self, endpoint: Endpoint, now: float) -> bool:
        checked_at, found = self._route_cache.get(endpoint, (_EXPIRED, False))
        if now - checked_at >= ROUTE_CACHE_TIME:
            found = has_route(endpoint)
            self._route_cache[endpoint] = (now, found)
            if len(self._route_cache) > MAX_CACHED:
                self._route_cache.popitem(last=False)
        return found


def _is_literal(host: str) -> bool:
    """Whether `host` is an IP address. `inet_pton` is fast enough for thousands of endpoints, unlike `ipaddress`."""
    with suppress(OSError):
        return bool(inet_pton(AF_INET6 if ":" in host else AF_INET, host))
    return False
