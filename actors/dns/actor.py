"""Runs the DNS server that resolves the names of members for this host.

1. `Zone` indexes the members' names, aliases and services, which arrive in `FactsChanged`.
2. A `DnsServer` listens at each configured address, on UDP and TCP.
3. `route_query` picks who answers: `Responder` from the zone, or, in an external domain, another server.
4. If systemd-resolved runs, `ResolvedLinks` registers this server for the meshes' zones and external domains. Where
   that would disable resolved's fallback servers, this actor avoids resolved, and asks for `/etc/hosts` instead.
5. `NameCheck` looks up a name in each domain through the host's resolver, so that `status` can say whether it works.

A short name is a single label, such as `web`. External domains lie outside the mesh zone, and a mesh serves one
only if the host's owner has accepted it.
"""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

from msgspec import Struct

from actors.dns.edges.dns_server import DnsServer, ReceivedQuery
from actors.dns.edges.forwarded_queries import ForwardedQueries
from actors.dns.edges.name_check import NameCheck, Probe
from actors.dns.edges.resolved import ResolvedLinks
from actors.dns.edges.resolved_drift import DriftMonitor
from actors.dns.edges.resolved_fallback import FIXED_IN_VERSION, FallbackMonitor
from actors.dns.edges.short_name_service import ShortNameManager
from actors.dns.forwarding import ToSplitDns, ToUpstream
from actors.dns.mailbox import Inbox, Outbox
from actors.dns.query_routing import FromZone, OtherMember, Reply, ThisHost, route_query
from actors.dns.responder import Responder
from actors.dns.short_names import Assignment
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.dns.dns_messages import query_name
from smeg.dns.zone import Zone
from smeg.dns.zone_meshes import SHORT_LABEL
from smeg.errors import LocalError, Problem
from smeg.model.settings.dns_records import DnsRecord
from smeg.problems.names import RESOLVED_FALLBACK
from smeg.util.schedule import Schedule

RETRY_INTERVAL = 5.0
"""Seconds between two attempts to bind. A mesh address exists only while its interface does."""
COUNTER_REPORT_SECONDS = 10.0
CONFLICT_CHECK_SECONDS = 5.0
SHORT_NAMES_DELAY = 0.5
"""Seconds from a change of the zone until the short names are checked for conflicts."""
_RESOLVED_FALLBACK_NOTE = RESOLVED_FALLBACK.problem(
    "the names of members are in the hosts file, because systemd-resolved has only its FallbackDNS= servers, and "
    f"before version {FIXED_IN_VERSION} it would stop asking them if smeg-node registered there"
)


class _ShortNames:
    """Serves as short names the labels that mean nothing else on this host, and repeats that conflict check."""

    def __init__(self, manager: ShortNameManager, zone: Zone) -> None:
        self.manager = manager
        self.assignment = Assignment({}, ())
        self._zone = zone
        self._check_at = 0.0
        self._checked_zone_version = 0

    @property
    def is_up_to_date(self) -> bool:
        return self._zone.version == self._checked_zone_version

    def check_soon(self, now: float) -> None:
        self._check_at = min(self._check_at, now + SHORT_NAMES_DELAY)

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        if not self.is_up_to_date:
            self.check_soon(schedule.now)
        if not schedule.is_due(self._check_at):
            return []
        self._check_at = schedule.now + CONFLICT_CHECK_SECONDS
        self.assignment = self.manager.decide(schedule.now)
        self._zone.set_short_names({label: name.mesh for label, name in self.assignment.assigned.items()})
        self._checked_zone_version = self._zone.version
        return self.manager.report(self.assignment.clashes)


class _RecordInputs(Struct, frozen=True):
    """What `_ServedRecords` is computed from. It is computed again only when one of these changes."""

    zone_version: int
    is_serving: bool
    assignment: Assignment
    is_registered: bool
    avoids_resolved: bool


class _ServedRecords(Struct, frozen=True):
    inputs: _RecordInputs | None = None
    """None before the first computation."""
    served: frozenset[tuple[str, DnsRecord]] = frozenset()
    """The admins' DNS records that this server answers for, each with its mesh id."""
    undecided: frozenset[str] = frozenset()
    """The labels of DNS records whose conflict check as short names is still pending."""


class DnsActor(Actor[Inbox, Outbox]):
    kind = ActorKind.DNS

    def __init__(
        self,
        runtime: Runtime,
        short_names_path: Path,
        addresses: tuple[IPv4Address | IPv6Address, ...],
        port: int,
        resolved: bool,
        zone: str = "smeg",
        is_metered: bool = False,
        upstream: tuple[tuple[str, int], ...] = (),
        checks_resolver: bool = False,
    ) -> None:
        """`short_names_path`: the file that remembers what each short name resolves to. `resolved`: whether to register
        with systemd-resolved. `upstream` is the key `dnsUpstream`. `checks_resolver`: whether to run `NameCheck`.
        `is_metered`: whether traffic is expensive, so that the lookups for short names are repeated less often."""
        super().__init__(runtime)

        # The listening sockets.
        self._addresses = addresses
        self._port = port
        self._servers: dict[IPv4Address | IPv6Address, DnsServer] = {}
        self._bind_problems: dict[IPv4Address | IPv6Address, Problem] = {}
        self._bind_retry_at: float | None = None

        # The registration with systemd-resolved.
        self._resolved = self._make_resolved_links() if resolved else None
        """Holds the state of the registration. None if that is turned off, which a reload can do at any time."""
        self._registered_zone_version = 0

        # The answers.
        self._zone = Zone(addresses, tuple(zone.split(".")))
        self._responder = Responder(self._zone)
        self._forwarded = ForwardedQueries(upstream, self._bound_endpoints)
        # Unlike the hosts file, this server has no precedence over the resolver's other sources. A short name with
        # two owners would resolve to either by chance, so the member gives it up.
        manager = ShortNameManager(
            self.kind, self.post, self._zone, short_names_path, overrules_resolver=False, is_metered=is_metered
        )
        self._short_names = _ShortNames(manager, self._zone)

        # What is reported to other actors.
        self._name_check = NameCheck(self.post, self._is_resolver_ready)
        self._checks_resolver = checks_resolver
        self._records = _ServedRecords()
        self._non_zone_query_count = 0
        self._reported_counts = 0, 0
        """The received and dropped queries, as last reported."""
        self._report_at = 0.0

    def _make_resolved_links(self) -> ResolvedLinks:
        fallback = FallbackMonitor(self._bound_endpoints, self._log_resolved_error)
        drift = DriftMonitor(self._log_lost_registration, self._log_resolved_error)
        return ResolvedLinks(fallback=fallback, drift=drift)

    def begin(self, now: float) -> Iterable[Outbox]:
        self._listen(now)
        return []

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        if isinstance(message, m.ZoneUpdate):
            self._zone.update(message)
        match message:
            case m.Ipv4Routed():
                self._zone.update(message)
            case m.Readable():
                self._serve(now)
            case m.MeshStarted() if self._bind_retry_at is not None:
                # One of the addresses may belong to this mesh.
                self._bind_retry_at = now
            case m.MeshStopped(mesh) if self._resolved is not None:
                self._resolved.remove(mesh)
            case m.ResolvedTurnedOff() if self._resolved is not None and self._servers:
                for error in self._resolved.withdraw_external_domains(self._first_server.endpoint):
                    self.runtime.log("warning", "systemd-resolved may still have the accepted domains", problem=error)
                self._resolved = None
            case m.SleptOrMoved():
                self._forwarded.reset()
                self._name_check.restart(now)
            case m.HostnameResolved():
                # The host's resolver has answered for a short name.
                self._short_names.check_soon(now)
        return []

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        """Run the timers of the servers, keep the registration current, and report what is in effect."""
        if schedule.is_due(self._bind_retry_at):
            self._listen(schedule.now)
        for server in self._servers.values():
            server.act(schedule)
        self._forwarded.act(schedule)
        if self._zone.external.accepted:
            self._forwarded.check_upstream(schedule)

        out: list[Outbox] = []
        if self._resolved is not None and self._servers:
            out += self._register(self._resolved, schedule)
            if self._resolved.is_registered:
                out += self._short_names.act(schedule)

        # `smeg-cli name accept` prints its warnings once it sees `DomainsApplied`, so the reports come first.
        out.append(self._take_report(schedule))
        out.append(self._report_records(schedule))
        out += self._confirmations()
        return out

    def _report_records(self, schedule: Schedule) -> m.DnsRecordsApplied:
        """Report which of the admins' DNS records are served, and whether the host's resolver finds the names."""
        self._update_served_records(schedule.now)
        self._name_check.act(schedule)
        results = dict(self._name_check.results) if self._checks_resolver else None
        return m.DnsRecordsApplied(self.kind.value, self._records.served, self._records.undecided, results)

    def _confirmations(self) -> list[Outbox]:
        """Confirm that the accepted domains (`DomainsApplied`) and the names of each mesh (`MeshSetUp`) are served."""
        is_registration_current = self._resolved is None or self._resolved.is_up_to_date
        if not self._servers or not is_registration_current:
            return []
        out: list[Outbox] = [m.DomainsApplied(self.kind.value, self._zone.external.accepted)]

        # After `MeshSetUp`, systemd starts the services that need the names of members, which include the short ones.
        awaits_short_names = self._is_registered and not self._short_names.is_up_to_date
        if not awaits_short_names:
            out += (m.MeshSetUp(mesh, self.kind.value) for mesh in self._zone.complete_meshes())
        return out

    def problems(self) -> Iterable[Problem]:
        registration = self._resolved.problems if self._resolved is not None else ()
        avoided = [_RESOLVED_FALLBACK_NOTE] if self._avoids_resolved else []
        # Only while it is registered does this actor assign short names, and read a damaged file again.
        damage = self._short_names.manager.problems() if self._is_registered else []
        return (*self._bind_problems.values(), *registration, *avoided, *damage, *self._forwarded.problems())

    def close(self) -> None:
        self._short_names.manager.close()
        self._forwarded.close()
        for server in self._servers.values():
            server.close()
        if self._resolved is not None:
            self._resolved.close()

    @property
    def _first_server(self) -> DnsServer:
        return next(iter(self._servers.values()))

    def _bound_endpoints(self) -> list[tuple[str, int]]:
        return [(str(address), server.port) for address, server in self._servers.items()]

    def _log_resolved_error(self, error: str) -> None:
        self.runtime.log("warning", "could not ask systemd-resolved for its servers", problem=error)

    def _log_lost_registration(self, interface: str) -> None:
        self.runtime.log("warning", "systemd-resolved has lost the settings, which are set again", interface=interface)

    def _serve(self, now: float) -> None:
        self._forwarded.forwarder.receive(now)
        for server in self._servers.values():
            for query in server.receive(self._zone.allows_queries_from, now):
                is_own = query.client.is_loopback or query.client == server.address
                client = ThisHost(self._zone) if is_own else OtherMember(self._zone)
                self._answer(query, client, now)

    def _answer(self, query: ReceivedQuery, client: ThisHost | OtherMember, now: float) -> None:
        if self._name_check.watches_queries:
            self._name_check.note_query(query_name(query.raw))
        choice = route_query(query.raw, client)
        if not isinstance(choice, FromZone):
            self._non_zone_query_count += 1
        match choice:
            case FromZone():
                query.reply(self._responder.answer(query.raw, query.tcp, now))
            case Reply(raw):
                query.reply(raw)
            case ToSplitDns() | ToUpstream():
                self._forwarded.forward(choice, query, now)

    def _listen(self, now: float) -> None:
        self._bind_retry_at = None
        for address in self._addresses:
            if address in self._servers:
                continue
            try:
                self._servers[address] = DnsServer(address, self._port)
                self._bind_problems.pop(address, None)
                self.runtime.log("info", "serving DNS", at=self._servers[address].endpoint)
            except LocalError as error:
                self._bind_retry_at = now + RETRY_INTERVAL
                self._bind_problems[address] = error.problem
        servers = (server.descriptor for server in self._servers.values())
        self.address.watch((self._forwarded.forwarder.descriptor, *servers))

    def _register(self, resolved: ResolvedLinks, schedule: Schedule) -> list[Outbox]:
        """Keep this server registered with systemd-resolved, with a search domain for the short names."""
        if self._registered_zone_version != self._zone.version:
            self._registered_zone_version = self._zone.version
            search_domain = f".{SHORT_LABEL}.{'.'.join(self._zone.apex)}"
            for mesh in self._zone.started.values():
                external = tuple(self._zone.external.domains(mesh.id))
                resolved.add(mesh.id, mesh.interface, (*self._zones_of(mesh.id), search_domain), external)

        problem = resolved.register(self._first_server.endpoint, schedule)
        if problem is not None:
            self.runtime.log("warning", "could not register with systemd-resolved", problem=str(problem))

        if resolved.is_avoided is None:
            # It is not known yet whether resolved depends on its fallback servers.
            return []
        return [m.ResolvedAvoided(resolved.is_avoided)]

    def _zones_of(self, mesh: str) -> tuple[str, ...]:
        return (*self._zone.mesh_zones(mesh), *self._zone.reverse_zones(mesh))

    def _update_served_records(self, now: float) -> None:
        """Recompute which of the admins' DNS records are served, and which domains `NameCheck` has to probe."""
        is_serving = bool(self._servers)
        assignment = self._short_names.assignment
        is_registered = self._is_registered
        inputs = _RecordInputs(self._zone.version, is_serving, assignment, is_registered, self._avoids_resolved)
        if inputs == self._records.inputs:
            return

        records = self._zone.all_dns_records() if is_serving else ()
        served = frozenset((mesh.id, record) for mesh, record in records)
        labels = (record.key for _, record in served if "." not in record.key)
        undecided = assignment.undecided(labels if is_registered else ())
        self._records = _ServedRecords(inputs, served, undecided)

        if self._checks_resolver:
            should_resolve = is_serving and not self._avoids_resolved
            self._name_check.set_probes(self._probes() if should_resolve else {}, now)

    def _probes(self) -> dict[str, Probe]:
        """A resolver is configured for each domain separately, so each domain is checked."""
        zone = self._zone
        probes = {}
        for label, mesh in zone.mesh_ids_by_label().items():
            mesh_domain = ".".join((label, *zone.apex))
            for domain in (mesh_domain, *zone.external.domains(mesh)):
                probes[domain] = Probe(zone.started[mesh].networks)
        return probes

    @property
    def _is_registered(self) -> bool:
        return self._resolved is not None and self._resolved.is_registered

    @property
    def _avoids_resolved(self) -> bool:
        """Whether the registration is withheld to protect resolved's fallback servers. False while that is unknown."""
        return self._resolved is not None and bool(self._resolved.is_avoided)

    def _is_resolver_ready(self) -> bool:
        """Until the registration is complete, systemd-resolved would leak a test lookup to an upstream server."""
        return self._resolved is None or not self._resolved.has_pending_registration()

    def _take_report(self, schedule: Schedule) -> m.DnsServed:
        """Report a change of the addresses or zones immediately, and new queries every `COUNTER_REPORT_SECONDS`."""
        endpoints = tuple(server.endpoint for server in self._servers.values())
        zones: tuple[str, ...] = ()
        if not self._avoids_resolved:
            zones = tuple(zone for mesh in self._zone.started for zone in self._zones_of(mesh))

        counts = self._responder.query_count + self._non_zone_query_count, self._responder.dropped
        if counts != self._reported_counts and schedule.is_due(self._report_at):
            self._reported_counts = counts
            self._report_at = schedule.now + COUNTER_REPORT_SECONDS
        asked, dropped = self._reported_counts
        return m.DnsServed(endpoints, asked, dropped, zones, self._forwarded.lacks_upstream)
