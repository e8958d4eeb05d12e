"""Writes the names of members and the admins' DNS records into `/etc/hosts`, and removes them when the daemon stops.

Each member gets its FQDN (`long`) and, unless that conflicts with another name, its short name (a single label), which
takes precedence over DNS. After a write, the actor tests that the names resolve, and reports the conflicts.
"""

from collections.abc import Iterable
from ipaddress import IPv4Network
from pathlib import Path

from actors.dns.edges.hosts_file import hosts_file_at
from actors.dns.edges.name_check import NameCheck, Probe
from actors.dns.edges.short_name_service import ShortNameManager
from actors.dns.edges.short_names import Network
from actors.dns.hosts_file import writable_addresses, writable_entries
from actors.dns.hosts_mailbox import Inbox, Outbox
from actors.dns.short_names import Assignment
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.dns.zone import Zone
from smeg.edges.dns.host_resolver import HOSTS_FILE
from smeg.edges.dns.local_servers import serves_dns_to_network
from smeg.edges.netlink.host_routes import RoutedIpv4
from smeg.errors import LocalError, Problem
from smeg.model.settings.dns_records import DnsRecord
from smeg.problems.names import HOSTS_FILE_UNWRITABLE
from smeg.util.schedule import Schedule

FIRST_WRITE_DELAY = 10.0
"""Seconds after which the entries of a crashed daemon are removed, if no mesh has started."""
WRITE_DEBOUNCE_SECONDS = 0.2
MIN_WRITE_INTERVAL_SECONDS = 2.0
CHECK_INTERVAL = 5.0
"""Seconds between two checks that the file still has the entries, and that no short name has a new conflict."""


def _overlapping_networks(networks: Iterable[Network], routed: list[IPv4Network]) -> list[Network]:
    """The meshes' IPv4 networks that overlap another network of this host. Their addresses are left out."""
    return [network for network in networks if isinstance(network, IPv4Network) and any(map(network.overlaps, routed))]


class HostsActor(Actor[Inbox, Outbox]):
    kind = ActorKind.ETC_HOSTS

    def __init__(
        self, runtime: Runtime, short_names_path: Path, path: str, zone: str = "smeg", is_metered: bool = False
    ) -> None:
        """`short_names_path` remembers what each short name resolves to. `path` is the hosts file."""
        super().__init__(runtime)
        self._file = hosts_file_at(path, zone)
        self._zone = Zone((), tuple(zone.split(".")))
        is_system_file = Path(path) == Path(HOSTS_FILE)
        self._short_names = ShortNameManager(
            self.kind, self.post, self._zone, short_names_path, overrules_resolver=True, is_metered=is_metered,
            serves_dns=lambda: is_system_file and serves_dns_to_network(),
        )  # fmt: skip

        self._name_check = NameCheck(self.post) if is_system_file else None
        """None for any file but /etc/hosts, because the C library reads only that file."""
        self._written_records: frozenset[tuple[str, DnsRecord]] = frozenset()
        """The admins' DNS records that are in the file, each with its mesh id."""
        self._undecided: frozenset[str] = frozenset()
        """The labels of DNS records whose conflict check as short names is still pending."""
        self._routed = RoutedIpv4()

        # What decides when the file is written next.
        self._has_waited_for_resolver = False
        self._written_version = 0
        self._written_inputs: tuple[object, ...] | None = None
        """The inputs of the last write, if it has succeeded. While they stay the same, nothing is written."""
        self._write_at = runtime.now() + FIRST_WRITE_DELAY
        self._earliest_write = 0.0
        self._first_failure: Problem | None = None

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        complete_before = self._zone.complete_meshes()
        if isinstance(message, m.ZoneUpdate):
            self._zone.update(message)
        changed = self._zone.version != self._written_version or isinstance(message, m.HostnameResolved)
        if self._zone.complete_meshes() - complete_before:  # At a boot, other services wait for these names.
            self._write_at = min(self._write_at, now + WRITE_DEBOUNCE_SECONDS)
        elif changed and self._zone.started:
            rate_limited_at = max(now + WRITE_DEBOUNCE_SECONDS, self._earliest_write)
            self._write_at = min(self._write_at, rate_limited_at)
        return []

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        out = self._update_file(schedule.now) if schedule.is_due(self._write_at) else []
        self._log_removals()
        if self._name_check is not None:
            self._name_check.act(schedule)
        results = None if self._name_check is None else dict(self._name_check.results)
        return [*out, m.DnsRecordsApplied(self.kind.value, self._written_records, self._undecided, results)]

    def problems(self) -> Iterable[Problem]:
        return [*filter(None, [self._first_failure]), *self._short_names.problems()]

    def release(self) -> None:
        """Announce that no short names are served any more, and remove all entries from the file."""
        self.emit([m.ShortNamesDecided(self.kind.value, (), None, {})])
        try:
            if not self._file.write((), self._zone.zones_by_network(), force=True):
                self.runtime.log("warning", "names stay in the hosts file", problem="another program keeps changing it")
        except LocalError as error:
            self.runtime.log("warning", "names stay in the hosts file", problem=str(error.problem))
        self._log_removals()

    def _log_removals(self) -> None:
        for entry in self._file.take_removals():
            self.runtime.log("warning", "removed a mesh name from an unmarked line of the hosts file", entry=entry)

    def close(self) -> None:
        self._short_names.close()
        self._routed.close()

    def _update_file(self, now: float) -> Iterable[Outbox]:
        """Write the file if it is outdated, and schedule the next check. Nothing is reported unless it is current."""
        assignment = self._short_names.decide(now)  # Which member gets each short name.
        if self._short_names.awaits_resolver and not self._has_waited_for_resolver:
            # Most resolvers answer at once. Wait once, to write a new member's FQDN and short name together.
            self._has_waited_for_resolver = True
            self._write_at = now + WRITE_DEBOUNCE_SECONDS
            return []

        self._has_waited_for_resolver = False
        self._written_version = self._zone.version
        self._write_at = now + CHECK_INTERVAL
        self._earliest_write = now + MIN_WRITE_INTERVAL_SECONDS

        try:
            is_file_busy = not self._write_if_changed(assignment, now)
        except LocalError as error:
            self._written_inputs = None
            self._written_records = frozenset()
            self._first_failure = self._first_failure or error.problem
            return []
        if is_file_busy:
            self._written_inputs = None
            self._write_at = self._earliest_write
            return []
        return self._report(assignment)

    def _write_if_changed(self, assignment: Assignment, now: float) -> bool:
        """Returns False if another program has the file open. Raises `LocalError`."""
        overlapping = _overlapping_networks(self._zone.zones_by_network(), self._routed.networks())
        # Unlike `version`, `state_stamp` also counts the updates that change no DNS answer.
        inputs = (self._zone.state_stamp, assignment, overlapping, self._file.fingerprint())
        if inputs == self._written_inputs:
            return True
        is_written = self._write_names(assignment, overlapping, now)
        self._first_failure = None
        if is_written:
            self._written_inputs = inputs
            self._after_write(assignment, overlapping, now)
        return is_written

    def _after_write(self, assignment: Assignment, overlapping: list[Network], now: float) -> None:
        """Note which of the admins' DNS records are in the file now, and which names to test."""
        fqdns = {name for name, _ in self._zone.fqdn_entries()}
        in_file: list[tuple[str, DnsRecord]] = []
        for mesh, record in self._zone.all_dns_records():
            if not writable_addresses(mesh.addresses_of(record.target), overlapping):
                continue
            # A record outside the mesh zone is in the file only if its name without `*.` (`base`) has an entry.
            if not record.is_external or record.base in fqdns:
                in_file.append((mesh.id, record))
        self._written_records = frozenset(in_file)

        single_labels = (record.key for _, record in self._written_records if "." not in record.key)
        self._undecided = assignment.undecided(single_labels)
        if self._name_check is not None:
            self._name_check.set_probes(self._probes(overlapping), now)

    def _probes(self, overlapping: list[Network]) -> dict[str, Probe]:
        """One test name for each mesh. This node's own name is preferred, because a failed lookup may leak upstream."""
        zone = self._zone
        probes = {}
        ids = zone.mesh_ids_by_label()
        apex = ".".join(zone.apex)
        for label, mesh_label, addresses in writable_entries(overlapping, zone.host_entries()):
            mesh = zone.started[ids[mesh_label]]
            domain = f"{mesh_label}.{apex}"
            if domain not in probes or str(addresses[0]) == mesh.own_address:
                probes[domain] = Probe(mesh.networks, f"{label}.{domain}")
        return probes

    def _report(self, assignment: Assignment) -> list[Outbox]:
        """Report the conflicts of short names: those with foreign lines of the file, and those in `assignment`."""
        left_out = [name for label, name in assignment.assigned.items() if label not in self._file.short_names]
        found = {name.long: m.ShortNameClash(name.label, name.long, m.ShortNameOwner.HOSTS_FILE) for name in left_out}
        clashes = [*found.values(), *(clash for clash in assignment.clashes if clash.fqdn not in found)]

        # The accepted domains and the members' names are in effect now. The daemon's readiness waits for `MeshSetUp`.
        applied = m.DomainsApplied(self.kind.value, self._zone.external.accepted)
        set_up = (m.MeshSetUp(mesh, self.kind.value) for mesh in self._zone.complete_meshes())
        return [*self._short_names.report(clashes), applied, *set_up]

    def _write_names(self, assignment: Assignment, overlapping: list[Network], now: float) -> bool:
        """Write all entries. False if another program has the file open, or keeps changing it. Raises `LocalError`."""
        zones = self._zone.zones_by_network()
        ids = self._zone.mesh_ids_by_label()
        fqdns = [(name, writable_addresses(addresses, overlapping)) for name, addresses in self._zone.fqdn_entries()]
        entries = writable_entries(overlapping, self._zone.host_entries())

        owners = {(name.label, name.mesh) for name in assignment.assigned.values()}
        # The first entry with a host label gets it as its short name, so the owners come first.
        names = [(label, mesh, ips) for label, mesh, ips in entries if (label, ids[mesh]) in owners]
        names += [(label, mesh, ips) for label, mesh, ips in entries if (label, ids[mesh]) not in owners]
        without_short_name = {label for label, _, _ in names} - assignment.assigned.keys()

        try:
            return self._file.write(names, zones, without_short_name, now, long_names=fqdns)
        except LocalError as error:
            if fqdns and error.problem.code != HOSTS_FILE_UNWRITABLE.code:
                # The privileged helper may have refused a name outside the mesh zone. Write the members' names anyway.
                # The write still counts as failed, so that it is retried and no domain is reported as applied.
                self._file.write(names, zones, without_short_name, now)
            raise
