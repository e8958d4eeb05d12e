"""Handles the commands by which an admin adds and removes DNS records, split DNS domains and service addresses.

All records are one mesh-wide setting: a last-writer-wins map from a record's key to a `RecordWrite`, which has the
record or a tombstone. A key is relative to the mesh's zone, or ends in a dot if the name is outside that zone. Without
wildcard and final dot, it is the record's `base`. A *site* names a location, and so tells overlapping subnets apart.
"""

from collections.abc import Iterable, Mapping, Sequence
from ipaddress import IPv4Address, IPv6Address, ip_network

from actors.mesh.admin.name_targets import TargetFinder
from actors.mesh.admin.service_definitions import define_service, service_changes, service_warnings
from actors.mesh.admin.service_signing import ServiceSigner
from actors.mesh.changes import Change
from actors.mesh.command_handlers import method_handles
from actors.mesh.context import MeshContext
from smeg.acl.effective_rules import effective_rules
from smeg.acl.entities import Kind, known_entities
from smeg.acl.services import read_service
from smeg.acl.verdicts import Evaluator
from smeg.commands import names as commands
from smeg.dns.external_domains import endpoint_names
from smeg.dns.record_warnings import access_denied_warning, incomplete_name_warnings, lost_service_warnings, meant_name
from smeg.documents.addresses import node_id
from smeg.documents.certificates import MAX_TIME
from smeg.documents.keys import NodeKey
from smeg.documents.signed_settings import MAX_VALUE_BYTES
from smeg.documents.version_vectors import ChangeId
from smeg.errors import LocalError, about_field
from smeg.model.membership.name_resolution import names_of
from smeg.model.settings import dns_records, service_addresses, split_dns_options
from smeg.model.settings.dns_records import MAX_NAMES, WILDCARD, DnsRecord, DnsRecords, SplitDnsOptions, SubnetHost
from smeg.model.settings.name_merging import SETTING, RecordWrite, pack
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.util.domains import DEFAULT_ZONE, MAX_DOMAINS, closest, without_zone


class DnsRecordCommands:
    """Handles one request. `zone` is this host's `dnsZone`, and `mesh_zones` are the zones of all its meshes."""

    def __init__(self, context: MeshContext, zone: str, mesh_zones: Sequence[str]) -> None:
        self._context = context
        self._directory = context.directory
        self._zone = zone
        self._mesh_zones = mesh_zones

    @method_handles(commands.ADD_NAME)
    def add(self, arguments: commands.AddRecordRequest) -> Change[commands.ChangedName]:
        self._context.authority.require_admin()
        record = self.checked_record(arguments)
        documents, response = self._write(record.key, record)
        response["warnings"] += self.record_warnings(record)
        return self._with_ended_services(record.key, documents, response)

    def checked_record(self, arguments: commands.AddRecordRequest) -> DnsRecord:
        record = self._finder(arguments).address_record(self.parse_key(arguments["name"]), arguments["target"])
        is_exact_external = record.is_external and record.is_exact
        if is_exact_external and "." not in record.base:
            raise LocalError("bad-argument", f"{record.key} is a top-level domain", "leave out the dot")
        if is_exact_external and record.base in endpoint_names([self._directory.members]):
            message = f"{record.base} is the endpoint of a member, which must resolve without the mesh"
            raise LocalError("name-taken", message, "choose another name")
        self._check_can_add(record, arguments.get("replace", False))
        return record

    def record_warnings(self, record: DnsRecord) -> list[str]:
        return list(incomplete_name_warnings(self._context.facts, record, self._directory.mesh_name, self._zone))

    @method_handles(commands.CHECK_NAME)
    def preview(self, arguments: commands.RecordArguments) -> Change[commands.NamePreview]:
        facts = self._context.facts
        key = self.parse_key(arguments["name"])
        meant = meant_name(facts, key, self._directory.mesh_name, self._zone)
        warnings = list(lost_service_warnings(facts, key))
        return Change(response=commands.NamePreview(name=self._full_name(key), meant=meant, warnings=warnings))

    def checked_service(self, arguments: commands.AddServiceAddressRequest) -> ServiceAddress:
        providers = [without_zone(each, self.own_zones) for each in arguments.get("providers") or ()]
        key = self.parse_key(arguments["name"])
        service = define_service(self._context, key, {**arguments, "providers": providers})
        current = self._context.facts.settings.service_addresses.get(service.name)
        if current is None:
            self._check_is_unused(service.record)
        elif not service.is_defined_like(current) and not arguments.get("replace"):
            message = f"{self._full_name(service.name)} is already a service, and this would change it"
            raise LocalError("name-taken", message, "to change it, add --replace").about("replace")
        self._check_can_add(service.record, arguments.get("replace", False))
        return service

    @method_handles(commands.ADD_SERVICE_ADDRESS)
    def add_service(self, arguments: commands.AddServiceAddressRequest) -> Change[commands.ChangedServiceAddress]:
        """Repeating the command resolves a conflict."""
        self._context.authority.require_admin()
        settings = self._context.facts.settings
        service = self.checked_service(arguments)
        current = settings.service_addresses.get(service.name)
        is_redefined = not service.is_defined_like(current)

        lost_services = service_addresses.lost_changes(settings.merged_names, settings.service_versions)
        has_conflict = service.name in settings.merged_names.lost | lost_services
        response = commands.ChangedServiceAddress(
            name=self._full_name(service.name),
            address=str(service.address),
            ports=service.port_texts,
            warnings=list(service_warnings(self._context, service)),
            changes=service_changes(self._context, service),
            replaced=self._describe(service.name) if current is None else None,
            changed=is_redefined or has_conflict,
        )
        if not response["changed"]:
            return Change(response=response)

        write, documents = self._sign_write(service.name, service.record)
        entry = ServiceSigner(self._context).sign_service(service, write)
        # Publish the entry first. Otherwise a provider would briefly see the record without it, and stop serving.
        documents = tuple(dict.fromkeys((*entry, *documents)))
        return Change(documents=documents, response=response)

    @method_handles(commands.FORWARD_DOMAIN)
    def forward(self, arguments: commands.ForwardDomainRequest) -> Change[commands.ChangedName]:
        self._context.authority.require_admin()
        record = self.checked_domain(arguments)
        members = self._directory.all_members()
        documents, response = self._write(record.key, record)

        for server in record.servers:
            text = server.text(lambda node: members[node].record.name)
            response["servers"].append(text)
            if refused := members_denied_access(self._context, server):
                response["refused"] = list(dict.fromkeys([*response["refused"], *refused]))
                response["warnings"].append(access_denied_warning(refused, text, server.port))

        return self._with_ended_services(record.key, documents, response)

    def checked_domain(self, arguments: commands.ForwardDomainRequest) -> DnsRecord:
        key = self.parse_domain(arguments["domain"])
        record = self._finder(arguments).split_dns_record(key, arguments["target"], arguments.get("second"))
        self._check_can_add(record, arguments.get("replace", False))
        return record

    def parse_domain(self, text: str) -> str:
        key = self.parse_key(text.strip().removesuffix(".") + ".")
        if key.startswith(WILDCARD) or not key.endswith("."):
            message = "only a domain outside the zone of the mesh can be forwarded, and it needs no wildcard"
            raise LocalError("bad-argument", message, "give a domain such as office.lan")
        return key

    @method_handles(commands.REMOVE_NAME)
    def remove(self, arguments: commands.RecordArguments) -> Change[commands.ChangedName]:
        self._context.authority.require_admin()
        key = self.parse_key(arguments["name"])
        writes = self._directory.facts.settings.merged_names.writes
        # A split DNS domain may have a single label, such as `lan`.
        candidates = (key,) if "." in key else (key, f"{key}.")
        known = [writes[each] for each in candidates if each in writes]
        if not known:
            message = f"there is no DNS record {self._full_name(key)}"
            raise LocalError("unknown-name", message, "`smeg-cli name list` shows the names")
        live = [each for each in known if each.record is not None]
        key = (live or known)[0].key
        return self._with_ended_services(key, *self._write(key, None))

    def _with_ended_services(
        self, key: str, documents: tuple[bytes, ...], response: commands.ChangedName
    ) -> Change[commands.ChangedName]:
        """Complete a write of `key`: drop the entries of the services that have ended."""
        ended = ServiceSigner(self._context).drop_ended(key) if response["changed"] else ()
        if response["replaced"]:
            response["warnings"] += lost_service_warnings(self._context.facts, key)
        return Change(documents=tuple(dict.fromkeys((*documents, *ended))), response=response)

    @property
    def own_zones(self) -> list[str]:
        """The suffixes that may follow the name of a member."""
        labels = (self._directory.mesh_name, self._context.mesh)
        return [f"{label}.{apex}" for label in labels for apex in (self._zone, DEFAULT_ZONE)]

    def _finder(self, arguments: commands.TargetArguments) -> TargetFinder:
        return TargetFinder(self._context, self.own_zones, arguments.get("site"))

    @about_field("name")
    def parse_key(self, text: str) -> str:
        try:
            return dns_records.key_of(text, (self._directory.mesh_name, self._context.mesh), self._zone)
        except ValueError as error:
            hint = "give a label such as wiki, or a full name such as wiki.example.org or '*.lab.example.org'"
            raise LocalError("bad-argument", f"the name {error}", hint) from None

    def _full_name(self, key: str) -> str:
        return dns_records.full_name(key, f"{self._directory.mesh_name}.{self._zone}")

    def _describe(self, key: str) -> str | None:
        """What the record `key` is now, such as "a name for nas"."""
        settings = self._directory.facts.settings
        record = settings.dns_records.by_key.get(key)
        if record is None:
            return None
        members = self._directory.all_members()

        def name_of(node: NodeKey) -> str:
            return members[node].record.name if node in members else "a former member"

        if service := settings.service_addresses.get(key):
            return f"a service on {', '.join(map(name_of, service.providers))}"
        targets = " and ".join(server.text(name_of) for server in record.servers)
        return f"forwarded to {targets}" if record.is_forwarded else f"a name for {targets}"

    def _check_can_add(self, record: DnsRecord, may_replace: bool) -> None:
        current = self._directory.facts.settings.dns_records.by_key
        if record.is_external and (record.base == self._zone or closest(record.base, self._mesh_zones)):
            raise LocalError("bad-argument", f"{record.base} is reserved for the zones of meshes", "use another domain")
        if current.get(record.key) != record:
            self._check_is_unused(record)
        if record.key not in current:
            _check_counts(DnsRecords([*current.values(), record]))
        elif current[record.key] != record and not may_replace:
            if record.key in self._directory.facts.settings.service_addresses:
                hint = "choose another name; or add --replace, which ends its failover"
                message = f"{self._full_name(record.key)} is already a service"
                reason = f"{self._full_name(record.key)} is {self._describe(record.key)}, and this ends its failover"
                reasons = reason, *lost_service_warnings(self._context.facts, record.key)
                raise LocalError("name-taken", message, hint).about("replace", "; ".join(reasons))
            message = f"{self._full_name(record.key)} already has another target: it is {self._describe(record.key)}"
            raise LocalError("name-taken", message, "to change its target, add --replace").about("replace")

    @about_field("name")
    def _check_is_unused(self, record: DnsRecord) -> None:
        """A name in use may only be pinned to a member that has it."""
        key = record.key
        members = self._directory.all_members()
        target = next((each for node, each in members.items() if node == record.target), None)
        if target is not None and key in names_of(target):
            devices = self._context.facts.devices.values()
            if target.is_temporary and any(device.name == key for _, device in devices):
                message = f"{key} is the name of a device, and the record would give it to a temporary member"
                hint = "a record cannot point at a device; rename or evict that member"
                raise LocalError("name-taken", message, hint)
            return

        # After `rename`, the node record with the new name may not be signed yet.
        if key == self._context.publisher.writer.wanted.name:
            raise LocalError("name-taken", f"{key} already resolves to the member {key}", "choose another name")
        for node, member in members.items():
            if key in (node_id(node), *names_of(member)):
                message = f"{key} already resolves to the member {member.record.name}"
                raise LocalError("name-taken", message, "choose another name")

        # A device resolves both as DEVICE and as DEVICE.PEER.
        label, _, peer = key.partition(".")
        for serving, device in self._context.facts.devices.values():
            if device.name != label:
                continue
            primary_peer = device.primary_peer or serving
            if key == label or peer in names_of(members[primary_peer]):
                raise LocalError("name-taken", f"{key} already resolves to a device", "choose another name")

    def _write(self, key: str, record: DnsRecord | None) -> tuple[tuple[bytes, ...], commands.ChangedName]:
        """Sign the record, or a tombstone for None. An unchanged entry is signed only to resolve a conflict."""
        merged = self._directory.facts.settings.merged_names
        has_conflict = key in merged.lost
        is_changed = key not in merged.writes or merged.writes[key].record != record or has_conflict
        response = commands.ChangedName(
            name=self._full_name(key),
            domain=record.base if record is not None and record.is_external else None,
            refused=[],
            servers=[],
            warnings=[],
            replaced=self._describe(key) if key in merged.writes and merged.writes[key].record != record else None,
            changed=is_changed,
        )
        return (self._sign(key, record) if is_changed else ()), response

    def _sign(self, key: str, record: DnsRecord | None) -> tuple[bytes, ...]:
        write, documents = self._sign_write(key, record)
        if record is None or record.forwarding == SplitDnsOptions():
            return documents
        # Publish the port, site and second server first, so that members rarely have the domain without them.
        return tuple(dict.fromkeys((*self._sign_dns_options(record, write), *documents)))

    def _sign_write(self, key: str, record: DnsRecord | None) -> tuple[ChangeId, tuple[bytes, ...]]:
        signer = self._context.setting_signer
        writes = self._directory.facts.settings.merged_names.writes
        certificate, _ = self._context.authority.admin()
        admin = certificate.document.hash
        # Whatever the clocks say, a write is later than the write that it replaces.
        earliest = writes[key].at + 1 if key in writes else 0
        at = min(max(signer.mesh_time(), earliest), MAX_TIME)
        signed = signer.sign_change(
            self._directory.setting(SETTING),
            value=lambda number: _pack_within_limit({**writes, key: RecordWrite(key, record, (admin, number), at)}),
        )
        return (admin, signed.number), signed.documents

    def _sign_dns_options(self, record: DnsRecord, change: ChangeId) -> tuple[bytes, ...]:
        directory = self._directory
        state = self._directory.setting(split_dns_options.SETTING)
        merged = directory.facts.settings.merged_names
        others = split_dns_options.still_needed(directory.setting(SETTING), merged, state.concurrent)
        packed = split_dns_options.pack({**others, (record.key, change): record.forwarding})
        if len(packed) > MAX_VALUE_BYTES:
            raise _too_many(f"the DNS servers would take more than {MAX_VALUE_BYTES} bytes")
        return self._context.setting_signer.sign_change(state, lambda _: packed).documents


def members_denied_access(context: MeshContext, server: dns_records.DnsServer) -> list[str]:
    """The names of the members that the access rules block from a DNS server by UDP or TCP."""
    directory = context.directory
    facts = context.facts
    host = server.host
    rules = effective_rules(facts)
    address: IPv4Address | IPv6Address | None
    if isinstance(host, SubnetHost):
        address = facts.sites.address_of(host)
    else:
        address = host if isinstance(host, IPv6Address) else directory.all_members()[host].address
    if rules.is_open or address is None:
        return []

    access = rules.access(known_entities(facts))
    evaluator = Evaluator(access, asked=())  # A `side` is the source or destination of a connection.
    target = next(iter(evaluator.sides_at(ip_network(address), is_source=False)), None)
    if target is None:
        return []

    ports = read_service(f"{server.port}/udp"), read_service(f"{server.port}/tcp")
    denied = []
    for index, entity in enumerate(access.entities):
        if entity.kind is not Kind.MEMBER:
            continue
        source = evaluator.side(index)
        if not all(evaluator.verdict(source, target, port).allowed for port in ports):
            denied.append(entity.name)
    return denied


def check_limits(records: Iterable[DnsRecord]) -> None:
    """Raises `LocalError` if a mesh cannot have all of these."""
    indexed = DnsRecords(records)
    _check_counts(indexed)
    numbered = enumerate(indexed.by_key.items())
    _pack_within_limit({key: RecordWrite(key, record, (b"", number), number) for number, (key, record) in numbered})


def _check_counts(records: DnsRecords) -> None:
    if len(records.by_key) > MAX_NAMES:
        raise _too_many(f"a mesh can have at most {MAX_NAMES} DNS records")
    if len(records.external_domains()) > MAX_DOMAINS:
        raise _too_many(f"a mesh can use at most {MAX_DOMAINS} custom domains")


def _pack_within_limit(writes: Mapping[str, RecordWrite]) -> bytes:
    """Pack the writes, leaving out the tombstones if they do not fit."""
    packed = pack(writes)
    if len(packed) > MAX_VALUE_BYTES:
        packed = pack({key: each for key, each in writes.items() if each.record is not None})
    if len(packed) > MAX_VALUE_BYTES:
        raise _too_many(f"the DNS records would take more than {MAX_VALUE_BYTES} bytes")
    return packed


def _too_many(message: str) -> LocalError:
    hint = "remove some with `smeg-cli name remove`; a wildcard can replace many names"
    return LocalError("too-many-names", message, hint)
