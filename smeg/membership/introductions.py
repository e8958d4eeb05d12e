"""Builds and answers `INTRODUCTION`s, in which a node sends its certificates and node record to a member.

A node introduces itself after a join or restart (`smeg/local/contacts.py`), and in some anti-entropy rounds, because
the receiver may not know it. The response has all documents of the mesh if the sender's replica is empty, or if the
sender was unknown and its replica differs. A former member instead gets the documents that ended its membership, which
`store.roster`, the table of members, finds. A record names its *credential*: the certificate that admitted its node.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from itertools import accumulate

from smeg import messages as m
from smeg.documents.records import Member, Record
from smeg.documents.removes import NodeEviction
from smeg.errors import RemoteError
from smeg.membership.document_store import DocumentStore
from smeg.membership.range_digest import DIGEST_BYTES
from smeg.wire import MAX_PAYLOAD, PayloadKind, chunks, pack

MAX_INTRODUCTION_ITEMS = 256
"""Further items of an introduction are ignored."""
_LENGTH_PREFIX_BYTES = 2


def introduction_payload(digest: bytes, certificates: list[bytes], own: Record) -> bytes:
    """Build an introduction. If the certificate chain is too long, its end is sent, and the receiver asks for more."""
    room = MAX_PAYLOAD - len(own.raw) - DIGEST_BYTES
    tail_sizes = accumulate(_LENGTH_PREFIX_BYTES + len(raw) for raw in reversed(certificates))
    omitted = sum(size > room for size in tail_sizes)
    return pack(PayloadKind.INTRODUCTION, [digest, *certificates[omitted:], own.raw])


def current_records(store: DocumentStore, documents: Iterable[bytes]) -> list[Record]:
    """The records among these documents that are the newest of their nodes."""
    records = []
    for raw in documents:
        with suppress(RemoteError):
            record = store.verifier.read(raw)
            if isinstance(record, Record) and store.replica.records.get(record.node) == record:
                records.append(record)
    return records


def proof_of_removal(store: DocumentStore, records: Iterable[Record], curve: bytes, wall: int) -> list[bytes]:
    """The payloads that prove why the nodes of these records are not members: admins' documents, and the records
    in which others report a year of absence. `curve` is the sender's CURVE key."""
    documents: list[bytes] = []
    for record in records:
        for document in store.roster.proof_of_removal(record.node, curve):
            documents += store.chain.with_issuers(document)
        for report in store.roster.proof_of_absence(record.node, wall):
            documents += [*store.chain.ancestry([report.credential]), report.raw]
    return list(chunks(PayloadKind.DOCUMENTS, dict.fromkeys(documents)))


def notice_of_eviction(store: DocumentStore, eviction: NodeEviction) -> list[m.SendNonMember]:
    """The message that tells the evicted node, over a still open connection. Gossip reaches only members."""
    certified = store.roster.certified(eviction.node)
    if certified is None:
        return []
    payload = pack(PayloadKind.DOCUMENTS, store.chain.with_issuers(eviction))
    return [m.SendNonMember(store.mesh, m.Channel.MEMBERSHIP, certified.curve, payload)]


def proof_of_collection(store: DocumentStore) -> list[bytes]:
    """The payloads that prove to an ephemeral member why it was garbage-collected: the record of one peer that has
    signed the *horizon*, the time before which absent ephemeral members are dropped."""
    one_signer = store.gc.signers(store.gc.horizon)[:1]
    records = [store.replica.records[node] for node in one_signer if node in store.replica.records]
    documents = (raw for each in records for raw in (*store.chain.ancestry([each.credential]), each.raw))
    return list(chunks(PayloadKind.DOCUMENTS, documents))


def introduced_member(store: DocumentStore, records: Iterable[Record], curve: bytes) -> Member | None:
    """The member that has introduced itself with one of these records. `curve` is the sender's CURVE key."""
    members = (store.roster.members.get(record.node) for record in records)
    return next((member for member in members if member is not None and member.certified.curve == curve), None)
