"""Adding and removing admins: the documents that are signed for this, and the list of admins.

The first admin has a key of its own, which is not the identity key of its node. That node is recognized by its
certificate: it has no countersignature, and its serial is that of the admin certificate, even after another admin has
renewed it.
"""

from __future__ import annotations

from dataclasses import replace
from math import inf
from typing import Any

from smeg import messages as m
from smeg.documents.addresses import node_id
from smeg.documents.admin_documents import seal_admin_change, seal_admin_removal
from smeg.documents.certificates import EVERYWHERE, AdminCertificate, Grant, Role, new_admin
from smeg.documents.keys import NodeKey, Secret
from smeg.documents.records import MAX_ADMITTED, MAX_PARTS, PREFIX_BYTES, Member
from smeg.documents.removes import AdminChange
from smeg.errors import LocalError
from smeg.local.authority import LIFETIME, Authority, integer_argument
from smeg.local.directory import MemberDirectory

COMMANDS = frozenset({"admin-list", "admin-add", "admin-remove"})
MAX_STILL_VALID = MAX_PARTS * MAX_ADMITTED
"""The most documents of a removed admin that can stay valid."""
Signed = tuple[tuple[bytes, ...], dict[str, Any]]
"""The documents to publish, and the answer."""


class Admins:
    def __init__(self, directory: MemberDirectory, authority: Authority) -> None:
        self._directory = directory
        self._authority = authority

    def handle(self, request: m.Request) -> Signed:
        """Carry out a request of `COMMANDS`. Raises `LocalError`."""
        node = str(request.arguments.get("node", ""))
        match request.command:
            case "admin-add":
                return self._add(node)
            case "admin-remove":
                return self._remove(node, integer_argument(request.arguments, "undo", 0, 0, LIFETIME))
        return (), {"mesh": self._authority.mesh, "admins": self._rows(), "root": self._authority.has_root()}

    def _rows(self) -> list[dict[str, Any]]:
        """All admins. The one that has been an admin for longest comes first."""
        rows = []
        newest = {admin.key: admin for admin in self._directory.admins}
        for admin in newest.values():
            holder = self.holder(admin)
            rows.append(
                {
                    "name": holder.record.name if holder is not None else "",
                    "node": node_id(holder.key) if holder is not None else "",
                    "key": node_id(admin.key),
                    "since": admin.serial,
                    "expires": admin.grant.expires,
                    "self": holder is not None and holder.key == self._directory.own,
                }
            )
        return rows

    def holder(self, admin: AdminCertificate) -> Member | None:
        """The member that holds the key of this admin; None if no member does."""
        everybody = self._directory.everybody()
        if admin.key in everybody:
            return everybody[admin.key]
        own_certificates = self._certificate_hashes(admin)
        found = [
            member
            for member in everybody.values()
            if member.certified.countersigner is None and member.certified.serial == admin.serial
        ]
        # Another admin could sign such a certificate for any node. So certificates that this admin signed itself take
        # precedence.
        found = [member for member in found if member.certified.admin in own_certificates] or found
        return found[0] if len(found) == 1 else None

    def holders(self) -> list[NodeKey]:
        """The nodes that are admins. The one that has been an admin for longest comes first."""
        found = (self.holder(admin) for admin in self._directory.admins)
        return list(dict.fromkeys(holder.key for holder in found if holder is not None))

    def founder(self) -> NodeKey | None:
        """The node that created the mesh, if it is still an admin and a member. Its admin key differs from its identity
        key, which is true of no other admin."""
        holders = ((admin, self.holder(admin)) for admin in self._directory.admins)
        return next((holder.key for admin, holder in holders if holder is not None and holder.key != admin.key), None)

    def first_up(self) -> NodeKey | None:
        """The first of `holders` whose daemon is up. It does the work that only one admin has to do."""
        return next((node for node in self.holders() if self._directory.is_up(node)), None)

    def _add(self, text: str) -> Signed:
        """Make a member an admin. Raises `LocalError`."""
        by, root = self._authority.root()
        target = self._directory.find_any(text)
        answer = {"admin": target.record.name, "node": node_id(target.key)}
        if any(holder is not None and holder.key == target.key for holder in map(self.holder, self._directory.admins)):
            return (), {**answer, "already": True}
        # If the member was an admin before, admin changes have ended its earlier certificates. The new one needs a
        # higher serial.
        ended = [change.serial + 1 for change in self._admin_changes() if self._is_about(change, target)]
        serial, expires = max([self._authority.wall(), *ended]), self._authority.wall() + LIFETIME
        certificate = self._authority.verifier.read(
            new_admin(root, target.key, serial, Grant(Role.PEER, EVERYWHERE, True, expires)).raw
        )
        assert isinstance(certificate, AdminCertificate)
        change = seal_admin_change(self._authority.mesh, certificate, by.document, root, appoints=True)
        return (by.document.raw, change.raw), answer

    def renew_certificates(self) -> list[tuple[bytes, ...]]:
        """Documents that renew the certificates of admins after half of their time. Only the root key can sign them."""
        if not self._authority.has_root():
            return []
        by, root = self._authority.root()
        newest = {admin.key: admin for admin in self._directory.admins}
        wall = self._authority.wall()
        found: list[tuple[bytes, ...]] = []
        for admin in newest.values():
            if 2 * (admin.grant.expires - wall) < LIFETIME:
                grant = replace(admin.grant, expires=wall + LIFETIME)
                # The serial says since when a node has been an admin, so it stays the same.
                certificate = self._authority.verifier.read(new_admin(root, admin.key, admin.serial, grant).raw)
                assert isinstance(certificate, AdminCertificate)
                change = seal_admin_change(self._authority.mesh, certificate, by.document, root, wall, appoints=True)
                found.append((by.document.raw, change.raw))
        return found

    def _admin_changes(self) -> list[AdminChange]:
        return [evict for evict in self._directory.evicts.values() if isinstance(evict, AdminChange)]

    def _is_about(self, change: AdminChange, target: Member) -> bool:
        about = self._authority.verifier.read(change.admin)
        return isinstance(about, AdminCertificate) and about.key == target.key

    def _remove(self, text: str, undo: int) -> Signed:
        """Remove an admin, and void what it has signed in the last `undo` seconds. Raises `LocalError`."""
        admin = self._find(text)
        if all(other.key == admin.key for other in self._directory.admins):
            hint = "make another member an admin first: `smeg-cli admin add`"
            raise LocalError("last-admin", f"{text} is the only admin", hint)
        holder = self.holder(admin)
        answer = {"removed": holder.record.name if holder is not None else "", "key": node_id(admin.key)}
        return self._sign_removal(admin, undo), answer

    def remove_if_admin(self, member: Member) -> tuple[bytes, ...]:
        """The documents that remove the admin on a node that is being evicted. Empty if the node is no admin, or if its
        admin key is the one that signs here."""
        found = [admin for admin in self._directory.admins if self.holder(admin) == member]
        by, _ = self._signer()
        return tuple(raw for admin in found if admin.key != by.key for raw in self._sign_removal(admin, 0))

    def _find(self, text: str) -> AdminCertificate:
        """The newest certificate of an admin, found by its node or by the beginning of its key's id."""
        admins = self._directory.admins[::-1]
        named = [admin for admin in admins if len(text) >= 4 and node_id(admin.key).startswith(text)]
        if not named:
            target = self._directory.find_any(text)
            named = [admin for admin in admins if self.holder(admin) == target]
        if not named:
            raise LocalError("not-an-admin", f"{text} is not an admin", "`smeg-cli admin list` shows who is")
        return named[0]

    def _signer(self) -> tuple[AdminCertificate, Secret]:
        """The root key if it is on this node, because no admin can contest what it signs. Otherwise this node's admin
        key."""
        try:
            return self._authority.root()
        except LocalError:
            return self._authority.admin()

    def _sign_removal(self, admin: AdminCertificate, undo: int) -> tuple[bytes, ...]:
        """The documents that remove an admin. They list which of the admin's own documents stay valid."""
        by, seed = self._signer()
        still_valid = self._documents_in_use(admin, self._authority.wall() - undo if undo else None)
        own = self._directory.everybody().get(self._directory.own)
        if own is not None and any(
            certified.admin in self._certificate_hashes(admin)
            and (certified.invite or certified.certificate)[:PREFIX_BYTES] not in still_valid
            for certified in own.certified.with_ancestors()
        ):
            raise LocalError(
                "undo-self", "this would remove this node from the mesh, too", "undo less, and evict the other nodes"
            )
        if len(still_valid) > MAX_STILL_VALID:
            count = len(still_valid)
            message = f"this admin has signed {count} documents that are in use, and the limit is {MAX_STILL_VALID}"
            hint = "undo what it did lately (`smeg-cli admin remove --undo`), or make a new mesh"
            raise LocalError("too-many-admitted", message, hint)
        changes = seal_admin_removal(
            self._authority.mesh, admin, by.document, seed, self._authority.wall(), still_valid
        )
        return by.document.raw, *(change.raw for change in changes)

    def _certificate_hashes(self, admin: AdminCertificate) -> frozenset[bytes]:
        """The hashes of all certificates that this admin's key ever had. The end of the newest one ends the earlier
        ones, too."""
        all_certificates = (
            *self._directory.admins,
            *map(self._authority.verifier.read, {change.admin for change in self._admin_changes()}),
        )
        return frozenset(
            each.document.hash
            for each in all_certificates
            if isinstance(each, AdminCertificate) and each.key == admin.key
        )

    def _documents_in_use(self, admin: AdminCertificate, until: int | None) -> frozenset[bytes]:
        """The prefixes of the hashes of all documents that this admin has signed and that are in use. With `until`,
        only of those that were in use at that time."""
        certificates = self._certificate_hashes(admin)
        limit = inf if until is None else until
        found = {
            (certified.invite or certified.certificate)[:PREFIX_BYTES]
            for member in self._directory.everybody().values()
            for certified in member.certified.with_ancestors()
            if certified.admin in certificates and certified.serial <= limit
        }
        evicts = [each for each in self._directory.evicts.values() if each.by in certificates and each.at <= limit]
        return frozenset(found | {each.hash[:PREFIX_BYTES] for each in evicts})
