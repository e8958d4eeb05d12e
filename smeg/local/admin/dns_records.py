"""The commands by which an admin gives names and forwards domains. Each signs a new version of the setting."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypedDict, cast

from smeg.commands.names import (
    ADD_NAME,
    FORWARD_DOMAIN,
    REMOVE_NAME,
    AddRecordRequest,
    ChangedName,
    ForwardDomainRequest,
    RecordArguments,
    TargetArguments,
)
from smeg.documents.addresses import node_id
from smeg.documents.certificates import MAX_TIME
from smeg.documents.signed_settings import MAX_VALUE_BYTES
from smeg.documents.version_vectors import ChangeId
from smeg.domains import DEFAULT_ZONE, MAX_DOMAINS, closest
from smeg.errors import LocalError
from smeg.local.admin.name_targets import TargetFinder, members_denied_access
from smeg.local.changes import Change
from smeg.local.command_handlers import method_handles
from smeg.local.context import MeshContext
from smeg.model.membership.name_resolution import names_of
from smeg.model.settings import forwardings
from smeg.model.settings.dns_records import MAX_NAMES, WILDCARD, DnsRecord, DnsRecords, Forwarding, full_name, key_of
from smeg.model.settings.name_merging import SETTING, Decision, pack
from smeg.names.external_domains import endpoint_names
from smeg.names.record_warnings import access_denied_warning, incomplete_name_warnings, old_version_warnings

_MAKE_ROOM = "remove some with `smeg-cli name remove`; a wildcard can replace many names"


class HostZones(TypedDict):
    """Node adds these to the arguments, because the actors of one mesh do not know them."""

    zone: str
    """This host's `dnsZone`."""
    mesh_zones: list[str]
    """The zones of all meshes of this node."""


class DnsRecordCommands:
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._directory = context.directory

    @method_handles(ADD_NAME)
    def add(self, arguments: AddRecordRequest) -> Change[ChangedName]:
        name = self._finder(arguments).name(self._key(arguments["name"], arguments), arguments["target"])
        if name.is_outside and name.is_exact and "." not in name.base:
            raise LocalError("bad-argument", f"{name.key} is a top-level domain", "leave out the dot")
        if name.is_outside and name.is_exact and name.base in endpoint_names([self._directory.members]):
            message = f"{name.base} is the endpoint of a member, which must resolve without the mesh"
            raise LocalError("name-taken", message, "choose another name")
        change, zone = self._give(name, arguments), _zones(arguments)["zone"]
        assert change.response is not None
        change.response["warnings"] = list(
            incomplete_name_warnings(self._context.facts, name, self._directory.mesh_name, zone)
        )
        return change

    @method_handles(FORWARD_DOMAIN)
    def forward(self, arguments: ForwardDomainRequest) -> Change[ChangedName]:
        key = self._key(arguments["domain"].strip().removesuffix(".") + ".", arguments)
        if key.startswith(WILDCARD) or not key.endswith("."):
            message = "only a domain outside the zone of the mesh can be forwarded, and it needs no wildcard"
            raise LocalError("bad-argument", message, "give a domain such as office.lan")
        name = self._finder(arguments).forwarded_domain(key, arguments["target"], arguments.get("second"))
        context, members = self._context, self._directory.all_members()
        servers = {each: each.text(lambda node: members[node].record.name) for each in name.servers}
        refused = {each: members_denied_access(context, each) for each in servers}
        change = self._give(name, arguments)
        assert change.response is not None
        change.response["servers"] = list(servers.values())
        change.response["refused"] = list(dict.fromkeys(asker for askers in refused.values() for asker in askers))
        change.response["warnings"] = [
            *(access_denied_warning(askers, servers[each], each.port) for each, askers in refused.items() if askers),
            *old_version_warnings(context.facts, [name]),
        ]
        return change

    @method_handles(REMOVE_NAME)
    def remove(self, arguments: RecordArguments) -> Change[ChangedName]:
        key, decisions = self._key(arguments["name"], arguments), self._directory.facts.settings.merged_names.decisions
        # A forwarded domain may have a single label, such as `lan`.
        known = [decisions[each] for each in (key, f"{key}.") if each in decisions and (each == key or "." not in key)]
        if not known:
            message = f"there is no DNS record {self._full_name(key, arguments)}"
            raise LocalError("unknown-name", message, "`smeg-cli name list` shows the names")
        return self._decide(min(known, key=lambda each: each.name is None).key, None, arguments)

    def _finder(self, arguments: TargetArguments) -> TargetFinder:
        labels, apexes = (self._directory.mesh_name, self._context.mesh), (_zones(arguments)["zone"], DEFAULT_ZONE)
        zones = [f"{label}.{apex}" for label in labels for apex in apexes]
        return TargetFinder(self._context, zones, arguments.get("site"))

    def _key(self, text: str, arguments: Mapping[str, object]) -> str:
        """Raises `LocalError`, also if this node is no admin."""
        self._context.authority.require_admin()
        try:
            return key_of(text, (self._directory.mesh_name, self._context.mesh), _zones(arguments)["zone"])
        except ValueError as error:
            hint = "give a label such as wiki, or a full name such as wiki.example.org or '*.lab.example.org'"
            raise LocalError("bad-argument", f"the name {error}", hint) from None

    def _full_name(self, key: str, arguments: Mapping[str, object]) -> str:
        return full_name(key, f"{self._directory.mesh_name}.{_zones(arguments)['zone']}")

    def _give(self, name: DnsRecord, arguments: TargetArguments) -> Change[ChangedName]:
        zones, present = _zones(arguments), self._directory.facts.settings.given_names.by_key
        if name.is_outside and (name.base == zones["zone"] or closest(name.base, zones["mesh_zones"])):
            raise LocalError("bad-argument", f"{name.base} is reserved for the zones of meshes", "use another domain")
        if name.key not in present:
            self._check_is_unused(name.key)
            _check_limits(DnsRecords([*present.values(), name]))
        elif present[name.key] != name and not arguments.get("replace"):
            message = f"{self._full_name(name.key, arguments)} already has another target"
            raise LocalError("name-taken", message, "to change its target, add --replace")
        return self._decide(name.key, name, arguments)

    def _check_is_unused(self, key: str) -> None:
        members = self._directory.all_members()
        # After `rename`, the record with the new name may not be signed yet.
        if key == self._context.publisher.writer.wanted.name:
            raise LocalError("name-taken", f"{key} already resolves to the member {key}", "choose another name")
        for node, member in members.items():
            if key in (node_id(node), *names_of(member)):
                message = f"{key} already resolves to the member {member.record.name}"
                raise LocalError("name-taken", message, "choose another name")
        label, _, peer = key.partition(".")
        for serving, device in self._context.facts.devices.values():
            if device.name == label and (key == label or peer in names_of(members[device.first_peer or serving])):
                raise LocalError("name-taken", f"{key} already resolves to a device", "choose another name")

    def _decide(self, key: str, name: DnsRecord | None, arguments: Mapping[str, object]) -> Change[ChangedName]:
        """A decision that counts already is signed again only to settle a conflict."""
        signer, merged = self._context.setting_signer, self._directory.facts.settings.merged_names
        before = merged.decisions.get(key)
        response = ChangedName(
            name=self._full_name(key, arguments),
            domain=name.base if name is not None and name.is_outside else None,
            refused=[],
            servers=[],
            warnings=[],
            changed=before is None or before.name != name or key in merged.lost,
        )
        if not response["changed"]:
            return Change(response=response)
        admin = self._context.authority.admin()[0].document.hash
        # Whatever the clocks say, a decision is later than the decision that it replaces.
        at = min(max(signer.time(), before.at + 1 if before is not None else 0), MAX_TIME)

        def value(number: int) -> bytes:
            decisions = {**merged.decisions, key: Decision(key, name, (admin, number), at)}
            packed = pack(decisions)
            if len(packed) > MAX_VALUE_BYTES:
                packed = pack({its_key: each for its_key, each in decisions.items() if each.name is not None})
            if len(packed) > MAX_VALUE_BYTES:
                raise LocalError(
                    "too-many-names", f"the DNS records would take more than {MAX_VALUE_BYTES} bytes", _MAKE_ROOM
                )
            return packed

        signed = signer.sign_change(self._directory.setting(SETTING), value)
        if name is None or name.forwarding == Forwarding():
            return Change(documents=signed.documents, response=response)
        # The details come first, so that members rarely have the domain without them.
        documents = *self._sign_forwarding(name, (admin, signed.number)), *signed.documents
        return Change(documents=tuple(dict.fromkeys(documents)), response=response)

    def _sign_forwarding(self, name: DnsRecord, change: ChangeId) -> tuple[bytes, ...]:
        directory, state = self._directory, self._directory.setting(forwardings.SETTING)
        merged = directory.facts.settings.merged_names
        others = forwardings.still_needed(directory.setting(SETTING), merged, state.concurrent)
        packed = forwardings.pack({**others, (name.key, change): name.forwarding})
        if len(packed) > MAX_VALUE_BYTES:
            raise LocalError(
                "too-many-names", f"the DNS servers would take more than {MAX_VALUE_BYTES} bytes", _MAKE_ROOM
            )
        return self._context.setting_signer.sign_change(state, lambda _: packed).documents


def _zones(arguments: Mapping[str, object]) -> HostZones:
    return cast("HostZones", arguments)


def _check_limits(names: DnsRecords) -> None:
    if len(names.by_key) > MAX_NAMES:
        raise LocalError("too-many-names", f"a mesh can have at most {MAX_NAMES} DNS records", _MAKE_ROOM)
    if len(names.outside_domains()) > MAX_DOMAINS:
        raise LocalError("too-many-names", f"a mesh can use at most {MAX_DOMAINS} custom domains", _MAKE_ROOM)
