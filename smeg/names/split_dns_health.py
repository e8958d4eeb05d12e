"""Notices that the DNS server of a forwarded domain stays silent, although the mesh leads to it.

A query that got no answer proves little: the server may itself wait for another server. So the server is then tested
with a query that needs no recursion, and any answer counts. Tests run only while the domain is in use.
"""

from __future__ import annotations

from collections.abc import Iterator

import dns.message
from dns.rdatatype import RdataType
from msgspec import Struct

from smeg.errors import Problem
from smeg.model.settings.dns_records import DnsRecord, DnsServer
from smeg.names.forwarding import ToSplitDns
from smeg.names.named_mesh import NamedMesh
from smeg.problems.names import OFFICE_DNS_SILENT
from smeg.schedule import Schedule

TEST_SECONDS = 5.0
"""The time between two tests."""
FAILED_TESTS = 6
"""Tests in a row that have to fail. They take long enough for a member that is switched off to count as dead."""
WATCH_SECONDS = 300.0
"""How long a server is tested after the last query that it has left unanswered."""


class Suspect(Struct, eq=False):
    """A server that has left a query unanswered."""

    mesh: NamedMesh
    domain: DnsRecord
    server: DnsServer
    test_at: float
    until: float = 0.0
    failures: int = 0

    @property
    def is_asked(self) -> bool:
        """False if the domain has changed, or if the member that leads to the server is dead."""
        is_current = self.mesh.given.by_key.get(self.domain.key) == self.domain
        return is_current and bool(self.mesh.server_addresses(self.server.host))

    def test(self) -> ToSplitDns:
        return ToSplitDns(dns.message.make_query(self.domain.key, RdataType.SOA, flags=0), self.mesh, self.domain)

    def problem(self) -> Problem:
        server = self.server.text(lambda key: self.mesh.index.members[key].record.name)
        message = f"the DNS server {server} of {self.domain.base} in {self.mesh.name} does not answer this host"
        return OFFICE_DNS_SILENT.problem(message, port=self.server.port)


class SplitDnsHealth:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._suspects: dict[tuple[str, DnsRecord, DnsServer], Suspect] = {}

    def forget(self) -> None:
        """The failures so far no longer count."""
        self._suspects.clear()

    def query_unanswered(self, to: ToSplitDns, server: DnsServer, now: float) -> None:
        new = Suspect(to.mesh, to.domain, server, test_at=now)
        self._suspects.setdefault((to.mesh.id, to.domain, server), new).until = now + WATCH_SECONDS

    def due_tests(self, schedule: Schedule) -> list[Suspect]:
        """The servers to test now. Each result has to be passed to `tested`."""
        due = [each for each in self._suspects.values() if schedule.is_due(each.test_at)]
        for each in due:
            each.test_at = schedule.now + TEST_SECONDS
            if schedule.now >= each.until or not each.is_asked:
                self._drop(each)
        return [each for each in due if each in self._suspects.values()]

    def tested(self, suspect: Suspect, is_silent: bool) -> None:
        if is_silent:
            suspect.failures += 1
        else:
            self._drop(suspect)

    def problems(self) -> Iterator[Problem]:
        for each in self._suspects.values():
            if each.failures >= FAILED_TESTS and each.is_asked:
                yield each.problem()

    def _drop(self, suspect: Suspect) -> None:
        self._suspects = {key: each for key, each in self._suspects.items() if each is not suspect}
