"""Reports whether each DNS record that admins have added resolves on this host, for `name list` and `status`.

A record outside the mesh's zone needs a domain that the host's owner has accepted (`smeg-cli name accept`). In the
JSON, `site` names the location of a shared subnet. `undecided` names may still get a single-label form on this host.
A record is exact, a wildcard, or forwarded (a split DNS domain). Its `base` is its name without the wildcard.
"""

from collections.abc import Iterator, Mapping
from ipaddress import IPv6Address

from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.names import NameList, NameRow, NameState
from smeg.commands.values import problem_row
from smeg.dns.external_domains import ExternalDomains
from smeg.dns.index import may_be_written
from smeg.documents.addresses import node_id
from smeg.errors import Problem
from smeg.messages import CheckResult, DnsRecordsApplied
from smeg.model.membership.name_resolution import names_of
from smeg.model.settings.dns_records import DnsRecord, RecordTarget, SubnetHost, full_name
from smeg.problems import names as problems
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.util.domains import closest, outermost
from smeg.util.notation import first_few

NameServices = Mapping[str, DnsRecordsApplied | None]
"""The actors that serve names on this host, `hosts` (/etc/hosts) and `dns`, each with its last report."""
_LOOKUP_FAILURES = {
    CheckResult.WITHOUT_FILES: ("the line `hosts` in /etc/nsswitch.conf lacks `files`", "files"),
    CheckResult.WITHOUT_DNS: ("the line `hosts` in /etc/nsswitch.conf lacks `dns`", "dns"),
    CheckResult.NOT_ASKED: ("its resolver does not query smeg-node", DEFAULT_REMEDY),
    CheckResult.DROPPED: ("its resolver queries smeg-node, but discards the answer", "dropped"),
    CheckResult.NO_ANSWER: ("a lookup through its resolver got an error or no answer", "no_answer"),
    CheckResult.NOT_FOUND: ("a lookup of a name in /etc/hosts did not give its address", "hosts"),
}
"""For each result of a test lookup: its message, and the name of the hint variant in the `ProblemKind`."""


class NamesReport:
    """Derives the state of each DNS record of one mesh from the reports of this host's name services."""

    def __init__(
        self,
        view: MeshView,
        external_domains: ExternalDomains,
        zone: str,
        services: NameServices,
        *,
        is_applied: bool,
        lacks_upstream: bool = False,
        has_proxy: bool = False,
    ) -> None:
        """`zone` is the DNS suffix of all meshes. `is_applied` says that all `services` serve the accepted domains."""
        self._view = view
        self._external_domains = external_domains
        self._zone = f"{view.name}.{zone}"
        self._services = services
        self._is_applied = is_applied
        self._lacks_upstream = lacks_upstream
        self._has_proxy = has_proxy
        self._records = view.facts.settings.dns_records

    def listed(self) -> NameList:
        view = self._view
        undecided = {label for report in self._services.values() if report is not None for label in report.undecided}
        return {
            "mesh": view.reference,
            "names": [self.row(record) for record in self._records.by_key.values()],
            "accepted": self._accepted_domains(),
            "applied": self._is_applied,
            "undecided": sorted(f"{label}.{self._zone}" for label in undecided & self._records.labels.keys()),
            "older_members": [],
            "notes": list(map(problem_row, self.notes())),
            "warnings": [],
        }

    def notes(self) -> Iterator[Problem]:
        view = self._view
        states = {record: self._state(record) for record in self._records.by_key.values()}
        if not view.facts.settings.merged_names.is_complete:
            message = f"an admin of {view.name} has signed DNS records that this node cannot read"
            yield problems.DNS_RECORDS_UNREADABLE.problem(message)

        unaccepted = outermost(record.base for record, state in states.items() if state == "not-accepted")
        if unaccepted:
            message = f"{view.name} has DNS records in {first_few(unaccepted)}, which this host has not accepted"
            yield problems.DOMAIN_NOT_ACCEPTED.problem(message, mesh=view.name, domain=unaccepted[0])

        missed = [full_name(record.key, self._zone) for record, state in states.items() if state == "needs-dns"]
        if missed:
            why = "because its hosts file gets only exact names with private addresses"
            yield problems.NAMES_NEED_DNS.problem(f"this host cannot resolve the names of {first_few(missed)}, {why}")

        not_found = [record for record, state in states.items() if state == "not-found"]
        yield from self._not_found_notes(not_found)

        accepted = self._accepted_domains()
        if self._lacks_upstream and accepted:
            yield problems.UPSTREAM_UNKNOWN.problem(
                f"public names in {first_few(accepted)} will fail once this host's resolver sends them to smeg-node, "
                "which knows no upstream DNS server"
            )
        yield from self._shadowed_name_notes()

    def _shadowed_name_notes(self) -> Iterator[Problem]:
        view = self._view
        records = self._records.labels
        if view.own is not None and view.is_member:
            for label in names_of(view.table[view.own]):
                if label in records and records[label].target != view.own:
                    message = f"{label}.{self._zone} does not resolve to this node, because a DNS record overrides it"
                    yield problems.NAME_SHADOWED_BY_RECORD.problem(message)

    def _accepted_domains(self) -> list[str]:
        return sorted(domain for domain, mesh in self._external_domains.accepted.items() if mesh == self._view.id)

    def _not_found_notes(self, records: list[DnsRecord]) -> Iterator[Problem]:
        """One note for each kind of failure."""
        subjects_by_result: dict[CheckResult, list[str]] = {}
        zone_result = _combine_results([_domain_result(report, self._zone) for report in self._services.values()])
        if zone_result in _LOOKUP_FAILURES:
            subjects_by_result[zone_result] = [f"the names in {self._zone}"]
            # If the whole zone fails, only the records outside it need naming.
            records = [record for record in records if record.is_external]

        names_by_result: dict[CheckResult, list[str]] = {}
        for record in records:
            if record_result := self._lookup_result(record):
                names_by_result.setdefault(record_result, []).append(full_name(record.key, self._zone))
        for result, names in names_by_result.items():
            subjects_by_result.setdefault(result, []).append(first_few(names))

        for result, subjects in subjects_by_result.items():
            cause, remedy = _LOOKUP_FAILURES[result]
            yield problems.NAMES_NOT_FOUND.problem(f"this host cannot resolve {' or '.join(subjects)}: {cause}", remedy)

    def row(self, record: DnsRecord) -> NameRow:
        if isinstance(record.target, SubnetHost):
            target = str(record.target.address)
            node = None
            site = record.target.site
        elif isinstance(record.target, IPv6Address):
            target = str(record.target)
            node = None
            site = ""
        else:
            target = self._view.display_name(record.target)
            node = node_id(record.target)
            site = record.forwarding.site
        service = self._view.facts.settings.service_addresses.get(record.key)
        return {
            "name": full_name(record.key, self._zone),
            "forwarded": record.is_forwarded,
            "target": target,
            "node": node,
            "site": site or None,
            "servers": [each.text(self._view.display_name) for each in record.servers] if record.is_forwarded else [],
            "served_by": list(map(self._view.display_name, service.providers)) if service is not None else [],
            "state": self._state(record),
        }

    def _exists(self, target: RecordTarget) -> bool:
        if isinstance(target, IPv6Address):
            return target in self._view.facts.bridged_targets
        if isinstance(target, SubnetHost):
            return self._view.facts.sites.address_of(target) is not None
        return target in self._view.table

    def _state(self, record: DnsRecord) -> NameState:
        if not any(self._exists(each.host) for each in record.servers):  # Without split DNS, that is just the target.
            return "no-target"
        if record.is_external and self._external_domains.mesh_of(record.base) != self._view.id:
            return "not-accepted"
        if record.is_external and record.is_exact and self._external_domains.is_endpoint(record.base):
            # The record is not served: its name is the host name of a member's endpoint, which a tunnel depends on.
            return "endpoint"
        if self._has_proxy:
            return "needs-kernel" if record.is_forwarded else "proxy-only"
        if not self._services:
            return "not-served"
        if "dns" not in self._services and not self._fits_hosts_file(record):
            return "needs-dns"
        result = self._lookup_result(record)
        if result is None:
            return "unchecked"
        return "active" if result is CheckResult.FOUND else "not-found"

    def _fits_hosts_file(self, record: DnsRecord) -> bool:
        if isinstance(record.target, IPv6Address):
            return record.is_exact and may_be_written(record.target)
        address = self._view.facts.sites.address_of(record.target) if isinstance(record.target, SubnetHost) else None
        return record.is_exact and (address is None or may_be_written(address))

    def _lookup_result(self, record: DnsRecord) -> CheckResult | None:
        """The result of the test lookup through this host's resolver. None until the record is served and tested."""
        results = []
        for source, report in self._services.items():
            if source == "dns" or self._fits_hosts_file(record):
                is_served = report is not None and (self._view.id, record) in report.records
                domain = record.base if source == "dns" and record.is_external else self._zone
                results.append(_domain_result(report, domain) if is_served else None)
        return _combine_results(results)


def _domain_result(report: DnsRecordsApplied | None, name: str) -> CheckResult | None:
    """The test result for the closest domain of a name. A daemon that cannot run such tests assumes success."""
    if report is None:
        return None
    if report.checks is None:
        return CheckResult.FOUND
    domain = closest(name, report.checks) or ""
    return report.checks.get(domain)


def _combine_results(results: list[CheckResult | None]) -> CheckResult | None:
    """Success if any service succeeds, and a failure only if all have failed."""
    if CheckResult.FOUND in results:
        return CheckResult.FOUND
    return results[0] if results and None not in results else None
