"""Resolves host names of the underlay in the background, and notifies its owner when there are new addresses.

No caller ever waits: each gets the addresses that are known now. So a name that does not resolve only affects the
member that published it. Answers are kept for a while and then looked up again. The last good answer is used until
there is a better one.
"""

from __future__ import annotations

import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from socket import AF_INET, AF_INET6, inet_pton

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.interfaces import LocalNetworks, read_local_networks
from smeg.edges.underlay import nat64
from smeg.edges.underlay.addresses import is_behind_nat, nat64_addresses, reachable, resolve_member

CACHE_TIME = 300.0
"""Seconds for which an answer is valid."""
RETRY_AFTER = 30.0
"""Seconds until a name without an answer is looked up again."""
MIN_REFRESH_INTERVAL = 5.0
"""Seconds between two lookups of a name whose address does not respond."""
ROUTE_CACHE_TIME = 30.0
"""Seconds for which the result of a route lookup is kept, and the list of this host's own links."""
MAX_CACHED = 4096
"""The most names, and the most routes, that are remembered."""
_IPV4_OUTSIDE = Endpoint("192.0.2.1", 9)
"""A documentation address, to which nothing is sent. The kernel has a route there if this host has a default route for
IPv4."""


class Resolver:
    """Times are monotonic seconds. Only one thread may call the methods."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._names: OrderedDict[str, tuple[float, tuple[str, ...]]] = OrderedDict()
        self._pending: set[str] = set()
        self._doubted: set[str] = set()
        """The names that are looked up because a member does not respond."""
        self._routes: OrderedDict[Endpoint, tuple[float, bool]] = OrderedDict()
        self._notify: Callable[[], None] = lambda: None
        self._links = LocalNetworks(frozenset(), ())
        self._links_read_at = -ROUTE_CACHE_TIME
        self._pool: ThreadPoolExecutor | None = None
        self._closed = False

    def listen(self, resolved: Callable[[], None]) -> None:
        """Call `resolved`, from a separate thread, whenever a name has new addresses, or its first lookup found
        none."""
        self._notify = resolved

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """All literal endpoints that may lead to another host, the most promising first: those on a link of this host,
        then those to which the kernel has a route."""
        links = self._own_links(now)
        known = tuple(each for each in self.endpoints(endpoints, now) if not links.is_own(each.host))
        if len(known) < 2:
            return known
        return tuple(sorted(known, key=lambda each: (not links.is_on_link(each.host), not self._has_route(each, now))))

    def is_own(self, host: str, now: float) -> bool:
        """Whether this is an address of this host."""
        return self._own_links(now).is_own(host)

    def _own_links(self, now: float) -> LocalNetworks:
        if now - self._links_read_at >= ROUTE_CACHE_TIME:
            self._links = read_local_networks()
            self._links_read_at = now
        return self._links

    def own_endpoints(self, port: int) -> tuple[Endpoint, ...]:
        """The endpoints of this host with this UDP port."""
        return tuple(Endpoint(host, port) for host in sorted(read_local_networks().own))

    def network_changed(self) -> None:
        """Forget the routes and links of this host, and look each name up again when it is next needed."""
        self._routes.clear()
        self._links_read_at = -ROUTE_CACHE_TIME
        with self._lock:
            self._names.update({host: (-CACHE_TIME, addresses) for host, (_, addresses) in self._names.items()})

    def refresh(self, now: float) -> None:
        """Like `network_changed`, but the lookups begin at once."""
        self.network_changed()
        with self._lock:
            names = list(self._names)
        for host in names:
            self._cached_addresses(host, now)

    def resolve_again(self, endpoints: tuple[Endpoint, ...], now: float) -> None:
        """Look these names up again, because a member does not respond at their addresses. They may have new ones."""
        with self._lock:
            for host in {nat64.DISCOVERY_NAME, *(endpoint.host for endpoint in endpoints)} & self._names.keys():
                resolved_at, addresses = self._names[host]
                if now - resolved_at >= MIN_REFRESH_INTERVAL:
                    self._names[host] = (min(resolved_at, now - CACHE_TIME), addresses)
                    self._doubted.add(host)
        self.endpoints(endpoints, now)

    def endpoints(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """The endpoints with literal addresses, as far as they are known by now. Other names are looked up in the
        background."""
        found: list[Endpoint] = []
        for endpoint in endpoints:
            if _is_literal(endpoint.host):
                found.append(endpoint)
            else:
                found += [Endpoint(address, endpoint.port) for address in self._cached_addresses(endpoint.host, now)]
        if self._has_route(_IPV4_OUTSIDE, now) or all(":" in each.host or self._has_route(each, now) for each in found):
            return tuple(found)
        return self._through_nat64(found, now)

    def _through_nat64(self, known: list[Endpoint], now: float) -> tuple[Endpoint, ...]:
        """For a host that has only IPv6: replaces each IPv4 address by the addresses at which a NAT64 forwards to
        it."""
        translators = nat64.prefixes(self._cached_addresses(nat64.DISCOVERY_NAME, now))
        if nat64.DISCOVERY_NAME not in self._names and not any(self._has_route(each, now) for each in known):
            # The first lookup of the translator is still running. A connection to one of these addresses would fail
            # now.
            return ()
        found: list[Endpoint] = []
        for each in known:
            hosts = () if self._has_route(each, now) else tuple(nat64.synthesise(each.host, translators))
            found += [Endpoint(host, each.port) for host in hosts] or [each]
        return tuple(dict.fromkeys(found))

    def in_order(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """Like `endpoints`, but those to which the kernel has a route come first, because a connection to the others
        would fail without an error.

        If there are both IPv4 and IPv6 addresses, those without a NAT on the way come first. Then the other end sees an
        address that this host publishes, and can tell whether it can connect to it.
        """
        known = self.endpoints(endpoints, now)
        if len(known) < 2:
            return known
        both = len({":" in each.host for each in known}) > 1
        return tuple(sorted(known, key=lambda each: (not self._has_route(each, now), both and is_behind_nat(each))))

    def unresolved(self, endpoints: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
        """The endpoints whose names were looked up and have no address."""
        with self._lock:
            nameless = {host for host, (_, addresses) in self._names.items() if not addresses} - self._pending
        return tuple(endpoint for endpoint in endpoints if endpoint.host in nameless)

    def close(self) -> None:
        self._closed = True
        if self._pool is not None:
            self._pool.shutdown(wait=False, cancel_futures=True)

    def _cached_addresses(self, host: str, now: float) -> tuple[str, ...]:
        with self._lock:
            resolved_at, addresses = self._names.get(host, (-CACHE_TIME, ()))
            stale = now - resolved_at > (CACHE_TIME if addresses else RETRY_AFTER)
            if stale and host not in self._pending and not self._closed and len(self._pending) < MAX_CACHED:
                self._pending.add(host)
                if self._pool is None:
                    self._pool = ThreadPoolExecutor(2, "resolver")
                self._pool.submit(self._look_up, host)
        return addresses

    def _look_up(self, host: str) -> None:
        addresses = nat64_addresses() if host == nat64.DISCOVERY_NAME else resolve_member(host, host in self._doubted)
        with self._lock:
            self._doubted.discard(host)
            _, before = self._names.pop(host, (0.0, None))
            self._names[host] = (time.monotonic(), addresses or before or ())
            self._pending.discard(host)
            while len(self._names) > MAX_CACHED:
                self._doubted.discard(self._names.popitem(last=False)[0])
        is_first_result = before is None
        has_new_addresses = bool(addresses) and addresses != before
        if (is_first_result or has_new_addresses) and not self._closed:
            self._notify()

    def _has_route(self, endpoint: Endpoint, now: float) -> bool:
        checked_at, found = self._routes.get(endpoint, (-ROUTE_CACHE_TIME, False))
        if now - checked_at >= ROUTE_CACHE_TIME:
            found = reachable(endpoint)
            self._routes[endpoint] = (now, found)
            if len(self._routes) > MAX_CACHED:
                self._routes.popitem(last=False)
        return found


def _is_literal(host: str) -> bool:
    """Whether `host` is an address in canonical form, as in a record. `inet_pton` is fast enough for thousands of
    endpoints."""
    with suppress(OSError):
        return bool(inet_pton(AF_INET6 if ":" in host else AF_INET, host))
    return False
