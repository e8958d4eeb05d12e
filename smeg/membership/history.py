"""Derives the audit log of a mesh: the changes of its members, admins and settings, each with its time and signer.

The log is computed from the replicated signed documents. Only each node's latest admission, change, eviction and leave
are known, so the log is bounded by the replica. Admins sign lists of the entry ids that they know
(`smeg.local.admin.history_lists`), so an omitted entry is detected, and the log can be verified offline.

A node is admitted by an admin, or by a peer that *countersigns* its certificate. The `serial` number of a certificate
is the time at which it was signed. The mesh's *root key* signs the certificates of the admins.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from operator import attrgetter

from smeg.commands.admins import History, HistoryRow
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.addresses import node_id
from smeg.documents.certificates import AdminCertificate, Countersignature, Grant
from smeg.documents.keys import NodeKey, base64
from smeg.documents.records import PREFIX_BYTES
from smeg.documents.remove_keys import HISTORY_LISTS, history_list_key
from smeg.documents.removes import AdminChange, AdminDocument, HistoryList, InviteRevocation, NodeEviction, is_expiry
from smeg.documents.signed_settings import complete_versions
from smeg.documents.signing import document_hash
from smeg.membership.admins import is_founder
from smeg.membership.document_store import DocumentStore
from smeg.membership.history_entry import HistoryEntry as HistoryEntry
from smeg.membership.history_entry import HistoryEvent as HistoryEvent
from smeg.membership.history_subjects import Subjects
from smeg.model.addressing.ipv4 import unmapped
from smeg.model.settings.setting_kinds import kind_of_setting


def entries(store: DocumentStore) -> list[HistoryEntry]:
    """All entries, the oldest first."""
    unsorted = [*_node_entries(store), *_admin_entries(store), *_setting_entries(store)]
    return sorted(unsorted, key=attrgetter("at", "what", "about", "version", "by", "detail"))


def _node_entries(store: DocumentStore) -> Iterator[HistoryEntry]:
    for node in store.replica.records:
        certified = store.roster.certified(node)
        if certified is None:
            continue
        admin = store.chain.issuers[certified.admin]
        credential = store.verifier.read(certified.raw_credential)
        at = credential.at if isinstance(credential, Countersignature) else certified.serial
        ephemeral = certified.grant.ephemeral
        signer = certified.countersigner or admin.key
        yield HistoryEntry(at, HistoryEvent.ADMITTED, about=node, by=signer, ephemeral=ephemeral)
        renewal = store.chain.node_certificate(certified).renewal
        if renewal is not None:
            has_new_key = renewal.former is not None
            detail = _describe_grant(certified.grant) + (", new WireGuard key" if has_new_key else "")
            yield HistoryEntry(renewal.at, HistoryEvent.CHANGED, about=node, by=admin.key, detail=detail)
        if (leave := store.replica.leaves.get(node)) is not None:
            yield HistoryEntry(leave.at, HistoryEvent.LEFT, about=node, by=node, ephemeral=ephemeral)


def _admin_entries(store: DocumentStore) -> Iterator[HistoryEntry]:
    """The entries for documents that admins and the root key have signed."""
    signed = [entry for each in store.replica.admin_documents.values() if (entry := _admin_entry(store, each))]
    yield from signed
    appointed = {entry.about for entry in signed if entry.what is HistoryEvent.ADMIN_ADDED}
    for admin in store.chain.issuers.values():
        if isinstance(admin, AdminCertificate) and admin.key != admin.root and admin.key not in appointed:
            # The first admin was not appointed by an admin change, but came with the mesh.
            appointed.add(admin.key)
            yield HistoryEntry(admin.serial, HistoryEvent.ADMIN_ADDED, about=admin.key, by=admin.root)


def _admin_entry(store: DocumentStore, document: AdminDocument) -> HistoryEntry | None:
    """The entry for an admin document, if it has one. An admin change in several parts has one entry."""
    signer = store.chain.issuer(document.by)
    entry = partial(HistoryEntry, at=document.at, by=signer.key if signer is not None else b"")
    match document:
        case AdminChange(part=0) if (admin := store.chain.issuer(document_hash(document.admin))) is not None:
            event = HistoryEvent.ADMIN_ADDED if document.appoints else HistoryEvent.ADMIN_REMOVED
            # An undated document gets the time of the admin's certificate.
            return entry(what=event, about=admin.key, at=document.at or admin.serial)
        case InviteRevocation():
            invite = store.chain.invitation(document.invite)
            detail = "it had expired" if invite is not None and is_expiry(document, invite) else ""
            token = document.invite[:PREFIX_BYTES]
            is_dropped_with_token = document.token is not None
            return entry(what=HistoryEvent.TOKEN_CANCELLED, about=token, detail=detail, ephemeral=is_dropped_with_token)
        case NodeEviction() if type(document) is NodeEviction:  # Its subclass is for copies of evictions.
            return entry(what=HistoryEvent.EVICTED, about=document.node, detail=document.reason)
    return None


def _setting_entries(store: DocumentStore) -> Iterator[HistoryEntry]:
    """The entries for all kinds of settings. An entry about the whole mesh has the key of its signer in `about`."""

    def member_name(node: NodeKey) -> str:
        record = store.replica.records.get(node)
        return record.name if record is not None else node_id(node)[:SHORT_ID_LENGTH]

    for name, settings in complete_versions(store.replica.admin_documents.values()).items():
        if (kind := kind_of_setting(name)) is None:
            continue
        for line in kind.history(settings, member_name):
            if (by := store.chain.issuer(line.signed_version.by)) is not None:
                at, version = line.time_and_number or (line.signed_version.at, line.signed_version.version)
                about = line.subject or by.key
                yield HistoryEntry(
                    at, kind.event, about, by.key, detail=line.detail, version=version, name=line.name,
                    device=line.device, device_name=line.device_name, tags=line.tags, summary=line.summary,
                )  # fmt: skip


def _describe_grant(grant: Grant) -> str:
    exit_permission = ["exit"] if grant.exit else []
    return ", ".join([grant.role.value, *exit_permission, *(str(unmapped(each)) for each in grant.prefixes)])


def listed_ids(history: Iterable[HistoryEntry]) -> frozenset[bytes]:
    """The ids of the entries that an admin lists.

    `CHANGED` is not listed: it cannot be hidden, because the node's record refers to the new certificate. The entries
    of settings are not listed, because older releases would report them as missing. Nor are `ephemeral` entries,
    which would be missing after garbage collection.
    """
    listed_events = set(HistoryEvent) - {HistoryEvent.CHANGED}
    return frozenset(entry.id for entry in history if entry.what in listed_events and not entry.ephemeral)


def _lists_of_current_admins(store: DocumentStore) -> list[HistoryList]:
    admins = store.roster.admins.current()
    keys = (history_list_key(admin.key, part) for admin in admins for part in range(1, HISTORY_LISTS + 1))
    return [each for each in map(store.replica.admin_documents.get, keys) if isinstance(each, HistoryList)]


def _founder_name(store: DocumentStore, admin: AdminCertificate) -> str:
    """The name of the node that created the mesh, if `admin` is the admin key that it generated. Otherwise empty."""
    if admin.key == admin.root or NodeKey(admin.key) in store.replica.records:
        return ""
    nodes = ((record.name, store.roster.certified(node)) for node, record in store.replica.records.items())
    names = [name for name, certified in nodes if certified is not None and is_founder(certified, admin)]
    return names[0] if len(names) == 1 else ""


def _display_names_by_key(store: DocumentStore) -> dict[bytes, str]:
    admins = [admin for admin in store.chain.issuers.values() if isinstance(admin, AdminCertificate)]
    names: dict[bytes, str] = {admin.key: _founder_name(store, admin) or "an admin key" for admin in admins}
    names |= {admin.root: "the root key" for admin in admins}
    names.update((node, record.name) for node, record in store.replica.records.items())
    return names


def documents(store: DocumentStore) -> list[bytes]:
    """All documents from which the history follows. Issuers' certificates come before what they issued."""
    replica = store.replica
    signers = [record.credential for record in replica.records.values()]
    signers += [document.by for document in replica.admin_documents.values()]
    memberships = filter(None, map(store.roster.certified, replica.records))
    signers += [
        each.joined_with for each in memberships if each.joined_with and each.joined_with in store.chain.issuers
    ]
    statements = (*replica.records.values(), *replica.admin_documents.values(), *replica.leaves.values())
    return [*store.chain.ancestry(signers), *(statement.raw for statement in statements)]


def history_response(store: DocumentStore, with_documents: bool) -> History:
    response = history_as_json(store)
    if with_documents:
        response["documents"] = [base64(raw) for raw in documents(store)]
    return response


def history_as_json(store: DocumentStore) -> History:
    """The history as JSON values. `missing` counts the entries that admins have listed and that `store` lacks.
    `listed` is the time of the newest list, or 0."""
    history = entries(store)
    lists = _lists_of_current_admins(store)
    missing = {entry for each in lists for entry in each.entries} - {entry.id for entry in history}
    listed_at = max((each.at for each in lists), default=0)
    names = _display_names_by_key(store)
    subjects = Subjects(store, history, names)
    rows: list[HistoryRow] = [
        {
            "at": entry.at,
            "what": str(entry.what),
            "name": entry.name or names.get(entry.about, ""),
            "id": node_id(NodeKey(entry.about)),
            "by": names.get(entry.by, ""),
            "signer": node_id(NodeKey(entry.by)),
            "detail": entry.detail,
            **subjects.of(entry),
        }
        for entry in history
    ]
    return {"mesh": store.mesh, "entries": rows, "missing": len(missing), "listed": listed_at, "documents": []}
