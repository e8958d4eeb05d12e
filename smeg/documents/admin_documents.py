"""Signs the documents of admins, such as evictions, and a node's own leave. `removes.py` has their types.

To *seal* is to serialise and sign. `by` is the signing admin's certificate, and `seed` its secret key. `at` is the Unix
time of signing, or 0 if unknown. `serial` orders a document's versions. Some documents have one number for both.

All admin documents have the wire format of an eviction (`Kind.REMOVE`), mostly of a derived key that no node has
(`remove_keys.py`). `admin_fields` stores a document directly under a key, whereas `per_admin_fields` names a key as the
*subject*, and stores one document about it for each admin.
"""

from collections.abc import Iterable, Mapping
from itertools import batched

from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.documents import remove_keys
from smeg.documents.certificates import (
    ALL_PREFIXES,
    MAX_END,
    MAX_TIME,
    AdminCertificate,
    Grant,
    Role,
    new_admin,
    read_certificate,
)
from smeg.documents.keyed_hashes import KeyedHashes
from smeg.documents.keys import NodeKey, Secret, node_key
from smeg.documents.records import MAX_PARTS, PREFIX_BYTES, Record
from smeg.documents.removes import Action, NodeEviction, Undoing, key_prefixes, period_ending_at
from smeg.documents.signing import Document, Kind, encode, parse, seal
from smeg.documents.token_summary import TokenSummary, token_fields

RETAINED_PER_PART = 2900
"""This many prefixes fit into a document together with their keyed hashes."""
MAX_RETAINED = MAX_PARTS * RETAINED_PER_PART


def seal_leave(mesh: str, node: NodeKey, serial: int, counter: int, seed: Secret, at: int = 0) -> Document:
    fields = {"node": encode(node), "serial": serial, "action": Action.LEAVE.value, "counter": counter}
    if at:
        fields["at"] = at
    return seal(Kind.REMOVE, mesh, fields, seed)


def seal_evict(
    mesh: str,
    node: NodeKey,
    serial: int,
    by: Document,
    seed: Secret,
    staying: frozenset[bytes],
    reason: str,
    invite: bytes | None = None,
    closed: bool = False,
    at: int = 0,
) -> Document:
    """Evict `node`, which joined with `invite`. The nodes that it admitted lose their membership, and with `closed` so
    do the other users of `invite`. `staying` has the key prefixes of the exceptions, at most `MAX_LIST_ENTRIES`."""
    fields = admin_fields(node, serial, by, listed=staying, reason=reason) | invite_fields(invite, closed)
    if at:
        fields = {"at": at, **fields}
    return seal(Kind.REMOVE, mesh, fields, seed)


def root_certificate(root: Secret) -> Document:
    """The deterministic, self-signed admin certificate under which the root key appoints and removes admins."""
    return new_admin(root, node_key(root), 0, Grant(Role.PEER, ALL_PREFIXES, exit=True, expires=MAX_TIME))


def seal_admin_change(
    mesh: str,
    about: AdminCertificate,
    by: Document,
    seed: Secret,
    serial: int = 0,
    still_valid: Iterable[bytes] = (),
    appoints: bool = False,
    part: int = 0,
    parts: int = 1,
    further_fields: Mapping[str, object] = {},
) -> Document:
    """Remove an admin, by revoking its certificate `about` and all earlier ones. With `appoints`, appoint it instead.

    `still_valid` has the hash prefixes of the admin's documents that stay valid. A long list is split into `parts`.
    """
    signer = node_key(seed)
    fields = {"admin": encode(about.document.raw), "appoints": appoints, "at": serial, **further_fields}
    is_split = parts > 1
    if is_split:
        fields |= {"part": part, "parts": parts}
    key = remove_keys.admin_change_key(about.key, signer, appoints, part if is_split else None)
    common = admin_fields(key, max(serial, about.serial), by, listed=set(still_valid))
    return seal(Kind.REMOVE, mesh, fields | common, seed)


def seal_admin_removal(
    mesh: str,
    about: AdminCertificate,
    by: Document,
    seed: Secret,
    at: int,
    retained: Iterable[bytes],
    hash_key: bytes,
    undoing: Undoing | None = None,
) -> list[Document]:
    """Remove an admin. `retained` has the hashes of at most `MAX_RETAINED` of its documents, which stay valid. Of a
    change that survives only as another admin's copy, the prefix suffices. `hash_key` is random (`keyed_hashes.py`)."""
    fields: dict[str, object] = {"at": at}
    serial = at
    if undoing is not None:
        fields["undone"] = undoing.since
        if undoing.is_recovery:
            fields["recovery"] = True
            serial = recovery_serial(undoing.since)

    # The removal needs a document even if nothing stays valid.
    chunks = list(batched(sorted(retained), RETAINED_PER_PART, strict=False)) or [()]
    documents = []
    for part, hashes in enumerate(chunks):
        bound = {**fields, "bound": encode(KeyedHashes.of(hash_key, hashes).pack())}
        prefixes = (each[:PREFIX_BYTES] for each in hashes)
        documents.append(seal_admin_change(mesh, about, by, seed, serial, prefixes, False, part, len(chunks), bound))
    return documents


def seal_appointment(mesh: str, root: Secret, key: NodeKey, serial: int, wall: int, renews: bool = False) -> Document:
    """Certify an admin, and publish that. `serial` says since when it is one, so a renewal keeps it."""
    grant = Grant(Role.PEER, ALL_PREFIXES, exit=True, expires=wall + ADMIN_CERTIFICATE_LIFETIME)
    certificate = read_certificate(*parse(new_admin(root, key, serial, grant).raw))
    assert isinstance(certificate, AdminCertificate)
    return seal_admin_change(mesh, certificate, root_certificate(root), root, wall if renews else 0, appoints=True)


def recovery_serial(since: int) -> int:
    """A recovery's documents replace those of any ordinary command, and those of a recovery with a later time."""
    return MAX_END - since


def seal_confirmation(
    mesh: str, by: Document, seed: Secret, part: int, serial: int, nodes: Iterable[NodeKey]
) -> Document:
    """Confirm the membership of these nodes, which all have the same `confirmation_part`. They then stay members even
    if their invitations are used more often than allowed."""
    fields = admin_fields(remove_keys.confirmation_key(node_key(seed), part), serial, by, key_prefixes(nodes))
    return seal(Kind.REMOVE, mesh, {"confirms": part, "at": serial, **fields}, seed)


def confirmation_part(node: NodeKey) -> int:
    """The number of the list in which an admin confirms a node. The lists are sharded to keep updates small."""
    return 1 + node[0] % MAX_PARTS


def seal_history_list(
    mesh: str, by: Document, seed: Secret, part: int, serial: int, entries: Iterable[bytes]
) -> Document:
    """List ids of audit log entries, so that members notice if one is withheld."""
    fields = admin_fields(remove_keys.history_list_key(node_key(seed), part), serial, by, entries)
    return seal(Kind.REMOVE, mesh, {"at": serial, **fields}, seed)


def seal_permanent_eviction(
    mesh: str, eviction: NodeEviction, by: Document, seed: Secret, staying: frozenset[bytes], closed: bool, at: int = 0
) -> Document:
    """Sign a copy of an eviction that no later eviction of the same node replaces. See `seal_evict`."""
    subject = eviction.subject
    invite = eviction.invite
    fields = per_admin_fields(subject, by, seed, serial=eviction.serial, at=at, listed=staying, invite=invite)
    return seal(Kind.REMOVE, mesh, fields | invite_fields(invite, closed), seed)


def seal_invite_revocation(
    mesh: str,
    invite: bytes,
    by: Document,
    seed: Secret,
    staying: Iterable[NodeKey] | None,
    at: int,
    token: TokenSummary | None = None,
    serial: int | None = None,
) -> Document:
    """Revoke the invitation with this hash. Of the nodes that have joined with it, only `staying` stay, or all
    if that is None."""
    subject = remove_keys.invite_revocation_subject(invite)
    listed = key_prefixes(staying or ())
    fields = per_admin_fields(subject, by, seed, serial=serial or at, at=at, listed=listed, invite=invite)
    fields |= invite_fields(invite, closed=staying is not None)
    return seal(Kind.REMOVE, mesh, fields | token_fields(token), seed)


def seal_expired_tokens(
    mesh: str, by: Document, seed: Secret, serial: int, before: int, in_use: Iterable[bytes], at: int
) -> Document:
    """Retire the invitations that expired in one 90-day period, up to `before`, except those that are `in_use`."""
    subject = remove_keys.expired_tokens_subject(by.hash, period_ending_at(before))
    fields = per_admin_fields(subject, by, seed, serial=serial, at=at, listed=in_use)
    return seal(Kind.REMOVE, mesh, {"expired": before, **fields}, seed)


def seal_forgotten_records(mesh: str, by: Document, seed: Secret, records: Iterable[Record], at: int) -> Document:
    """Remove the offline nodes with these records (`ForgottenRecords`), at most `MAX_LIST_ENTRIES`."""
    listed = {record.hash[:PREFIX_BYTES] for record in records}
    fields = per_admin_fields(remove_keys.forgotten_records_subject(listed), by, seed, serial=at, at=at, listed=listed)
    return seal(Kind.REMOVE, mesh, {"forgets": True, **fields}, seed)


def admin_fields(
    key: NodeKey, serial: int, by: Document, listed: Iterable[bytes] = (), reason: str = ""
) -> dict[str, object]:
    """The JSON fields of all admin documents. `listed` has entries of 8 bytes, whose meaning depends on the type."""
    return {
        "node": encode(key),
        "serial": serial,
        "action": Action.EVICT.value,
        "by": encode(by.hash),
        "admitted": encode(b"".join(sorted(listed))),
        "reason": reason,
    }


def per_admin_fields(
    subject: NodeKey, by: Document, seed: Secret, *, serial: int, at: int, listed: Iterable[bytes], invite: bytes = b""
) -> dict[str, object]:
    """Like `admin_fields`, with a storage key that is derived from `subject`, `invite` and the signer."""
    key = remove_keys.per_admin_key(subject, invite, node_key(seed))
    return {"evicted": encode(subject), "at": at, **admin_fields(key, serial, by, listed=listed)}


def invite_fields(invite: bytes | None, closed: bool) -> dict[str, object]:
    """The fields of a `Revocation` that end an invitation."""
    if not invite:
        return {}
    return {"invite": encode(invite), "closed": True} if closed else {"invite": encode(invite)}
