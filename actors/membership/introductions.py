"""Builds and answers `INTRODUCTION`s, in which a node sends its certificates and node record to a member.

A node introduces itself after a join or restart (`actors/mesh/contacts.py`), and in some anti-entropy rounds, because
the receiver may not know it. The response has all documents of the mesh if the sender's replica is empty, or if the
sender was unknown and its replica differs. A former member instead gets the documents that ended its membership, which
`store.roster`, the table of members, finds. A record names its *credential*: the certificate that admitted its node.
The sender need not be a member, so it is identified by `curve`, its public CURVE key (ZeroMQ's transport key).
"""

from collections.abc import Callable, Container, Iterable
from contextlib import suppress

from actors.membership.repair_sessions import ResponseLimits
from actors.membership.state_transfer import StateTransfer
from actors.membership.undo_calls import admin_removals
from smeg import messages as m
from smeg.crdt.clocks import time_payload
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.range_digest import EMPTY
from smeg.crdt.store_changes import StoreChanges
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member, Record
from smeg.documents.removes import AdminChange, NodeEviction, SettingPart
from smeg.errors import RemoteError
from smeg.wire.payloads import PayloadKind, chunks, pack

MAX_INTRODUCTION_ITEMS = 256
"""Further items of an introduction are ignored."""


class IntroductionResponder:
    """Builds the responses to introductions, within rate limits. `wall` returns Unix time."""

    def __init__(self, store: DocumentStore, transfer: StateTransfer, wall: Callable[[], int]) -> None:
        self._store = store
        self._transfer = transfer
        self._wall = wall
        self._limits = ResponseLimits(store.count_refused_response)

    def answer(
        self, curve: bytes, digest: bytes, documents: list[bytes], changes: StoreChanges, now: float, *, is_new: bool
    ) -> list[bytes]:
        """Call this after the store has accepted `documents`. `is_new` is whether their sender was unknown before."""
        store = self._store
        limits = self._limits
        records = current_records(store, documents)
        payloads = proof_of_removal(store, records, curve, self._wall())
        if changes.has_refused_collected_record:  # The sender has been garbage-collected.
            payloads += limits.answer(curve, lambda: [time_payload(self._wall()), *proof_of_gc(store)], now)

        member = introduced_member(store, records, curve)
        if member is None:
            if digest == EMPTY:
                payloads += limits.answer(curve, lambda: newest_record_of_sender(store, documents, curve), now)
                payloads += limits.answer(curve, lambda: proof_of_undo(store, records, curve), now)
            return payloads
        if digest == EMPTY:
            payloads += self._full_state_for(member, now)
        elif is_new and digest != store.replica.digest.of():
            payloads += limits.answer(curve, lambda: store.repair.documents(store.replica), now)
        return payloads

    def missed_undo(self, curve: bytes, documents: list[bytes], now: float) -> list[bytes]:
        """The payloads with the removals of admins, if a member presents a restriction that they have voided. It takes
        itself or this node for expired, so neither gossip nor repairs reach it."""
        store = self._store
        if not store.roster.admins.valid_removals():
            return []
        presented = (each for each in store.verifier.read_all(documents) if isinstance(each, SettingPart))
        if all(map(store.is_in_force, presented)):
            return []
        return self._limits.answer(curve, lambda: list(chunks(PayloadKind.DOCUMENTS, admin_removals(store))), now)

    def _full_state_for(self, member: Member, now: float) -> list[bytes]:
        curve = member.certified.curve
        limits = self._limits
        state = limits.answer(curve, lambda: self._transfer.payloads_for(member), now)
        if state:
            return state

        # The full state is over the limit. Send the IPv4 addresses in use, so that the member can choose its own.
        # Listing them scans all members' data, so that is limited, too.
        if not limits.try_begin_repair(curve, now):
            return []
        return self._transfer.host_numbers_payloads(member)


def current_records(store: DocumentStore, documents: Iterable[bytes]) -> list[Record]:
    """The records among `documents` that are the newest of their nodes. The store has counted the malformed ones."""
    records = []
    for raw in documents:
        with suppress(RemoteError):
            record = store.verifier.read(raw)
            if isinstance(record, Record) and store.replica.records.get(record.node) == record:
                records.append(record)
    return records


def newest_record_of_sender(store: DocumentStore, documents: list[bytes], curve: bytes) -> list[bytes]:
    """The payloads with the sender's own newest record. If it was restored from a backup, it waits for that record,
    even if it has left or was removed since."""
    for raw in documents[-1:]:
        with suppress(RemoteError):
            presented = store.verifier.read(raw)
            if not isinstance(presented, Record):
                continue
            certified = store.roster.certified(presented.node)
            if certified is not None and certified.curve == curve:
                newest = store.replica.records[presented.node]
                return list(chunks(PayloadKind.DOCUMENTS, [*store.chain.ancestry([newest.credential]), newest.raw]))
    return []


def proof_of_removal(store: DocumentStore, records: Iterable[Record], curve: bytes, wall: int) -> list[bytes]:
    """The payloads that prove why the nodes of these records are not members: admins' documents, and the records
    in which others report a year of absence."""
    documents: list[bytes] = []
    for record in records:
        for document in store.roster.proof_of_removal(record.node, curve):
            documents += store.chain.with_issuers(document)
        for report in store.roster.proof_of_absence(record.node, wall):
            documents += [*store.chain.ancestry([report.credential]), report.raw]
    return list(chunks(PayloadKind.DOCUMENTS, dict.fromkeys(documents)))


def proof_of_undo(store: DocumentStore, records: Iterable[Record], curve: bytes) -> list[bytes]:
    """The payloads with the removals of admins, if the sender is neither a member nor evicted, as after `forget`. It
    may be dormant, and has to run again before it can return."""
    for record in records:
        certified = store.roster.certified(record.node)
        if certified is not None and certified.curve == curve and not store.roster.is_removed(record.node):
            return list(chunks(PayloadKind.DOCUMENTS, admin_removals(store)))
    return []


def restrictions_of_both(store: DocumentStore, own: NodeKey, sender: NodeKey, digest: bytes) -> list[bytes]:
    """The payloads with the ends of two memberships. Only members replicate, so a node that has missed an extension or
    a shortening of either one could not learn of it otherwise. `digest` is that of the sender's replica."""
    roster = store.roster
    is_sender_known = sender in roster.members or sender in roster.past_end
    if not is_sender_known or digest == store.replica.digest.of():
        return []

    documents: list[bytes] = []
    for node in (own, sender):
        member = roster.members.get(node) or roster.past_end.get(node)
        if member is not None:
            documents += roster.restrictions.proof(member.certified)
    return list(chunks(PayloadKind.DOCUMENTS, dict.fromkeys(documents)))


def notice_of_eviction(store: DocumentStore, eviction: NodeEviction) -> list[m.SendNonMember]:
    """The message that tells the evicted node, over a still open connection. Gossip reaches only members."""
    certified = store.roster.certified(eviction.node)
    if certified is None:
        return []
    payload = pack(PayloadKind.DOCUMENTS, store.chain.with_issuers(eviction))
    return [m.SendNonMember(store.mesh, m.Channel.MEMBERSHIP, certified.curve, payload)]


def notices_of_undo(store: DocumentStore, changes: StoreChanges, members: Container[NodeKey]) -> list[m.SendNonMember]:
    """Gossip no longer reaches the `members` whose certificates these changes have voided, so they get them over a
    still open connection. They then return to an earlier certificate."""
    accepted = (each for of_key in changes.changed.values() for each in of_key)
    if not any(isinstance(each, AdminChange) for each in accepted):
        return []
    curves = [each.certified.curve for key, each in sorted(store.roster.orphaned.items()) if key in members]
    admin_keys = [key for key in changes.changed if key in store.replica.admin_documents]
    payloads = store.repair.documents(admin_keys) if curves else []
    return [m.SendNonMember(store.mesh, m.Channel.MEMBERSHIP, curve, each) for curve in curves for each in payloads]


def proof_of_gc(store: DocumentStore) -> list[bytes]:
    """The payloads that prove to an ephemeral member why it was garbage-collected: the record of one peer that has
    signed the *horizon*, the time before which absent ephemeral members are dropped."""
    signers = store.gc.signers(store.gc.horizon)
    if not signers:
        return []
    record = store.replica.records.get(signers[0])
    if record is None:
        return []
    certificates = store.chain.ancestry([record.credential])
    return list(chunks(PayloadKind.DOCUMENTS, [*certificates, record.raw]))


def introduced_member(store: DocumentStore, records: Iterable[Record], curve: bytes) -> Member | None:
    """The member that has one of these records and holds the sender's key `curve`, if any."""
    for record in records:
        member = store.roster.members.get(record.node)
        if member is not None and member.certified.curve == curve:
            return member
    return None
