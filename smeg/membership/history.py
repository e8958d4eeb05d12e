"""The history of a mesh: who was admitted, changed, evicted or made admin, when, and who signed that.

It follows from the signed documents that every member keeps. For each node only the latest admission, change, eviction
and leave are known, so the history cannot grow beyond the replica. Admins sign lists of the entries that they know
(`smeg.local.admin_duties`). So nobody can leave out an entry unnoticed, and the documents alone prove the history.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from hashlib import blake2b
from typing import Any

from smeg.documents.addresses import node_id
from smeg.documents.admin_documents import is_expiry
from smeg.documents.certificates import AdminCertificate, Countersignature, Grant, InviteCertificate, NodeCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import PREFIX_BYTES
from smeg.documents.removes import (
    HISTORY_LISTS,
    AdminChange,
    HistoryList,
    InviteEnd,
    LastingEviction,
    NodeEviction,
    SettingPart,
    history_list_key,
)
from smeg.documents.signing import document_hash
from smeg.membership.certificate_store import certificates
from smeg.membership.ledger import Ledger
from smeg.model.enforced_rules import SETTING

ADDED, REMOVED, CHANGED, RULES = "admin-added", "admin-removed", "changed", "rules-changed"


@dataclass(frozen=True, slots=True)
class HistoryEntry:
    at: int
    """seconds since 1970, by the clock of the signer; 0 if the document does not say, as in release 1."""
    what: str
    """`admitted`, `changed`, `evicted`, `left`, `admin-added`, `admin-removed`, `token-cancelled` or
    `rules-changed`."""
    about: bytes
    """The key of the node or admin. For a token, the first 8 bytes of the invite's hash."""
    by: bytes
    """The key that signed it."""
    detail: str = ""

    @property
    def id(self) -> bytes:
        """The same on all members. If a later entry replaces this one, it has the same id."""
        by = self.by if self.what in (ADDED, REMOVED) else b""
        return blake2b(self.what.encode() + b"\0" + self.about + by, digest_size=PREFIX_BYTES).digest()


def entries(ledger: Ledger) -> list[HistoryEntry]:
    """All entries, the oldest first."""
    found = [*_node_entries(ledger), *_admin_entries(ledger)]
    return sorted(found, key=lambda entry: (entry.at, entry.what, entry.about, entry.by))


def _node_entries(ledger: Ledger) -> Iterator[HistoryEntry]:
    """The entries for nodes that were admitted, were changed, or left."""
    for node, record in ledger.replica.records.items():
        certified = ledger.chain.certified(record.credential)
        if certified is None:
            continue
        read = [ledger.verifier.read(raw) for raw in certificates(certified, ledger.mesh)]
        certificate, admin = read[0], ledger.chain.issuer(certified.admin)
        assert isinstance(certificate, NodeCertificate)
        assert isinstance(admin, AdminCertificate)
        countersigner, renewal = certified.countersigner or admin.key, certificate.renewal
        last = read[-1]
        at = last.at if isinstance(last, Countersignature) else certified.serial
        yield HistoryEntry(at, "admitted", node, countersigner)
        if renewal is not None:
            rekeyed = ", new WireGuard key" if renewal.former is not None else ""
            yield HistoryEntry(renewal.at, CHANGED, node, admin.key, _describe_grant(certified.grant) + rekeyed)
    for node, leave in ledger.replica.leaves.items():
        yield HistoryEntry(leave.at, "left", node, node)


def _admin_entries(ledger: Ledger) -> Iterator[HistoryEntry]:
    """The entries for documents that admins and the root key have signed."""
    appointed = set()
    for document in ledger.replica.admin_documents.values():
        by = ledger.chain.issuer(document.by)
        at, signer = document.at, by.key if by is not None else b""
        # Of a change with several parts, only the first one is an entry.
        match document:
            case AdminChange(part=0) if (about := ledger.chain.issuer(document_hash(document.admin))) is not None:
                appointed.update([about.key] if document.appoints else [])
                yield HistoryEntry(at or about.serial, ADDED if document.appoints else REMOVED, about.key, signer)
            case SettingPart(part=0) if document.setting == SETTING:
                yield HistoryEntry(at, RULES, signer, signer, f"version {document.serial}")
            case InviteEnd():
                invite = ledger.chain.issuer(document.invite)
                expired = isinstance(invite, InviteCertificate) and is_expiry(document, invite)
                detail = "it had expired" if expired else ""
                yield HistoryEntry(at, "token-cancelled", document.invite[:PREFIX_BYTES], signer, detail)
            case NodeEviction() if not isinstance(document, LastingEviction):
                yield HistoryEntry(at, "evicted", document.node, signer, document.reason)
    for admin in ledger.chain.issuers.values():
        if isinstance(admin, AdminCertificate) and admin.key != admin.root and admin.key not in appointed:
            # The first admin was not appointed by an admin change, but came with the mesh.
            appointed.add(admin.key)
            yield HistoryEntry(admin.serial, ADDED, admin.key, admin.root)


def _describe_grant(grant: Grant) -> str:
    exit_too = ", exit" if grant.exit else ""
    return f"{grant.role.value}{exit_too}{''.join(f', {prefix}' for prefix in grant.prefixes)}"


def ids(found: Iterable[HistoryEntry]) -> frozenset[bytes]:
    """The ids of the entries that an admin lists. Changes are not listed: nobody can leave one out, because the record
    of the node names the new certificate. Changed rules are not either, because older versions do not know them."""
    return frozenset(entry.id for entry in found if entry.what not in (CHANGED, RULES))


def lacking(ledger: Ledger, found: Iterable[HistoryEntry]) -> tuple[int, int]:
    """How many entries in the lists of the admins are missing here, and when the newest list was signed (0 if there is
    none)."""
    admins, documents = ledger.roster.admins(), ledger.replica.admin_documents
    keys = (history_list_key(admin.key, part) for admin in admins for part in range(1, HISTORY_LISTS + 1))
    lists = [each for each in map(documents.get, keys) if isinstance(each, HistoryList)]
    listed = {entry for each in lists for entry in each.entries}
    return len(listed - ids(found)), max((each.at for each in lists), default=0)


def _founder(ledger: Ledger, admin: AdminCertificate) -> str:
    """The name of the node that created the mesh, if `admin` is the admin key that it made. Otherwise empty.

    This key is not the node's own. The node is recognised by two facts: no peer let it in, and its certificate has the
    same serial number as the admin's.
    """
    if admin.key == admin.root or NodeKey(admin.key) in ledger.replica.records:
        return ""
    found = []
    for record in ledger.replica.records.values():
        certified = ledger.chain.certified(record.credential)
        if certified is not None and certified.countersigner is None and certified.serial == admin.serial:
            found.append(record.name)
    return found[0] if len(found) == 1 else ""


def documents(ledger: Ledger) -> list[bytes]:
    """All documents from which the history follows. Issuers' certificates come before what they issued."""
    replica = ledger.replica
    of_admins, leaves = replica.admin_documents.values(), replica.leaves.values()
    roots = [record.credential for record in replica.records.values()]
    roots += [document.by for document in of_admins]
    signed = [statement.raw for statement in (*replica.records.values(), *of_admins, *leaves)]
    return [*ledger.chain.ancestry(roots), *signed]


def history_as_json(ledger: Ledger) -> dict[str, Any]:
    """The history as JSON values."""
    found = entries(ledger)
    missing, at = lacking(ledger, found)
    records = ledger.replica.records
    admins = [admin for admin in ledger.chain.issuers.values() if isinstance(admin, AdminCertificate)]
    others: dict[bytes, str] = {admin.key: _founder(ledger, admin) or "an admin key" for admin in admins}
    others |= {admin.root: "the root key" for admin in admins}

    def name_of(key: bytes) -> str:
        record = records.get(NodeKey(key))
        return record.name if record is not None else others.get(key, "")

    rows = [
        {
            "at": entry.at,
            "what": entry.what,
            "name": name_of(entry.about),
            "id": node_id(NodeKey(entry.about)),
            "by": name_of(entry.by),
            "signer": node_id(NodeKey(entry.by)),
            "detail": entry.detail,
        }
        for entry in found
    ]
    return {"mesh": ledger.mesh, "entries": rows, "missing": missing, "listed": at}
