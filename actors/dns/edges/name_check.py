"""Checks end to end that the host's resolver (`getaddrinfo`) finds the names that the daemon provides.

Lookups run on a thread, one at a time. `ResolverChecks` schedules them.
"""

import secrets
from collections.abc import Callable, Collection, Mapping
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from queue import SimpleQueue
from threading import Thread

from msgspec import Struct, field

from actors.dns.resolver_checks import RANDOM_BYTES, ResolverChecks, dns_failure, hosts_file_failure
from smeg import messages as m
from smeg.dns.zone_meshes import CHECK_LABEL_PREFIX, Name, dotted
from smeg.edges.dns.host_resolver import addresses_of, name_sources, settings_fingerprint
from smeg.edges.dns.local_servers import dns_sockets
from smeg.util.schedule import Schedule

POLL_INTERVAL = 4.0
"""Seconds between two checks whether the resolver's configuration has changed."""
POLL_SLACK = 2.0  # Timer slack, in seconds.


class Probe(Struct, frozen=True):
    networks: Collection[IPv4Network | IPv6Network]
    """A correct answer has an address in one of these networks."""
    name_in_file: str | None = None
    """The name to look up in the hosts file. None for DNS, where a random name defeats caches and leaks nothing."""


class _Lookup(Struct):
    domain: str
    probe: Probe
    name: str
    answer: SimpleQueue[tuple[IPv4Address | IPv6Address, ...] | None] = field(default_factory=SimpleQueue)
    """Gets the addresses from the lookup's thread, or None if the resolver has failed."""
    has_arrived: bool = False
    """Whether the query has reached the daemon's DNS server."""
    is_outdated: bool = False  # The network or the resolver's configuration has changed since the lookup began.


class NameCheck:
    def __init__(self, post: Callable[[m.HostnameResolved], None], is_ready: Callable[[], bool] = lambda: True) -> None:
        """`post` gets `HostnameResolved` when a lookup has ended. No lookup starts unless `is_ready`."""
        self._post = post
        self._is_ready = is_ready
        self._checks = ResolverChecks()
        self._probes: Mapping[str, Probe] = {}
        self._running: _Lookup | None = None
        self._resolver_settings: object = None
        self._poll_at = 0.0

    @property
    def results(self) -> Mapping[str, m.CheckResult]:
        return self._checks.results

    def set_probes(self, probes: Mapping[str, Probe], now: float) -> None:
        """Set what to look up in each domain. Only new domains are checked."""
        self._probes = probes
        self._checks.set_domains(probes, now)

    def restart(self, now: float) -> None:
        self._checks.restart(now)
        if self._running is not None:
            self._running.is_outdated = True

    @property
    def watches_queries(self) -> bool:
        return self._running is not None or any(result is not m.CheckResult.FOUND for result in self.results.values())

    def note_query(self, labels: Name) -> None:
        """While `watches_queries`, call this with the name of each query that reaches the DNS server."""
        name = dotted(labels)
        if self._running is not None and self._running.name == f"{name}.":
            self._running.has_arrived = True
        elif not name.startswith(CHECK_LABEL_PREFIX):
            self._checks.note_query(name)

    def act(self, schedule: Schedule) -> None:
        if self._probes and schedule.is_due(self._poll_at, POLL_SLACK):
            self._poll_settings(schedule.now)

        if self._running is not None and not self._running.answer.empty():
            finished, self._running = self._running, None
            if not finished.is_outdated:
                self._checks.record(finished.domain, _take_result(finished), schedule.now)

        if self._running is None:
            self._start_next_if_due(schedule)

    def _start_next_if_due(self, schedule: Schedule) -> None:
        next_lookup = self._checks.next_lookup()
        if next_lookup is None:
            return
        due_at, domain = next_lookup
        if due_at > schedule.now:
            schedule.wake_at(due_at)
        elif self._is_ready():
            self._start(domain, self._probes[domain])

    def _poll_settings(self, now: float) -> None:
        self._poll_at = now + POLL_INTERVAL
        uses_dns = any(probe.name_in_file is None for probe in self._probes.values())
        # A resolver on this host reads its own configuration when it restarts.
        settings = settings_fingerprint(), frozenset(dns_sockets() if uses_dns else ())
        if settings != self._resolver_settings:
            self._resolver_settings = settings
            self.restart(now)

    def _start(self, domain: str, probe: Probe) -> None:
        # The final dot keeps the resolver from trying its search domains.
        name = probe.name_in_file or f"{CHECK_LABEL_PREFIX}{secrets.token_hex(RANDOM_BYTES)}.{domain}."
        lookup = self._running = _Lookup(domain, probe, name)

        def look_up() -> None:
            lookup.answer.put(addresses_of(name))
            self._post(m.HostnameResolved())

        Thread(target=look_up, name="name check", daemon=True).start()


def _take_result(lookup: _Lookup) -> m.CheckResult:
    found = lookup.answer.get()
    for address in found or ():
        if any(address in network for network in lookup.probe.networks):
            return m.CheckResult.FOUND
    if lookup.probe.name_in_file is not None:
        return hosts_file_failure(name_sources())
    return dns_failure(name_sources(), is_answered=found is not None, has_arrived=lookup.has_arrived)
