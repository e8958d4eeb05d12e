"""The membership CRDT: an add set, a remove set, the annexes of nodes, and the vector clock that orders all of them.

The *add set* maps each node to its newest record. The *remove set* maps it to its newest eviction and its newest leave.
These two are kept apart, so that nothing that an evicted node signs replaces the eviction. The other documents of
admins are kept beside the evictions, each under a key of its own (`documents.removes`). The *vector clock* maps each
node to the counter of its record.

Merging takes the newest statement for each key, by total orders (the `order` of each type). So it is commutative,
associative and idempotent. Replicas that have seen the same statements are equal, in whatever order they saw them.

The *annexes* map each node and label to the newest annex. Of each node the `MAX_ANNEXES` newest are kept, and none
below the floor of its record. An annex that is dropped for lack of room cannot come back, because so many newer ones
are above it. Every floor that voids one of these voids the dropped one, too. So merging annexes is also commutative,
associative and idempotent, as long as the floor of a node never sinks. If a node lowers its floor, replicas become
equal by repairing each other. The same is true for removed nodes, because `intake` drops their annexes.

Nothing is verified here. Dead nodes are not removed: `smeg.liveness` decides who is alive.

All maps are persistent: a fork shares them until one side changes, at a cost that hardly grows with their size.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from enum import Enum
from hashlib import blake2b

from immutables import Map

from smeg.documents.annexes import MAX_AHEAD, MAX_ANNEXES, Annex, oldest
from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_STEP, CertifiedNode, Record
from smeg.documents.removes import AdminChange, AdminDocument, Leave, NodeEviction, Remove, read_as_eviction
from smeg.errors import RemoteError
from smeg.membership.range_digest import RangeDigest


class Outcome(Enum):
    """The result of offering a statement to the replica."""

    NEWER = "newer"
    """It counts now."""
    KNOWN = "known"
    """It already counted."""
    OLDER = "older"
    """A newer one counts."""
    CONFLICT_TAKEN = "conflict-taken"
    """The author used one counter for two statements. This one has the lower hash, and counts now."""
    CONFLICT_REFUSED = "conflict-refused"
    """The author used one counter for two statements. The other one has the lower hash, and still counts."""


class Replica:
    def __init__(self) -> None:
        self.records: Map[NodeKey, Record] = Map()
        """The add set. Like all maps here, it has no particular order."""
        self.leaves: Map[NodeKey, Leave] = Map()
        self.admin_documents: Map[NodeKey, AdminDocument] = Map()
        self.annexes: Map[NodeKey, Map[str, Annex]] = Map()
        """By node and label. Nodes without annexes have no entry."""
        self.admin_changes: Map[NodeKey, AdminChange] = Map()
        """A part of `admin_documents`."""
        self.spares: Map[NodeKey, AdminDocument] = Map()
        """If two admins have signed a document under one key, the one that does not count. It counts if the other one
        becomes void. Spares are not in the digest."""
        self._lasting_keys: Map[NodeKey, frozenset[NodeKey]] = Map()
        """By evicted node: the keys under which its lasting evictions are kept."""
        self._digest = RangeDigest()
        self._stale: dict[NodeKey, None] = {}
        """Nodes with changes that are not in the digest yet."""
        self._dropped: list[bytes] = []

    def fork(self) -> Replica:
        """Make another replica with the same content, which changes on its own."""
        made = Replica()
        made.records, made.admin_documents, made.leaves = self.records, self.admin_documents, self.leaves
        made.annexes, made.admin_changes, made.spares = self.annexes, self.admin_changes, self.spares
        made._lasting_keys = self._lasting_keys
        made._digest = self.digest.fork()
        return made

    @property
    def digest(self) -> RangeDigest:
        """The digest of everything that is known of all nodes. It is equal exactly if the replicas are (except for hash
        collisions)."""
        if self._stale:
            # The digest is updated only now, because one message may bring many annexes of one node. Nodes of which
            # nothing is known any more are dropped. One example is a node that was only known by an eviction that
            # has become void.
            gone = {node for node in self._stale if not self._knows(node)}
            for node in self._stale:
                if node not in gone:
                    self._digest.set(node, self._digest_of(node))
            if gone:
                self._digest.drop(gone)
            self._stale.clear()
        return self._digest

    def clock(self) -> dict[NodeKey, int]:
        """The vector clock."""
        return {node: record.counter for node, record in self.records.items()}

    def add(self, record: Record) -> Outcome:
        """Offer a record to the add set. Raises `RemoteError` (`counter-step`) if its counter jumps farther than that
        of any honest node."""
        known = self.records.get(record.node)
        if record.counter > (known.counter if known else 0) + MAX_STEP:
            raise RemoteError("counter-step", f"the counter of the record jumps to {record.counter}")
        if known is not None:
            if record.hash == known.hash:
                return Outcome.KNOWN
            if record.counter < known.counter:
                return Outcome.OLDER
            if record.counter == known.counter and record.order < known.order:
                return Outcome.CONFLICT_REFUSED
        self.records = self.records.set(record.node, record)
        self._stale[record.node] = None
        if record.floor > (known.floor if known else 0):
            self._void(record)
        conflict = known is not None and known.counter == record.counter
        return Outcome.CONFLICT_TAKEN if conflict else Outcome.NEWER

    def remove(self, remove: Leave | AdminDocument) -> Outcome:
        """Offer a remove to the remove set."""
        known = self.known_remove(remove)
        if known is not None and remove.order <= known.order:
            return Outcome.KNOWN if remove.hash == known.hash else Outcome.OLDER
        if isinstance(remove, Leave):
            self.leaves = self.leaves.set(remove.node, remove)
        else:
            self._index_lasting(remove)
            self.admin_documents = self.admin_documents.set(remove.node, remove)
            if isinstance(known, AdminDocument) and known.by != remove.by:
                self.spare(known)
            if isinstance(remove, AdminChange):
                self.admin_changes = self.admin_changes.set(remove.node, remove)
        self._stale[remove.node] = None
        return Outcome.NEWER

    def known_remove(self, remove: Leave | AdminDocument) -> Leave | AdminDocument | None:
        """The remove that counts here, and that this one could replace."""
        return (self.leaves if isinstance(remove, Leave) else self.admin_documents).get(remove.node)

    def spare(self, document: AdminDocument) -> None:
        """Keep a document that does not count now, but may count after an admin was removed."""
        self._index_lasting(document)
        known = self.spares.get(document.node)
        if known is not None and known.hash != document.hash:
            self._dropped.append(known.hash)
        self.spares = self.spares.set(document.node, document)

    def _index_lasting(self, document: AdminDocument) -> None:
        if document.subject != document.node:
            known = self._lasting_keys.get(document.subject, frozenset())
            self._lasting_keys = self._lasting_keys.set(document.subject, known | {document.node})

    def evictions(self, node: NodeKey) -> list[NodeEviction]:
        """All evictions of a node that count. A node that uses the key of another kind of document is evicted by that
        document, as it is in older releases."""
        if not self.admin_documents:
            return []
        keys = (key for key in (node, *self._lasting_keys.get(node, ())) if key in self.admin_documents)
        found = (self.admin_documents[key] for key in keys)
        return [each if isinstance(each, NodeEviction) else read_as_eviction(each.document) for each in found]

    def has_ended(self, certified: CertifiedNode) -> bool:
        """Whether a node was evicted, or has left. `certified` belongs to its newest record."""
        leave = self.leaves.get(certified.node)
        if leave is not None and leave.covers(certified.serial, self.records[certified.node].counter):
            return True
        return any(eviction.ends(certified) for eviction in self.evictions(certified.node))

    def reselect(self, is_valid: Callable[[AdminDocument], bool]) -> list[NodeKey]:
        """Let only the valid documents of admins count, and keep the others as spares. Returns the keys under which
        another document counts now, or none."""
        changed = []
        for key in {*self.admin_documents, *self.spares}:
            current = self.admin_documents
            known = [held[key] for held in (current, self.spares) if key in held]
            known.sort(key=lambda document: (is_valid(document), document.order), reverse=True)
            counts = known[0] if is_valid(known[0]) else None
            if counts is current.get(key):
                continue
            self.admin_documents = current.delete(key) if counts is None else current.set(key, counts)
            left = known if counts is None else known[1:]
            self.spares = self.spares.set(key, left[0]) if left else self.spares.delete(key)
            self._stale[key] = None
            changed.append(key)
        return changed

    def judge(self, annex: Annex) -> Outcome:
        """The outcome that an annex would have. Raises `RemoteError` (`counter-step`) if its counter jumps farther than
        that of any honest node."""
        record = self.records.get(annex.node)
        if annex.counter > (record.counter if record else 0) + MAX_AHEAD:
            raise RemoteError("counter-step", f"the counter of the annex jumps to {annex.counter}")
        held = self.annexes.get(annex.node, Map())
        known = held.get(annex.label)
        if known is not None and known.hash == annex.hash:
            return Outcome.KNOWN
        if record is not None and annex.counter < record.floor:
            return Outcome.OLDER
        if known is None:
            full = len(held) >= MAX_ANNEXES
            return Outcome.OLDER if full and annex.order < oldest(held).order else Outcome.NEWER
        if annex.counter == known.counter:
            return Outcome.CONFLICT_TAKEN if annex.order > known.order else Outcome.CONFLICT_REFUSED
        return Outcome.NEWER if annex.counter > known.counter else Outcome.OLDER

    def attach(self, annex: Annex) -> Outcome:
        """Offer an annex. Raises the same error as `judge`."""
        outcome = self.judge(annex)
        if outcome in (Outcome.NEWER, Outcome.CONFLICT_TAKEN):
            held: Map[str, Annex] = self.annexes.get(annex.node, Map())
            replaced = held.get(annex.label)
            if replaced is None and len(held) >= MAX_ANNEXES:
                replaced = oldest(held)
                held = held.delete(replaced.label)
            if replaced is not None:
                self._dropped.append(replaced.hash)
            self.annexes = self.annexes.set(annex.node, held.set(annex.label, annex))
            self._stale[annex.node] = None
        return outcome

    def forget(self, node: NodeKey) -> None:
        """Drop all annexes of a node, because its membership has ended."""
        held: Map[str, Annex] = self.annexes.get(node, Map())
        if held:
            self._dropped += sorted(annex.hash for annex in held.values())
            self.annexes = self.annexes.delete(node)
            self._stale[node] = None

    def drop(self, record: Record) -> list[bytes]:
        """Forget everything that a node has published. Returns the hashes of its record and its leave."""
        self.forget(record.node)
        self.records = self.records.delete(record.node)
        leave = self.leaves.get(record.node)
        if leave is not None:
            self.leaves = self.leaves.delete(record.node)
        self._stale[record.node] = None
        return [record.hash, *([leave.hash] if leave is not None else [])]

    def holds(self, annex: Annex) -> bool:
        """Whether this very annex counts now."""
        return self.annexes.get(annex.node, Map()).get(annex.label) is annex

    def drain(self) -> list[bytes]:
        """The hashes of the annexes that were dropped since the last call."""
        dropped, self._dropped = self._dropped, []
        return dropped

    def _void(self, record: Record) -> None:
        """Drop the annexes below a new floor."""
        held: Map[str, Annex] = self.annexes.get(record.node, Map())
        void = [annex for annex in held.values() if annex.counter < record.floor]
        self._dropped += sorted(annex.hash for annex in void)
        if not void:
            return
        with held.mutate() as left:
            for annex in void:
                del left[annex.label]
            kept = left.finish()
        self.annexes = self.annexes.set(record.node, kept) if kept else self.annexes.delete(record.node)

    def statements(self, node: NodeKey) -> list[Record | Remove]:
        """The statements about a node, without annexes: its record, its eviction, its leave."""
        kinds: tuple[Mapping[NodeKey, Record | Remove], ...] = (self.records, self.admin_documents, self.leaves)
        return [held[node] for held in kinds if node in held]

    def sorted_annexes(self, node: NodeKey) -> list[Annex]:
        """The annexes of a node, in the order in which it wrote them."""
        return sorted(self.annexes.get(node, Map()).values(), key=lambda annex: (annex.counter, annex.label))

    def __iter__(self) -> Iterator[NodeKey]:
        """All nodes of which anything is known, in the order of keys."""
        return iter(self.digest)

    def __len__(self) -> int:
        return len(self.digest)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Replica):
            return NotImplemented
        return self._hashes() == other._hashes()

    __hash__ = None  # type: ignore[assignment]

    def _hashes(self) -> set[bytes]:
        annexes = {annex.hash for held in self.annexes.values() for annex in held.values()}
        return annexes | {statement.hash for node in self for statement in self.statements(node)}

    def _knows(self, node: NodeKey) -> bool:
        return any(node in held for held in (self.records, self.admin_documents, self.leaves, self.annexes))

    def _digest_of(self, node: NodeKey) -> bytes:
        hashes = b"".join(statement.hash for statement in self.statements(node))
        marks = bytes([node in self.records, node in self.admin_documents, node in self.leaves])
        annexes = self.annexes.get(node)
        if annexes:
            hashes += blake2b(b"".join(sorted(annex.hash for annex in annexes.values())), digest_size=32).digest()
        return blake2b(marks + hashes, digest_size=8).digest()
