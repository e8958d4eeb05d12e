"""The admins of a mesh, and which of their documents count. The `AdminChange`s in a replica decide this.

A removal by the root key always counts. A removal by an admin counts, unless that admin was removed itself, by a valid
removal that does not list the document as still valid. If admins remove each other, the one that has been an admin for
longer stays. So the answer depends on the documents alone, and not on their order.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from operator import is_

from immutables import Map

from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import PREFIX_BYTES
from smeg.documents.removes import AdminChange
from smeg.documents.signing import document_hash
from smeg.membership.certificate_store import CertificateStore
from smeg.membership.replica import Replica


@dataclass(frozen=True, slots=True)
class AdminRemoval:
    """All parts of the `AdminChange` that removes an admin. `change` is the first of them."""

    change: AdminChange
    about: bytes
    """The key of the removed admin."""
    by: AdminCertificate
    still_valid: frozenset[bytes]
    """The first 8 bytes of the hashes of the admin's documents that stay valid."""

    def covers(self, certificate: AdminCertificate) -> bool:
        return certificate.key == self.about and certificate.serial <= self.change.serial

    def voids(self, certificate: AdminCertificate, signed: bytes) -> bool:
        """Whether a document that was signed under this certificate is void. `signed` is its hash."""
        return self.covers(certificate) and signed[:PREFIX_BYTES] not in self.still_valid


class Admins:
    def __init__(self, replica: Replica, chain: CertificateStore) -> None:
        self._replica = replica
        self._chain = chain
        self._admin_changes: Map[NodeKey, AdminChange] | None = None
        self._removals: list[AdminRemoval] = []
        self._current: tuple[AdminCertificate, ...] = ()
        self._current_from: tuple[object, object] | None = None

    def is_in_force(self, admin: bytes, signed: bytes) -> bool:
        """Whether a document that was signed under an admin certificate counts. Both arguments are hashes."""
        if not self._replica.admin_changes:
            return True
        certificate = self._chain.issuer(admin)
        return not isinstance(certificate, AdminCertificate) or not any(
            removal.voids(certificate, signed) for removal in self._valid_removals()
        )

    def current(self) -> tuple[AdminCertificate, ...]:
        """The certificates of all current admins except the root key. The one that has been an admin for longest comes
        first.

        An admin with a renewed certificate appears with both certificates, the newer one later.
        """
        by = self._replica.admin_changes, self._chain.issuers
        if self._current_from is not None and all(map(is_, by, self._current_from)):
            return self._current
        removals = self._valid_removals() if self._replica.admin_changes else []
        found = [admin for admin in self._chain.issuers.values() if isinstance(admin, AdminCertificate)]
        left = [
            admin
            for admin in found
            if admin.key != admin.root and not any(removal.covers(admin) for removal in removals)
        ]
        self._current, self._current_from = tuple(sorted(left, key=_seniority)), by
        return self._current

    def _valid_removals(self) -> list[AdminRemoval]:
        if self._admin_changes is not self._replica.admin_changes:
            self._admin_changes = self._replica.admin_changes
            self._removals = _resolve(self._read(self._admin_changes.values()))
        return self._removals

    def _read(self, changes: Iterable[AdminChange]) -> list[AdminRemoval]:
        grouped: defaultdict[tuple[bytes, bytes, int, int], list[AdminChange]] = defaultdict(list)
        for change in changes:
            if not change.appoints:
                grouped[document_hash(change.admin), change.by, change.serial, change.parts].append(change)
        found: list[AdminRemoval] = []
        for (admin, signer, _, parts), documents in grouped.items():
            about, by = self._chain.issuer(admin), self._chain.issuer(signer)
            if len(documents) == parts and isinstance(about, AdminCertificate) and isinstance(by, AdminCertificate):
                first = min(documents, key=lambda change: change.part)
                found.append(
                    AdminRemoval(
                        first, about.key, by, frozenset[bytes]().union(*(each.still_valid for each in documents))
                    )
                )
        return sorted(found, key=lambda removal: (_seniority(removal.by), removal.change.hash))


def _seniority(admin: AdminCertificate) -> tuple[bool, int, int, bytes]:
    return admin.key != admin.root, admin.serial, admin.grant.expires, admin.document.hash


def _resolve(removals: list[AdminRemoval]) -> list[AdminRemoval]:
    """The removals that count. `removals` is sorted by the seniority of their signers."""
    valid: list[AdminRemoval] = []
    while removals:
        unchallenged = [removal for removal in removals if not any(_contests(other, removal) for other in removals)]
        accepted = unchallenged or removals[:1]
        valid += accepted
        removals = [
            removal
            for removal in removals
            if removal not in accepted and not any(_contests(one, removal) for one in accepted)
        ]
    return valid


def _contests(one: AdminRemoval, other: AdminRemoval) -> bool:
    """Whether `other` is void if `one` counts. No removal voids itself or one by the root key."""
    return one is not other and other.by.key != other.by.root and one.voids(other.by, other.change.hash)
