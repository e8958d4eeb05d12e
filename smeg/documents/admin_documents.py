"""Signs the admin documents other than plain evictions. `removes.py` defines their types, and parses them.

To *seal* is to serialise and sign. In all functions, `by` is the signing admin's certificate, `seed` its secret key,
and `at` (or else `serial`) the Unix time. The root key can sign admin changes too, under `root_certificate`.
"""

from __future__ import annotations

from collections.abc import Iterable

from smeg.documents.certificates import (
    ALL_PREFIXES,
    MAX_TIME,
    AdminCertificate,
    Grant,
    InviteCertificate,
    Role,
    new_admin,
)
from smeg.documents.keys import NodeKey, Secret, node_key
from smeg.documents.records import MAX_LIST_ENTRIES, MAX_PARTS, PREFIX_BYTES, Record
from smeg.documents.remove_keys import (
    admin_change_key,
    cancellation_key,
    confirmation_key,
    expired_tokens_key,
    forgotten_records_key,
    history_list_key,
    per_admin_key,
)
from smeg.documents.removes import (
    AdminChange,
    InviteRevocation,
    NodeEviction,
    Revocation,
    admin_fields,
    invite_fields,
    key_prefixes,
)
from smeg.documents.signing import Document, Kind, encode, seal
from smeg.documents.token_summary import PERIOD_SECONDS, TokenSummary, token_fields


def root_certificate(root: Secret) -> Document:
    """The deterministic, self-signed admin certificate of the root key."""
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
) -> Document:
    """Appoint the admin with the certificate `about`, or else revoke that and all earlier certificates of its key.

    `still_valid` has the hash prefixes of the admin's documents that stay valid. A long list is split into `parts`.
    """
    signer = node_key(seed)
    fields = {"admin": encode(about.document.raw), "appoints": appoints, "at": serial}
    fields |= {"part": part, "parts": parts} if parts > 1 else {}
    key = admin_change_key(about.key, signer, appoints, part if parts > 1 else None)
    return seal(Kind.REMOVE, mesh, fields | admin_fields(key, max(serial, about.serial), by, set(still_valid)), seed)


def seal_admin_removal(
    mesh: str, about: AdminCertificate, by: Document, seed: Secret, serial: int, still_valid: Iterable[bytes]
) -> list[Document]:
    """Remove an admin, in as many documents as `still_valid` needs: at most `MAX_PARTS`."""
    hashes = sorted(still_valid)
    chunks = [hashes[at : at + MAX_LIST_ENTRIES] for at in range(0, max(1, len(hashes)), MAX_LIST_ENTRIES)]
    return [
        seal_admin_change(mesh, about, by, seed, serial, chunk, part=part, parts=len(chunks))
        for part, chunk in enumerate(chunks)
    ]


def seal_confirmation(
    mesh: str, by: Document, seed: Secret, part: int, serial: int, nodes: Iterable[NodeKey]
) -> Document:
    """Confirm the membership of these nodes, which all have the same `confirmation_part`. They then stay members even
    if their invitations are used more often than allowed."""
    fields = admin_fields(confirmation_key(node_key(seed), part), serial, by, key_prefixes(nodes))
    return seal(Kind.REMOVE, mesh, {"confirms": part, "at": serial, **fields}, seed)


def confirmation_part(node: NodeKey) -> int:
    """The number of the list in which an admin confirms a node. The lists are sharded to keep updates small."""
    return 1 + node[0] % MAX_PARTS


def seal_history_list(
    mesh: str, by: Document, seed: Secret, part: int, serial: int, entries: Iterable[bytes]
) -> Document:
    """List ids of audit log entries, so that members notice if one is withheld."""
    fields = admin_fields(history_list_key(node_key(seed), part), serial, by, entries)
    return seal(Kind.REMOVE, mesh, {"at": serial, **fields}, seed)


def seal_permanent_eviction(
    mesh: str, eviction: NodeEviction, by: Document, seed: Secret, staying: frozenset[bytes], closed: bool, at: int = 0
) -> Document:
    """Sign a permanent copy of an eviction. Otherwise a later eviction of the same node would replace it, along with
    its revocation of the invitation and its list of staying nodes."""
    subject, invite = eviction.subject, eviction.invite
    fields = admin_fields(per_admin_key(subject, invite, node_key(seed)), eviction.serial, by, staying)
    fields |= invite_fields(invite, closed)
    return seal(Kind.REMOVE, mesh, {"evicted": encode(subject), "at": at, **fields}, seed)


def seal_invite_revocation(
    mesh: str,
    invite: bytes,
    by: Document,
    seed: Secret,
    staying: Iterable[NodeKey],
    at: int,
    token: TokenSummary | None = None,
) -> Document:
    """Revoke the invitation with this hash. Of the nodes that have joined with it, only `staying` stay."""
    subject = cancellation_key(invite)
    fields = admin_fields(per_admin_key(subject, invite, node_key(seed)), at, by, key_prefixes(staying))
    fields |= invite_fields(invite, closed=True) | token_fields(token)
    return seal(Kind.REMOVE, mesh, {"evicted": encode(subject), "at": at, **fields}, seed)


def seal_expired_tokens(
    mesh: str, by: Document, seed: Secret, serial: int, before: int, in_use: Iterable[bytes], at: int
) -> Document:
    """List which of the tokens that expired `before` are still `in_use`, at most `MAX_LIST_ENTRIES`."""
    subject = expired_tokens_key(by.hash, (before - 1) // PERIOD_SECONDS)
    fields = admin_fields(per_admin_key(subject, b"", node_key(seed)), serial, by, in_use)
    return seal(Kind.REMOVE, mesh, {"expired": before, "evicted": encode(subject), "at": at, **fields}, seed)


def seal_forgotten_records(mesh: str, by: Document, seed: Secret, records: Iterable[Record], at: int) -> Document:
    """Remove the dead nodes with these records (`ForgottenRecords`), at most `MAX_LIST_ENTRIES`."""
    listed = {record.hash[:PREFIX_BYTES] for record in records}
    subject = forgotten_records_key(listed)
    fields = admin_fields(per_admin_key(subject, b"", node_key(seed)), at, by, listed)
    return seal(Kind.REMOVE, mesh, {"forgets": True, "evicted": encode(subject), "at": at, **fields}, seed)


def is_expiry(revocation: Revocation, invite: InviteCertificate) -> bool:
    """Whether the invitation had already expired when it was revoked."""
    return isinstance(revocation, InviteRevocation) and revocation.at >= invite.deadline


def is_valid_admin_change(change: AdminChange, about: AdminCertificate, by: AdminCertificate) -> bool:
    """Whether the admin `by` may have signed this admin change about `about`, and it is stored under the right key.
    There are no admin changes about the root key."""
    key = admin_change_key(about.key, by.key, change.appoints, change.part if change.parts > 1 else None)
    return about.key != about.root and change.node == key and change.serial >= about.serial
