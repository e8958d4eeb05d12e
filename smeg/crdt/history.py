"""Derives the audit log of a mesh: the changes of its members, devices, admins and settings, with time and signer.

The log is computed from the replicated signed documents. Only each node's latest admission, change, eviction and leave
are known, so the log is bounded by the replica. Admins sign lists of the entry ids that they know
(`actors.mesh.admin.history_lists`), so an omitted entry is detected, and the log can be verified offline.

A node is admitted by an admin, or by a peer that *countersigns* its certificate. The `serial` number of a certificate
is the time at which it was signed. The mesh's *root key* signs the certificates of the admins.
"""

from collections.abc import Iterable, Iterator
from functools import partial

from smeg.commands.admins import History, HistoryRow
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.crdt.admins import is_founder
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.history_devices import device_documents, device_entries
from smeg.crdt.history_entry import HistoryEntry, HistoryEvent
from smeg.crdt.history_subjects import Subjects
from smeg.documents.addresses import node_id
from smeg.documents.certificates import AdminCertificate, Countersignature, Grant
from smeg.documents.keys import NodeKey, base64
from smeg.documents.records import PREFIX_BYTES, Record
from smeg.documents.remove_keys import HISTORY_LISTS, history_list_key
from smeg.documents.removes import (
    AdminChange,
    AdminDocument,
    HistoryList,
    InviteRevocation,
    NodeEviction,
    Remove,
    is_expiry,
)
from smeg.documents.signed_settings import complete_versions
from smeg.documents.signing import document_hash
from smeg.model.addressing import ipv4
from smeg.model.devices.device_log import DeviceChange
from smeg.model.service_permissions import ServicePermissions
from smeg.model.settings import name_merging
from smeg.model.settings.merged_state import merged_state_of
from smeg.model.settings.setting_history import dated_by_records, times_of_writes
from smeg.model.settings.setting_kinds import kind_of_setting


def entries(store: DocumentStore) -> list[HistoryEntry]:
    """All entries, the oldest first."""
    unsorted = [*_node_entries(store), *_admin_entries(store), *_setting_entries(store), *device_entries(store)]
    return sorted(unsorted, key=_order)


def _order(entry: HistoryEntry) -> tuple[int, str, bytes, int, bytes, tuple[str, str, bytes]]:
    # One command may change several devices or records in the same way.
    rest = entry.detail, entry.name, entry.device
    if isinstance(entry.what, DeviceChange):
        # Within one second, a peer's log has the order of a device's events.
        return entry.at, DeviceChange.ADDED, entry.name.encode(), entry.version, entry.by, rest
    return entry.at, entry.what, entry.about, entry.version, entry.by, rest


def _node_entries(store: DocumentStore) -> Iterator[HistoryEntry]:
    """Each node's latest admission, renewal and leave."""
    setting = merged_state_of(ipv4.SETTING, store.replica.admin_documents.values()).setting
    permissions = ServicePermissions(ipv4.read_network(store.mesh, setting).network, services=())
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
            detail = _describe_grant(permissions.without_copies(certified.grant))
            if renewal.former is not None:
                detail += ", new WireGuard key"
            yield HistoryEntry(renewal.at, HistoryEvent.CHANGED, about=node, by=admin.key, detail=detail)

        leave = store.replica.leaves.get(node)
        if leave is not None:
            yield HistoryEntry(leave.at, HistoryEvent.LEFT, about=node, by=node, ephemeral=ephemeral)


def _admin_entries(store: DocumentStore) -> Iterator[HistoryEntry]:
    """The entries for documents that admins and the root key have signed."""
    appointed: set[bytes] = set()
    for document in store.replica.admin_documents.values():
        entry = _admin_entry(store, document)
        if entry is None:
            continue
        if entry.what is HistoryEvent.ADMIN_ADDED:
            appointed.add(entry.about)
        yield entry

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
        case AdminChange(part=0):
            admin = store.chain.issuer(document_hash(document.admin))
            if admin is None:
                return None
            event = HistoryEvent.ADMIN_ADDED if document.appoints else HistoryEvent.ADMIN_REMOVED
            # Unlike other void documents, a void removal stays in the replica.
            detail = "" if store.roster.admins.is_in_force(document.by, document.hash) else "void"
            # An undated document gets the time of the admin's certificate.
            return entry(what=event, about=admin.key, at=document.at or admin.serial, detail=detail)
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

    versions = complete_versions(store.replica.admin_documents.values())
    record_times = times_of_writes(versions.get(name_merging.SETTING, ()))
    for name, settings in versions.items():
        kind = kind_of_setting(name)
        if kind is None:
            continue
        for line in dated_by_records(kind.history(settings, member_name), record_times):
            signed = line.signed_version
            signer = store.chain.issuer(signed.by)
            if signer is None:
                continue
            at, version = line.time_and_number or (signed.at, signed.version)
            yield HistoryEntry(
                at=at,
                what=kind.event,
                about=line.subject or signer.key,
                by=signer.key,
                detail=line.detail,
                version=version,
                name=line.name,
                device=line.device,
                device_name=line.device_name,
                tags=line.tags,
                summary=line.summary,
            )


def _describe_grant(grant: Grant) -> str:
    words: list[str] = [grant.role.value]
    if grant.exit:
        words.append("exit")
    words += [str(ipv4.unmapped(prefix)) for prefix in grant.prefixes]
    return ", ".join(words)


def listed_ids(history: Iterable[HistoryEntry]) -> frozenset[bytes]:
    """The ids of the entries that an admin lists.

    `CHANGED` is not listed: it cannot be hidden, because the node's record refers to the new certificate. The entries
    of settings and devices are not listed. Nor are `ephemeral` entries, which would be missing after garbage
    collection.
    """
    listed_events = set(HistoryEvent) - {HistoryEvent.CHANGED}
    return frozenset(entry.id for entry in history if entry.what in listed_events and not entry.ephemeral)


def _lists_of_current_admins(store: DocumentStore) -> list[HistoryList]:
    lists: list[HistoryList] = []
    for admin in store.roster.admins.current():
        for part in range(1, HISTORY_LISTS + 1):
            document = store.replica.admin_documents.get(history_list_key(admin.key, part))
            if isinstance(document, HistoryList):
                lists.append(document)
    return lists


def _founder_name(store: DocumentStore, admin: AdminCertificate) -> str:
    """The name of the node that created the mesh, if `admin` is the admin key that it generated. Otherwise empty."""
    if admin.key == admin.root or NodeKey(admin.key) in store.replica.records:
        return ""

    names: list[str] = []
    for node, record in store.replica.records.items():
        certified = store.roster.certified(node)
        if certified is not None and is_founder(certified, admin):
            names.append(record.name)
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
    records = [record for _, record in sorted(replica.records.items())]
    admin_documents = [document for _, document in sorted(replica.admin_documents.items())]
    leaves = [leave for _, leave in sorted(replica.leaves.items())]
    signers = [record.credential for record in records]
    signers += [document.by for document in admin_documents]
    for record in records:
        certified = store.roster.certified(record.node)
        invite = certified.joined_with if certified is not None else None
        if invite and invite in store.chain.issuers:
            signers.append(invite)

    statements: tuple[Record | Remove, ...] = (*records, *admin_documents, *leaves)
    return [*store.chain.ancestry(signers), *(statement.raw for statement in statements), *device_documents(store)]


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
    listed = {entry_id for each in lists for entry_id in each.entries}
    missing = listed - {entry.id for entry in history}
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
