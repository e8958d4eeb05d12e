"""Health-checks the server of a split DNS domain after a query to it has timed out.

A timeout alone proves little, because the server may itself be waiting for another server. So the server is then probed
with a non-recursive query, and any answer counts as success. Probes run only while the domain is in use.
"""

from collections.abc import Iterator

import dns.message
from dns.rdatatype import RdataType
from msgspec import Struct

from actors.dns.forwarding import ToSplitDns
from smeg.dns.named_mesh import NamedMesh
from smeg.errors import Problem
from smeg.model.settings.dns_records import DnsRecord, DnsServer
from smeg.problems.names import SPLIT_DNS_UNRESPONSIVE
from smeg.util.schedule import Schedule

PROBE_INTERVAL_SECONDS = 5.0
FAILED_PROBES = 6
"""Consecutive failed probes until a problem is reported. By then a member that is switched off counts as dead."""
MONITOR_SECONDS = 300.0
"""How long a server is probed after the last query that timed out."""


class Suspect(Struct, eq=False):
    """A server that has left a query unanswered."""

    mesh: NamedMesh
    domain: DnsRecord
    server: DnsServer
    probe_at: float
    until: float = 0.0
    """When the monitoring ends."""
    failures: int = 0

    @property
    def is_in_use(self) -> bool:
        """Whether the domain still has this server, and the mesh has a route to it."""
        is_current = self.mesh.dns_records.by_key.get(self.domain.key) == self.domain
        return is_current and bool(self.mesh.server_addresses(self.server.host))

    def probe(self) -> ToSplitDns:
        return ToSplitDns(dns.message.make_query(self.domain.key, RdataType.SOA, flags=0), self.mesh, self.domain)

    def problem(self) -> Problem:
        server = self.server.text(lambda key: self.mesh.index.members[key].record.name)
        message = f"the DNS server {server} of {self.domain.base} in {self.mesh.name} does not answer this host"
        return SPLIT_DNS_UNRESPONSIVE.problem(message, port=self.server.port)


class SplitDnsHealth:
    """The suspected servers, and when to probe each. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._suspects: dict[tuple[str, DnsRecord, DnsServer], Suspect] = {}

    def reset(self) -> None:
        self._suspects.clear()

    def query_unanswered(self, query: ToSplitDns, server: DnsServer, now: float) -> None:
        """Start to monitor the server, or prolong that."""
        key = (query.mesh.id, query.domain, server)
        if key not in self._suspects:
            self._suspects[key] = Suspect(query.mesh, query.domain, server, probe_at=now)
        self._suspects[key].until = now + MONITOR_SECONDS

    def take_due_probes(self, schedule: Schedule) -> list[Suspect]:
        """Reschedule and return the servers to probe now. Each result has to be passed to `record_probe`."""
        due = [each for each in self._suspects.values() if schedule.is_due(each.probe_at)]
        for each in due:
            each.probe_at = schedule.now + PROBE_INTERVAL_SECONDS
            if schedule.now >= each.until or not each.is_in_use:
                self._drop(each)
        return [each for each in due if each in self._suspects.values()]

    def record_probe(self, suspect: Suspect, timed_out: bool) -> None:
        if timed_out:
            suspect.failures += 1
        else:
            self._drop(suspect)

    def problems(self) -> Iterator[Problem]:
        return (each.problem() for each in self._suspects.values() if each.failures >= FAILED_PROBES and each.is_in_use)

    def _drop(self, suspect: Suspect) -> None:
        self._suspects = {key: each for key, each in self._suspects.items() if each is not suspect}
