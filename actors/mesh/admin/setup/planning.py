"""Lists the changes that give a mesh the entries of a set-up file, and signs nothing.

Each entry passes the checks of its command, in the mesh as the changes before it will have left it. An entry that the
mesh has already is not checked, so that a machine which is gone does not keep the rest of a file from being applied.
"""

from collections.abc import Callable, Iterator, Sequence

from actors.mesh.admin.dns_records import DnsRecordCommands, check_limits
from actors.mesh.admin.service_definitions import service_warnings
from actors.mesh.admin.setup.entries import MemberLabels, entry_of, section_of
from actors.mesh.context import MeshContext
from smeg.acl.bindings import holder_id
from smeg.commands.setup import (
    SECTIONS,
    EntryChange,
    EntryRemark,
    PlanRequest,
    SetupEntry,
    domain_request,
    record_request,
    service_request,
)
from smeg.dns.target_syntax import split_port
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.membership.name_resolution import canonical, names_of
from smeg.model.settings.dns_records import MAX_NAMES, DnsRecord, SubnetHost
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.util.dns_labels import readable
from smeg.util.domains import without_zone


class Planner:
    """`commands` makes the checks for a context. `is_foreign` says whether a key has another admin's later change."""

    def __init__(
        self,
        context: MeshContext,
        commands: Callable[[MeshContext], DnsRecordCommands],
        request: PlanRequest,
        is_foreign: Callable[[str], bool],
    ) -> None:
        self.changes: list[EntryChange] = []
        self.mistakes: list[EntryRemark] = []
        self.warnings: list[EntryRemark] = []
        self.bindings: dict[str, str] = {}
        self._settings = context.facts.settings
        self.services = dict(self._settings.service_addresses)
        self._records = dict(self._settings.dns_records.by_key)
        self._context = context
        self._commands = commands
        self._zones = commands(context).own_zones
        self._is_foreign = is_foreign
        self._mesh = context.directory.mesh_name
        self._labels = MemberLabels(context, request.get("rebind", ()))
        self._members = context.directory.all_members()
        self._explained: set[str] = set()
        self._faulty_services: set[str] = set()
        self._entries = request["entries"]
        if len(self._entries) > MAX_NAMES:
            self.mistakes.append({"entry": MAX_NAMES, "message": f"a mesh can have at most {MAX_NAMES} DNS records"})
            return

        indexes = self._indexes_by_key(request["sections"])
        self._remove_others(request["sections"], indexes)
        self._propose()
        for section in SECTIONS:
            for key, index in indexes.items():
                if self._entries[index]["section"] == section:
                    self._plan_entry(key, index)
        self._check_result()

    def _indexes_by_key(self, sections: Sequence[str]) -> dict[str, int]:
        commands = self._commands(self._context)
        found: dict[str, int] = {}
        for index, entry in enumerate(self._entries):
            try:
                parse = commands.parse_domain if entry["section"] == "splitDns" else commands.parse_key
                key = parse(entry["name"])
            except LocalError as error:
                self._refuse(index, str(error))
                continue
            present = section_of(self._records[key], self.services) if key in self._records else entry["section"]
            if key in found:
                self._refuse(index, f"is set twice; the first is under {self._entries[found[key]]['section']}")
            elif present not in sections:
                self._refuse(index, f"the mesh has this name under {present}, which this file leaves out")
            else:
                found[key] = index
        return found

    def _remove_others(self, sections: Sequence[str], indexes: dict[str, int]) -> None:
        for key, record in self._settings.dns_records.by_key.items():
            section = section_of(record, self._settings.service_addresses)
            stays = key in indexes and self._entries[indexes[key]]["section"] == section
            if section in sections and not stays:
                self._add_change(key, after=None, resolved=None)
                del self._records[key]
                self.services.pop(key, None)

    def _propose(self) -> None:
        """Let the next checks see the changes so far."""
        if self.changes:
            self._context = self._context.assuming(self._context.facts.with_names(self._records, self.services))

    def _plan_entry(self, key: str, index: int) -> None:
        entry = self._entries[index]
        labels = [self._label_in(each) for each in entry["targets"]]
        if entry["section"] != "services" and not self._faulty_services.isdisjoint(labels):
            return  # It would only be blamed for the mistake of that service.
        wanted: SetupEntry = {**entry, "targets": [self._with_id(each) for each in entry["targets"]]}
        self.warnings += self._explain_labels(labels, index)

        current = self._records.get(key)
        is_unchanged = current is not None and _is_same(wanted, entry_of(current, self.services, self._mesh))
        try:
            record = current if current is not None and is_unchanged else self._change(key, index, wanted)
        except LocalError as error:
            self._refuse(index, str(error))
            if entry["section"] == "services":
                self._faulty_services.add(key)
            return

        service = self.services.get(key)
        hosts = service.providers if service else [server.host for server in record.servers]
        for label, host in zip(dict.fromkeys(labels), dict.fromkeys(hosts), strict=False):
            if isinstance(host, bytes) and (label in self._labels.bound or self._is_called(host, label)):
                self.bindings[label] = holder_id(host)

    def _change(self, key: str, index: int, wanted: SetupEntry) -> DnsRecord:
        """Check an entry, and add its change unless it only has another spelling. Raises `LocalError`."""
        commands = self._commands(self._context)
        service: ServiceAddress | None = None
        if wanted["section"] == "services":
            service = commands.checked_service(service_request(self._mesh, wanted))
            record = service.record
            warnings = list(service_warnings(self._context, service))
        elif wanted["section"] == "splitDns":
            record = commands.checked_domain(domain_request(self._mesh, wanted))
            warnings = []
        else:
            record = commands.checked_record(record_request(self._mesh, wanted))
            warnings = commands.record_warnings(record)

        is_respelled = service.is_defined_like(self.services.get(key)) if service else record == self._records.get(key)
        if is_respelled:
            return record
        self.warnings += ({"entry": index, "message": each} for each in warnings)
        if service:
            self.services[key] = service
        self._add_change(key, self._entries[index], entry_of(record, self.services, self._mesh))
        self._records[key] = record
        if service:
            self._propose()
        return record

    def _add_change(self, key: str, after: SetupEntry | None, resolved: SetupEntry | None) -> None:
        record = self._records.get(key)
        before = self._labels.entry(record, self._settings.service_addresses, self._mesh) if record else None
        self.changes.append(
            EntryChange(before=before, after=after, resolved=resolved, overwrites=self._is_foreign(key))
        )

    def _label_in(self, target: str) -> str:
        host, _ = split_port(target)
        return canonical(without_zone(host, self._zones)).removesuffix(".")

    def _with_id(self, target: str) -> str:
        _, port = split_port(target)
        label = self._label_in(target)
        is_service = label in self.services and label not in self._labels.bound
        if label not in self._labels.keys or is_service:
            return target
        return node_id(self._labels.keys[label]) + (f":{port}" if port is not None else "")

    def _is_called(self, key: NodeKey, label: str) -> bool:
        return key in self._members and label in names_of(self._members[key])

    def _explain_labels(self, labels: Sequence[str], index: int) -> Iterator[EntryRemark]:
        """Say once of each name that it no longer is its machine's."""
        for label in labels:
            key = self._labels.bound.get(label)
            if key is None or self._is_called(key, label) or label in self._explained:
                continue
            self._explained.add(label)
            fate = f"is now called {self._members[key].record.name}" if key in self._members else "is gone"
            message = f"{label} {fate}, and this file still means that machine; for another, add --rebind {label}"
            yield {"entry": index, "message": readable(message)}

    def _check_result(self) -> None:
        removed = {(each.name, each.address) for each in self._settings.service_addresses.values()}
        removed -= {(each.name, each.address) for each in self.services.values()}
        for record in self._records.values():
            hosts = (server.host for server in record.servers if isinstance(server.host, SubnetHost))
            if service := next((host.site for host in hosts if (host.site, host.address) in removed), None):
                message = f"{record.key.removesuffix('.')} leads to the service {service}, which this file removes"
                self.warnings.append({"entry": None, "message": message})
        if self.changes:
            try:
                check_limits(self._records.values())
            except LocalError as error:
                self.mistakes.append({"entry": None, "message": str(error)})

    def _refuse(self, index: int, message: str) -> None:
        self.mistakes.append({"entry": index, "message": message})


def _is_same(wanted: SetupEntry, current: SetupEntry) -> bool:
    """The keys are equal, so the names need not be. A single address without a site keeps the one that it has."""
    may_omit_site = wanted["section"] == "records"
    site = wanted["site"] or (current["site"] if may_omit_site else "")
    return {**wanted, "name": current["name"], "site": site} == current
