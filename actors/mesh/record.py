"""Signs this node's record in one mesh: the gossiped document with its name, endpoints, role and profile (alias,
description and services).

The record with the highest counter (sequence number) wins, so the counter never decreases. Background tasks set the
fields that they own, and `publisher.py` decides when to call `sign_if_changed`.
"""

from random import Random

from smeg.documents.addresses import MAX_COLLISION
from smeg.documents.admin_documents import seal_leave
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey, Secret
from smeg.documents.profile import NodeProfile
from smeg.documents.records import (
    MAX_COUNTER,
    MAX_RECORD_BYTES,
    CertifiedNode,
    OwnRecord,
    Record,
    read_record,
    seal_record,
)
from smeg.documents.signing import Document
from smeg.errors import LocalError
from smeg.model.membership.members import Members
from smeg.util.replacing import replace

COUNTER_JUMP = 2**20
"""After a loss of the database, the counter jumps by a random multiple of this. If too low, it is raised later."""


def contents_of(record: Record) -> OwnRecord:
    """The fields of a record that its node has chosen, except `extra`, which is not parsed."""
    return OwnRecord(**{name: getattr(record, name) for name in OwnRecord.__struct_fields__ if name != "extra"})


def sign_with_counter_jump(record: Record, identity: Secret, random: Random) -> Document:
    """Re-sign a record with a counter far above any that its node may have used since."""
    counter = record.counter + COUNTER_JUMP * random.randint(1, 1000)
    return seal_record(record.mesh, contents_of(record), counter, record.credential, identity, record.node)


class OwnRecordWriter:
    """Collects the `wanted` contents of the next record, and signs it under the certificate chain `certified`."""

    def __init__(self, mesh: str, identity: Secret, wanted: OwnRecord, certified: CertifiedNode) -> None:
        self._mesh = mesh
        self._identity = identity
        self.wanted = wanted
        self._written: tuple[OwnRecord, bytes] | None = None
        """The contents and the certificate hash of the newest record. None forces a new record."""
        self.certified = certified
        self.record: Record | None = None
        """The newest record, on disk or about to be saved."""
        self.counter = 0
        self._last_foreign_hash = b""
        """The hash of the newest replicated record of this node that this daemon did not write."""

    @property
    def role(self) -> Role:
        return Role.CLIENT if self.wanted.client else self.certified.role  # `client` says why it is one.

    def resume(self, record: Record) -> None:
        """Continue from the record on disk, and keep the fields that were found at run time."""
        self.raise_counter(record.counter)
        self.wanted = replace(
            self.wanted,
            gossip=record.gossip,
            wireguard=record.wireguard,
            collision=record.collision,  # Counts the moves to another overlay address.
            floor=record.floor,
            lease_end=record.lease_end,
            tally=record.tally,
            via=record.via if self.role is Role.CLIENT else (),
            earlier_holders=record.earlier_holders if record.name == self.wanted.name else (),
        )
        self._written = (contents_of(record), record.credential)
        self.record = record

    def jump_counter(self, random: Random) -> None:
        """Continue far above any counter that this node may have used in documents that its disk lacks."""
        self.counter += COUNTER_JUMP * random.randint(1, 1000)

    @property
    def floor(self) -> int:
        """The lowest counter of a valid annex. Other nodes drop older annexes when they get the next record."""
        return self.wanted.floor

    def raise_floor(self, floor: int) -> None:
        self.wanted = replace(self.wanted, floor=max(self.floor, floor))

    def next_counter(self) -> int:
        """The counter for the next document of this node. The record, the annexes and a leave share it."""
        self.counter += 1
        return self.counter

    def raise_counter(self, counter: int) -> None:
        self.counter = max(self.counter, counter)

    def has_changes(self) -> bool:
        return self._written != (self.wanted, self.certified.credential)

    def supersede(self, record: Record) -> None:
        """Force a new record above this one, unless a newer one exists already."""
        if self.record is None or self.record.counter <= record.counter:
            self.raise_counter(record.counter)
            self._written = None

    def has_changed_relay(self) -> bool:
        published_via = self.record.via if self.record is not None else ()
        return bool(published_via) and published_via[:1] != self.wanted.via[:1]

    def sign_if_changed(self) -> Document | None:
        if not self.has_changes():
            return None
        credential = self.certified.credential
        node = self.certified.node
        self._written = (self.wanted, credential)
        document = seal_record(self._mesh, self.wanted, self.next_counter(), credential, self._identity, node)
        self.record = read_record(document)
        return document

    def adopt_replicated_record(self, members: Members) -> bool:
        """Adapt to this node's replicated record. Returns whether it is a newer one that this daemon has neither
        written nor seen."""
        own = members.get(self.certified.node)
        if own is None:
            return False
        is_newer = self._is_newer(own.record)
        is_unexpected = is_newer and own.record.hash != self._last_foreign_hash
        if is_newer:
            self.supersede(own.record)
            self._last_foreign_hash = own.record.hash
            self.set_lease_and_tally(own.record.lease_end, own.record.tally or None)
        self.raise_floor(own.record.floor)
        if members.at(own.address) != self.certified.node:
            # Another member keeps the same address, so this node moves to its next one.
            self.wanted = replace(self.wanted, collision=min(own.record.collision + 1, MAX_COLLISION))
        return is_unexpected

    def _is_newer(self, replicated: Record) -> bool:
        """Whether the replicated record of this node has a higher counter, or the same counter with other contents."""
        if self.record is None:
            return replicated.counter > self.counter
        if replicated.counter == self.record.counter:
            return replicated.hash != self.record.hash
        return replicated.counter > self.record.counter

    def set_name(self, name: str) -> None:
        self.wanted = replace(self.wanted, name=name)

    def set_reachability(self, contents: OwnRecord) -> None:
        """Copy the fields that say whether others can dial this node, how they reach it, and whether it relays."""
        self.wanted = replace(
            self.wanted,
            client=contents.client,
            gossip=contents.gossip,
            wireguard=contents.wireguard,
            keepalive=contents.keepalive,
            relays=contents.relays,
            diallable=contents.diallable,
        )
        if self.role is not Role.CLIENT:
            self.set_via(())

    def set_via(self, via: tuple[NodeKey, ...]) -> None:
        """Set the peers with which a client wants tunnels. Its relay comes first."""
        self.wanted = replace(self.wanted, via=via)

    def set_earlier_holders(self, earlier_holders: tuple[NodeKey, ...]) -> None:
        """Set the members that had this node's name first, and so win the name conflict."""
        self.wanted = replace(self.wanted, earlier_holders=earlier_holders)

    def extend_lease(self, lease_end: int) -> None:
        """`lease_end` is the Unix time until which an ephemeral member is safe from garbage collection."""
        self.wanted = replace(self.wanted, lease_end=max(self.wanted.lease_end, lease_end))

    def set_lease_and_tally(self, lease_end: int, tally: bytes | None = None) -> None:
        """The `tally` has the counts of token uses that outlive ephemeral members. None keeps it."""
        self.extend_lease(lease_end)
        if tally is not None:
            self.wanted = replace(self.wanted, tally=tally)

    def set_presence_report(self, report: bytes) -> None:
        """Set the packed list of when this node last saw other members, from which long-absent ones are expired."""
        self.wanted = replace(self.wanted, presence_report=report)

    def set_profile(self, profile: NodeProfile) -> None:
        """Put this profile into the next record. Raises `LocalError` if it does not fit."""
        wanted = replace(self.wanted, profile=profile)
        certified = self.certified
        document = seal_record(self._mesh, wanted, MAX_COUNTER, certified.credential, self._identity, certified.node)
        if (size := len(document.raw)) > MAX_RECORD_BYTES:
            message = f"this would make the node's record {size} bytes long; the limit is {MAX_RECORD_BYTES}"
            raise LocalError("record-full", message, "shorten the text, or publish fewer endpoints")
        self.wanted = wanted

    def revert_profile(self, profile: NodeProfile) -> None:
        """Roll back to this profile, because the newest record could not be saved."""
        self.wanted = replace(self.wanted, profile=profile)
        self._written = None

    def leave(self, wall: int) -> Document:
        """Sign the document by which this node leaves the mesh. `wall` is in Unix seconds."""
        certified = self.certified
        return seal_leave(self._mesh, certified.node, certified.serial, self.next_counter(), self._identity, wall)
