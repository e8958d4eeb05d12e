"""The state machine of the Membership actor while this node is evicted, and waits for that to be undone.

It is the only actor of a dormant mesh (`actors/node/dormant_meshes.py`). It asks peers (`undo_calls.py`), saves the
documents that arrive, and emits `EvictionUndone` when the removal of an admin has voided the eviction. It publishes no
snapshots and responds to nobody, so neither the host nor other nodes take this node for a member.
"""

from collections.abc import Callable
from random import Random

from actors.membership.evicted_peers import EvictedPeers
from actors.membership.introductions import MAX_INTRODUCTION_ITEMS
from actors.membership.journaling import journaled
from actors.membership.loading import load_documents
from actors.membership.mailbox import Inbox, Outbox
from actors.membership.undo_calls import Asking, callable_peers, tell
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.persisted_state import verify_admission
from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule, Scheduled
from smeg.wire.payloads import PayloadKind, unpack


class DormantMembership(Scheduled[Outbox]):
    """`evicted_at` and `wall` are Unix times."""

    def __init__(
        self,
        own: NodeKey,
        store: DocumentStore,
        stored: StoredMesh,
        evicted_at: int,
        random: Random,
        wall: Callable[[], int],
    ) -> None:
        self._mesh = stored.id
        self._own = own
        self.store = store
        store.own = own
        self._from_disk = list(stored.documents)
        self._stored = replace(stored, documents=())
        self._serial = 0
        """Of the certificate on disk."""
        self._evicted_at = evicted_at
        self._random = random
        self._wall = wall
        self._evicted = EvictedPeers(own, store, stored.manifest.evicted_peers)
        self._asking = Asking(own, store, random)
        self._has_response = False
        """Whether the latest documents came from a running peer, which tells the other peers itself."""
        self._is_undone = False

    def begin(self, now: float) -> list[Outbox]:
        self._serial = verify_admission(self._mesh, self._stored.admission, self.store.verifier).serial
        load_documents(self.store, self._from_disk, self._wall())
        found = {each.curve: each.found for each in self._stored.contacts if each.found is not None}
        return [m.MembersFoundAt(self._mesh, found)]

    def handle(self, message: Inbox, now: float) -> list[Outbox]:
        match message:
            case m.Received():
                try:
                    return self._receive(message, now)
                except RemoteError as error:
                    self.store.refused[error.problem.code] += 1
            case m.SleptOrMoved():
                self._asking.reset()
            case m.DocumentsLost():
                return [m.DocumentsLearned(self._mesh, tuple(self.store.documents()))]
        return []

    def act(self, schedule: Schedule) -> list[Outbox]:
        if self._is_undone or self._has_later_membership():
            return []
        store = self.store
        peers = store.roster.members.peers
        if self._is_eviction_void():
            self._is_undone = True
            uninformed = [] if self._has_response else callable_peers(store, self._own, peers)
            return [*tell(store, self._own, uninformed, self._random), m.EvictionUndone(self._mesh)]

        wall = self._wall()
        if self._asking.poll_due(wall - self._evicted_at, schedule):
            return [*self._asking.ask([*peers, *self._evicted.ages(wall)])]
        return []

    def _receive(self, message: m.Received, now: float) -> list[Outbox]:
        """Raises `RemoteError`."""
        kind, items = unpack(message.payload)
        match message.channel, kind:
            case m.Channel.JOIN, PayloadKind.INTRODUCTION:
                documents = items[1:MAX_INTRODUCTION_ITEMS]
            case m.Channel.MEMBERSHIP, PayloadKind.STATE_PART:
                documents = items[1:]
            case m.Channel.MEMBERSHIP, PayloadKind.DOCUMENTS:
                documents = items
            case _:
                return []
        self._has_response = message.channel is m.Channel.MEMBERSHIP

        members = self.store.roster.members
        changes = self.store.accept_documents(documents, self._wall(), now)
        out: list[Outbox] = []
        if changes.documents or changes.obsolete:
            arrived = tuple(journaled(changes))
            out.append(m.DocumentsLearned(self._mesh, changes.documents, tuple(changes.obsolete), arrived))

        self._evicted.update(members, self._wall())
        if self._evicted.times != self._stored.manifest.evicted_peers:
            manifest = replace(self._stored.manifest, evicted_peers=self._evicted.times)
            self._stored = replace(self._stored, manifest=manifest)
            out.append(m.SaveManifest(self._mesh, manifest))
        return out

    def _is_eviction_void(self) -> bool:
        """It takes the void eviction itself, because a damaged database may merely have lost it."""
        roster = self.store.roster
        certified = roster.certified(self._own)
        if certified is None or roster.is_evicted(certified):
            return False
        evictions = (each for each in self.store.replica.fallbacks.values() if each.subject == self._own)
        return any(not roster.admins.is_in_force(each.by, each.hash) for each in evictions)

    def _has_later_membership(self) -> bool:
        """Whether this state is a copy of a node that has joined again. Calls would disturb that one's connections."""
        certified = self.store.roster.certified(self._own)
        return certified is not None and certified.serial > self._serial
