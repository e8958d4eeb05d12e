"""Signs the entries of service addresses, together with the providers' permissions to advertise the addresses.

An entry lists the permissions that were granted for it, and only those are revoked when it is dropped. An entry that
has lapsed, because its record was changed without it or a concurrent change has won, is dropped with the next change
of any DNS record.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from ipaddress import IPv4Network

from actors.mesh import restricting
from actors.mesh.admin.certificate_renewal import CertificateRenewer
from actors.mesh.admin.granting import changed_grant
from actors.mesh.changes import Change
from actors.mesh.context import MeshContext
from smeg.commands.admins import GrantRequest
from smeg.commands.values import Changed
from smeg.documents.certificates import Grant
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.documents.signed_settings import MAX_VALUE_BYTES
from smeg.documents.version_vectors import ChangeId, has_seen
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import mapped
from smeg.model.settings import name_merging, restrictions, service_addresses
from smeg.model.settings.service_addresses import Entries, ServiceAddress
from smeg.model.settings.setting_versions import vector_of
from smeg.util.replacing import replace

_Permission = tuple[NodeKey, IPv4Network]
_Signed = Change[Changed]
"""The documents, and whether certificates were offered. It has no response."""


class ServiceSigner:
    """Signs the service entries and permissions that one request changes. All methods raise `LocalError`."""

    def __init__(self, context: MeshContext, renewer: CertificateRenewer) -> None:
        self._context = context
        self._directory = context.directory
        self._renewer = renewer
        self._entries = service_addresses.union(context.facts.settings.service_versions)

    def sign_service(self, service: ServiceAddress, write: ChangeId) -> _Signed:
        """Sign the entry for this write of the service's record, and grant what its providers lack."""
        members = self._directory.all_members()
        lacking = [key for key in service.providers if not _allows(self._grant_of(members[key]), service.network)]
        granted_before = _granted(self._entries.values())
        granted = tuple(key for key in service.providers if key in lacking or (key, service.network) in granted_before)

        entries = {**self._still_needed(service.name), (service.name, write): replace(service, granted=granted)}
        to_revoke = self._ended_permissions(entries)

        previous = self._context.facts.settings.service_addresses.get(service.name)
        if previous is not None:
            # A provider that has these entries, but not the new record yet, must go on serving.
            previous_write = self._context.facts.settings.merged_names.writes[service.name].change
            entries[service.name, previous_write] = replace(previous, granted=())
        return self._sign(entries, {(key, service.network) for key in lacking}, to_revoke)

    def drop_ended(self, rewritten: str | None) -> _Signed:
        """Drop the lapsed entries, and that of the record `rewritten`, which is being changed or removed."""
        entries = self._still_needed(rewritten)
        to_revoke = self._ended_permissions(entries)
        rewrite_drops_entries = rewritten is not None and entries != self._entries
        if to_revoke or rewrite_drops_entries:
            return self._sign(entries, set(), to_revoke)
        return Change()

    def is_granted(self, service: ServiceAddress) -> bool:
        members = self._directory.all_members()
        return all(_allows(self._grant_of(members[key]), service.network) for key in service.providers)

    def _still_needed(self, rewritten: str | None) -> Entries:
        """The entries whose writes stay in force, or have not arrived here yet."""
        seen = vector_of(self._directory.setting(name_merging.SETTING).versions)
        writes = self._context.facts.settings.merged_names.writes
        in_force = {(key, each.change) for key, each in writes.items() if key != rewritten}
        ended = {(key, write) for key, write in self._entries if has_seen(seen, write)} - in_force
        return {entry_key: each for entry_key, each in self._entries.items() if entry_key not in ended}

    def _ended_permissions(self, remaining: Entries) -> set[_Permission]:
        needed = {(key, each.network) for each in remaining.values() for key in each.providers}
        return _granted(self._entries.values()) - needed

    def _sign(self, entries: Entries, to_grant: set[_Permission], to_revoke: set[_Permission]) -> _Signed:
        documents = [each for name in service_addresses.SETTINGS for each in self._sign_setting(name, entries)]
        permissions = self._change_permissions(to_grant, to_revoke)
        return replace(permissions, documents=(*documents, *permissions.documents))

    def _sign_setting(self, name: str, entries: Entries) -> tuple[bytes, ...]:
        """Sign those of `entries` that belong in this setting, unless it has just these."""
        state = self._directory.setting(name)
        belonging = {key: each for key, each in entries.items() if each.setting == name}
        if belonging == service_addresses.union(state.concurrent):
            return ()
        packed = service_addresses.pack(belonging)
        if len(packed) > MAX_VALUE_BYTES:
            message = f"the services would take more than {MAX_VALUE_BYTES} bytes"
            raise LocalError("too-many-names", message, "remove some with `smeg-cli name remove`")
        return self._context.setting_signer.sign_change(state, lambda _: packed).documents

    def _change_permissions(self, to_grant: set[_Permission], to_revoke: set[_Permission]) -> _Signed:
        """As with `grant` and `revoke`, a grant needs a new certificate, and a revocation a restriction."""
        members = self._directory.all_members()
        documents: list[bytes] = []
        required: list[tuple[Member, Grant]] = []
        optional: list[tuple[Member, Grant]] = []
        for key in sorted({key for key, _ in to_grant | to_revoke}):
            # A former member may return, as from a backup, so it loses the permission too.
            known = self._directory.inventory.nodes.get(key)
            if known is None:
                continue
            member = members.get(key, known.member)
            added = [network for node, network in to_grant if node == key]
            revoked = [network for node, network in to_revoke if node == key and self._is_revocable(member, network)]
            if not added and not revoked:
                continue

            grant = self._changed_grant(member, added, revoked)
            request = _request([*added, *revoked], revoke=bool(revoked))
            documents += self._sign_restriction(member, grant, request)
            if added:
                required.append((member, grant))
            elif key in members:
                optional.append((member, grant))

        # An offered certificate cannot be rolled back, so this comes after everything that may refuse the command.
        self._offer(required, optional)
        return Change(documents=tuple(documents), waits_for_annexes=bool(required or optional))

    def _sign_restriction(self, member: Member, grant: Grant, request: GrantRequest) -> tuple[bytes, ...]:
        restriction = restricting.with_requested_permissions(member.restriction, grant, request)
        setting = restrictions.Holder.of(member.certified).setting
        return restricting.sign_restriction(self._context, setting, member.restriction, restriction)

    def _offer(self, required: list[tuple[Member, Grant]], optional: list[tuple[Member, Grant]]) -> None:
        if not self._renewer.try_offer_all(required):
            hint = "name fewer new providers, and add the others with --replace when these are online"
            raise LocalError("busy", "too many nodes would be waiting for their new certificates", hint)
        for member, grant in optional:
            self._renewer.offer(member, grant, is_required=False)

    def _changed_grant(self, member: Member, added: list[IPv4Network], revoked: list[IPv4Network]) -> Grant:
        """It keeps the certificate's expiry, which may be meant to end the membership."""
        admin, _ = self._context.authority.admin()
        remaining = changed_grant(self._grant_of(member), _request(revoked, revoke=True))
        remaining = replace(remaining, expires=min(remaining.expires, admin.grant.expires))
        try:
            return changed_grant(remaining, _request(added, revoke=False))
        except LocalError as error:
            message = f"{member.record.name} cannot serve another address: {error.problem.message}"
            raise LocalError(error.problem.code, message, "choose another provider") from error

    def _is_revocable(self, member: Member, network: IPv4Network) -> bool:
        """False if the member has meanwhile been granted a wider prefix, which has to stay."""
        address = mapped(network)
        return not any(held != address and address.subnet_of(held) for held in self._grant_of(member).prefixes)

    def _grant_of(self, member: Member) -> Grant:
        return self._renewer.newest_grant(member)


def _allows(grant: Grant, network: IPv4Network) -> bool:
    return any(map(mapped(network).subnet_of, grant.prefixes))


def _granted(services: Iterable[ServiceAddress]) -> set[_Permission]:
    return {(key, each.network) for each in services for key in each.granted}


def _request(networks: Collection[IPv4Network], revoke: bool) -> GrantRequest:
    return {"mesh": "", "node": "", "prefixes": sorted(map(str, networks)), "revoke": revoke}
