"""Checks in the background whether members' single-label names collide with names that the host's resolver knows.

For example, `mail` collides if the search domain is example.com and mail.example.com exists. Only absolute names are
looked up, so the results never include the single-label names that this daemon itself serves.
"""

import secrets
import socket
import time
from collections.abc import Callable, Collection
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from math import inf
from pathlib import Path
from threading import Lock, Thread

from msgspec import Struct, field

from actors.dns.short_names import Lookup, Tailscale
from smeg.dns.zone_meshes import SHORT_LABEL
from smeg.edges.dns.host_resolver import addresses_of, read_or_empty
from smeg.edges.system.commands import find_program

CACHE_TIME = 300.0
"""The TTL of a result, in seconds."""
RETRY_AFTER = 30.0
"""The TTL of an inconclusive result (`Lookup.UNCLEAR`)."""
METERED_CACHE_TIME = 24 * 3600.0
METERED_RETRY_AFTER = 3600.0
"""On a metered link, the retry delay starts at `RETRY_AFTER` and doubles up to this."""
_MAX_LOOKUPS_PER_SECOND = 1.0
"""The average rate of repeated lookups. With many labels, it extends all TTLs."""
MAX_LOOKUPS = 8
"""Concurrent lookups. Some resolvers take seconds to return NXDOMAIN."""
Network = IPv4Network | IPv6Network
_TAILNET_RANGES = (IPv4Network("100.64.0.0/10"), IPv6Network("fd7a:115c:a1e0::/48"))


class _Cache(Struct):
    """The lookups for one version of the text of resolv.conf."""

    resolv_conf: str
    waiting: list[str] = field(default_factory=list)
    running: set[str] = field(default_factory=set)
    results: dict[str, tuple[Lookup, float]] = field(default_factory=dict)
    """The result and its time, by label."""
    unclear_since: dict[str, float] = field(default_factory=dict)
    """The time of the first of a label's consecutive inconclusive results."""
    current_until: float = -inf
    """Until then, `refresh` has neither new results nor work for the same labels."""

    def evict_except(self, labels: Collection[str]) -> None:
        self.results = {label: each for label, each in self.results.items() if label in labels}
        self.unclear_since = {label: when for label, when in self.unclear_since.items() if label in labels}


class LabelLookups:
    """Caches the checks. Times are monotonic seconds. `changed` is called from a worker thread after each lookup."""

    def __init__(
        self, changed: Callable[[], None], configuration: Path = Path("/etc/resolv.conf"), is_metered: bool = False
    ) -> None:
        self._is_metered = is_metered
        self._on_result = changed
        self._resolv_conf_path = configuration
        self._lock = Lock()
        self._cache = _Cache("")
        self._mesh_networks: tuple[Network, ...] = ()
        self._threads = 0

    def refresh(self, labels: Collection[str], meshes: Collection[Network], now: float) -> dict[str, Lookup]:
        """Return the cached results for `labels`, evict all others, and start lookups for missing and expired ones.
        Addresses in `meshes`, the overlay networks, do not count as collisions."""
        resolv_conf = read_or_empty(self._resolv_conf_path)
        with self._lock:
            if resolv_conf != self._cache.resolv_conf:
                self._cache = _Cache(resolv_conf)
            self._mesh_networks = tuple(meshes)
            self._cache.evict_except(labels)
            self._queue_lookups(labels, now)

            threads_to_start = min(len(self._cache.waiting), MAX_LOOKUPS - self._threads)
            for _ in range(threads_to_start):
                Thread(target=self._look_up_waiting, name="short names", daemon=True).start()
                self._threads += 1
            return {label: result for label, (result, _) in self._cache.results.items()}

    def _queue_lookups(self, labels: Collection[str], now: float) -> None:
        cache = self._cache
        min_ttl = len(labels) / _MAX_LOOKUPS_PER_SECOND
        expiry = {label: when + max(self._ttl(label), min_ttl) for label, (_, when) in cache.results.items()}
        cache.current_until = min(expiry.values(), default=inf)

        expired = [label for label, expires_at in expiry.items() if now >= expires_at]
        missing = [label for label in labels if label not in cache.results]
        # Workers pop from the end, so missing labels go first.
        cache.waiting = [label for label in (*expired, *missing) if label not in cache.running]

    def is_current(self, now: float) -> bool:
        """Whether another call of `refresh` with the same names would change nothing."""
        cache = self._cache
        return now < cache.current_until and read_or_empty(self._resolv_conf_path) == cache.resolv_conf

    def close(self) -> None:
        """Start no further lookups."""
        with self._lock:
            self._cache = _Cache("")

    def _ttl(self, label: str) -> float:
        result, when = self._cache.results[label]
        if result is not Lookup.UNCLEAR:
            return METERED_CACHE_TIME if self._is_metered else CACHE_TIME
        if not self._is_metered:
            return RETRY_AFTER
        # Waiting as long again as the result has been unclear doubles the delay with each retry.
        unclear_for = when - self._cache.unclear_since[label]
        return min(RETRY_AFTER + unclear_for, METERED_RETRY_AFTER)

    def _look_up_waiting(self) -> None:
        while True:
            with self._lock:
                cache = self._cache
                mesh_networks = self._mesh_networks
                if not cache.waiting:
                    self._threads -= 1
                    return
                label = cache.waiting.pop()
                cache.running.add(label)

            result = _look_up(label, search_domains(cache.resolv_conf), mesh_networks)

            with self._lock:
                # If resolv.conf has changed meanwhile, this updates a discarded cache.
                cache.running.discard(label)
                now = time.monotonic()
                cache.results[label] = (result, now)
                cache.current_until = -inf
                if result is Lookup.UNCLEAR:
                    cache.unclear_since.setdefault(label, now)
                else:
                    cache.unclear_since.pop(label, None)
            self._on_result()


def find_tailscale() -> Tailscale:
    has_program = find_program("tailscaled") is not None
    has_interface = any(name.startswith("tailscale") for _, name in socket.if_nameindex())
    if has_program and has_interface:
        return Tailscale.RUNNING
    return Tailscale.PARTIAL if has_program or has_interface else Tailscale.ABSENT


def search_domains(resolv_conf: str) -> tuple[str, ...]:
    """The search list by resolv.conf(5): the last `search` or `domain` line, or else the hostname's domain. The
    daemon's own search domain is omitted. This must predict glibc's lookups, so `#` within a line starts no comment."""
    _, _, host_domain = socket.gethostname().partition(".")
    found = host_domain.split()
    for line in resolv_conf.splitlines():
        word, *domains = line.split() or [""]
        if word in ("search", "domain"):
            found = domains
    return tuple(domain.rstrip(".") for domain in found if domain.strip(".") and not domain.startswith(SHORT_LABEL))


def _look_up(label: str, domains: tuple[str, ...], mesh_networks: tuple[Network, ...]) -> Lookup:
    """`KNOWN` or `TAILNET` if the label resolves to an address outside the meshes, `FREE` if it certainly does not."""
    results = set()
    for suffix in (*(f".{domain}." for domain in domains), "."):
        result = _look_up_in(label, suffix, mesh_networks)
        if result is Lookup.KNOWN:
            return result
        results.add(result)  # After a tailnet's name, the LAN's search domain may have it too.
    return next(each for each in (Lookup.TAILNET, Lookup.UNCLEAR, Lookup.FREE) if each in results)


def _look_up_in(label: str, suffix: str, mesh_networks: tuple[Network, ...]) -> Lookup:
    found = addresses_of(label + suffix)
    if found is None:
        # An error for the bare label is ignored, because many resolvers fail on single-label queries.
        return Lookup.FREE if suffix == "." else Lookup.UNCLEAR
    foreign = {address for address in found if not any(address in each for each in mesh_networks)}
    if not foreign:
        return Lookup.FREE

    # A random label detects resolvers that answer every name, such as wildcard zones and captive portals.
    random_label = f"smeg-{secrets.token_hex(6)}"
    if foreign.issubset(addresses_of(random_label + suffix) or ()):
        return Lookup.UNCLEAR
    return Lookup.TAILNET if all(map(_is_tailnet_address, foreign)) else Lookup.KNOWN


def _is_tailnet_address(address: IPv4Address | IPv6Address) -> bool:
    return any(address in each for each in _TAILNET_RANGES)
