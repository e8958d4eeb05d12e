"""Builds the introductions by which the removal of an admin reaches the nodes that this admin has evicted.

Evictions may have cut a mesh into single nodes, of which only one knows that they are void. Gossip reaches only
members, so these introductions go by *calls*, which work between non-members:

- A node that is cut off *asks* peers, with a backoff. It presents an empty digest. A peer that takes it for a member,
  even one with 2.0.0, responds with all documents. Any other responds only with the proof of its removal.
- A node that has the removal *tells* peers, because nobody can ask it if it is a client.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from random import Random

from smeg import messages as m
from smeg.crdt.admins import AdminRemoval
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.introduction import introduction_payload
from smeg.crdt.range_digest import EMPTY
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.presence_reports import DAY
from smeg.documents.records import MAX_PARTS
from smeg.documents.signing import MAX_REMOVE
from smeg.util.backoff import exponential_wait
from smeg.util.schedule import Schedule

ASKED_PEERS = 3
TOLD_PEERS = 8
FIRST_WAIT = 2.0
RECENT_WAIT = 30.0
"""The longest wait between two rounds of asking in the first `RECENT_SECONDS` after an eviction, in seconds."""
RECENT_SECONDS = 3 * DAY
WAIT_PER_NODE = 0.1
"""Adds to `RECENT_WAIT`, because all nodes of a mesh may be asking its few peers."""
LONGEST_WAIT = 180.0
MAX_ASKING_BYTES = 8192
"""The removals in an introduction that is repeated for weeks."""
MAX_TELLING_PAYLOADS = 2 * MAX_PARTS


def admin_removals(store: DocumentStore) -> list[bytes]:
    """The parts of the valid removals of admins, each after its signer's certificate. Those of the root key come first,
    and then the newest. A removed admin can still remove itself, so such removals come last."""

    def rank(removal: AdminRemoval) -> tuple[bool, bool, int]:
        return removal.by.key == removal.removed, removal.by.key != removal.by.root, -removal.change.serial

    parts = (part for removal in sorted(store.roster.admins.valid_removals(), key=rank) for part in removal.parts)
    return list(dict.fromkeys(raw for part in parts for raw in store.chain.with_issuers(part)))


def callable_peers(store: DocumentStore, own: NodeKey, nodes: Iterable[NodeKey]) -> list[NodeKey]:
    """The other nodes among these that accept connections, or did so as members."""
    peers = []
    for node in nodes:
        certified = store.roster.certified(node)
        if node == own or certified is None or certified.role is not Role.PEER:
            continue
        record = store.replica.records[node]
        if record.gossip and not record.client:
            peers.append(node)
    return sorted(peers)


def tell(store: DocumentStore, own: NodeKey, peers: Sequence[NodeKey], random: Random) -> list[m.Call]:
    """Send the removals to some of these peers, in as many introductions as that takes."""
    if not peers or own not in store.replica.records:
        return []
    digest = store.replica.digest.of()
    batches = islice(_batches(admin_removals(store), MAX_REMOVE), MAX_TELLING_PAYLOADS)
    payloads = tuple(_introduction(store, own, digest, batch) for batch in batches)
    if not payloads:
        return []
    chosen = random.sample(peers, TOLD_PEERS) if len(peers) > TOLD_PEERS else peers
    return [_call(store, peer, payloads) for peer in chosen]


class Asking:
    """Asks a few peers in each round, and all of them in turn."""

    def __init__(self, own: NodeKey, store: DocumentStore, random: Random) -> None:
        self._own = own
        self._store = store
        self._random = random
        self._rounds = 0
        self._due_at: float | None = None
        self._unasked: list[NodeKey] = []

    def reset(self) -> None:
        self._rounds = 0
        self._due_at = None

    def poll_due(self, evicted_for: float, schedule: Schedule) -> bool:
        """Whether to `ask` now. `evicted_for` is the time since the eviction, in seconds."""
        is_due = schedule.is_due(self._due_at)
        if is_due or self._due_at is None:
            longest = LONGEST_WAIT
            if evicted_for < RECENT_SECONDS:
                longest = min(longest, RECENT_WAIT + WAIT_PER_NODE * len(self._store.replica.records))
            wait = exponential_wait(FIRST_WAIT, longest, self._rounds)
            self._rounds += 1
            self._due_at = schedule.now + wait * self._random.uniform(0.5, 1.0)
            schedule.wake_at(self._due_at)
        return is_due

    def ask(self, nodes: Iterable[NodeKey]) -> list[m.Call]:
        store = self._store
        peers = callable_peers(store, self._own, set(nodes))
        if not peers or self._own not in store.replica.records:
            return []
        removals = next(_batches(admin_removals(store), MAX_ASKING_BYTES), [])
        is_small = sum(map(len, removals)) <= MAX_ASKING_BYTES
        payload = _introduction(store, self._own, EMPTY, removals if is_small else [])
        return [_call(store, peer, (payload,)) for peer in self._take_next(peers)]

    def _take_next(self, peers: list[NodeKey]) -> list[NodeKey]:
        unasked = sorted(set(peers).intersection(self._unasked)) or peers
        chosen = self._random.sample(unasked, min(ASKED_PEERS, len(unasked)))
        self._unasked = [each for each in unasked if each not in chosen]
        return chosen


def _batches(documents: Iterable[bytes], max_bytes: int) -> Iterator[list[bytes]]:
    """A larger document gets a batch of its own."""
    batch: list[bytes] = []
    size = 0
    for raw in documents:
        if batch and size + len(raw) > max_bytes:
            yield batch
            batch = []
            size = 0
        batch.append(raw)
        size += len(raw)
    if batch:
        yield batch


def _introduction(store: DocumentStore, own: NodeKey, digest: bytes, removals: list[bytes]) -> bytes:
    record = store.replica.records[own]
    # Documents that do not fit are cut from the front.
    return introduction_payload(digest, [*store.chain.ancestry([record.credential]), *removals], record)


def _call(store: DocumentStore, peer: NodeKey, payloads: tuple[bytes, ...]) -> m.Call:
    record = store.replica.records[peer]
    return m.Call(store.mesh, store.chain.credentials[record.credential].curve, record.gossip, payloads)
