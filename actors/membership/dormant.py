"""The state machine of the Membership actor while this node is evicted, and waits for that to be undone.

It is the only actor of a dormant mesh (`actors/node/dormant_meshes.py`). It asks peers (`undo_calls.py`), saves the
documents that arrive, and emits `EvictionUndone` when the removal of an admin has voided the eviction. It also
executes `recover`, which signs such a removal. It publishes no snapshots and responds to no other node, so neither the
host nor the mesh take this node for a member.
"""

from collections.abc import Callable, Iterable
from random import Random
from typing import cast

from actors.membership.evicted_peers import EvictedPeers
from actors.membership.introductions import MAX_INTRODUCTION_ITEMS
from actors.membership.journaling import journaled
from actors.membership.loading import load_documents
from actors.membership.mailbox import Inbox, Outbox
from actors.membership.undo_calls import Asking, callable_peers, tell
from smeg import messages as m
from smeg.commands.recovery import RECOVER, RecoverRequest
from smeg.commands.values import problem_row
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.persisted_state import verify_admission
from smeg.crdt.store_changes import StoreChanges
from smeg.crdt.undo.recovery import plan_recovery, time_of_loss
from smeg.documents.keys import Entropy, NodeKey
from smeg.errors import LocalError, Problem, RemoteError
from smeg.model.membership.delivery import Undelivered
from smeg.model.storage.journal import Past
from smeg.model.storage.manifest import Manifest
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.clock_check import utc_text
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
        entropy: Entropy,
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
        self._entropy = entropy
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
            case m.Request(command=RECOVER.name):
                time = time_of_loss(cast("RecoverRequest", message.arguments), self._wall())
                return [m.ReadJournal(self._mesh, time, message)]
            case m.JournalRead(request=m.Request(command=RECOVER.name) as request):
                try:
                    return self._recover(request, message.past)
                except LocalError as error:
                    return [m.Reply(request.request_id, problem=error.problem)]
            case m.SleptOrMoved():
                self._asking.reset()
            case m.DocumentsLost():
                return [m.DocumentsLearned(self._mesh, tuple(self.store.documents()))]
        return []

    def act(self, schedule: Schedule) -> list[Outbox]:
        if self._is_undone or self._has_later_membership():
            return []
        if self._is_eviction_void():
            return [self._wake(tells_peers=not self._has_response)]

        wall = self._wall()
        if self._asking.poll_due(wall - self._evicted_at, schedule):
            return [*self._asking.ask([*self.store.roster.members.peers, *self._evicted.ages(wall)])]
        return []

    def _wake(self, tells_peers: bool, recovery: m.Publish | None = None) -> m.EvictionUndone:
        self._is_undone = True
        store = self.store
        nodes = {*store.roster.members.peers, *self._evicted.not_evicted(self._wall())}
        peers = callable_peers(store, self._own, nodes) if tells_peers else []
        return m.EvictionUndone(self._mesh, tuple(tell(store, self._own, peers, self._random)), recovery)

    def _recover(self, request: m.Request, past: Past | Problem) -> list[Outbox]:
        """Raises `LocalError`."""
        if isinstance(past, Problem):
            raise LocalError(past.code, past.message, past.hint)
        if self._is_undone:
            raise LocalError("mesh-not-ready", f"{self._stored.name} is starting", "try again soon")
        arguments = cast("RecoverRequest", request.arguments)
        plan = plan_recovery(self._stored, self._own, past, arguments, self._wall(), self._entropy)
        warnings = [*plan.response["warnings"], problem_row(self._blind_spot(plan.response["name"]))]
        reply = m.Reply(request.request_id, {**plan.response, "warnings": warnings})
        if plan.delivery is None:  # Only a preview.
            return [reply]

        changes, out = self._accept(plan.documents, received_at=None)
        # The running mesh finds the delivery in the manifest, as after a crash.
        manifest = self._stored.manifest
        undelivered = Undelivered(plan.delivery, tuple(sorted(changes.changed)))
        out += self._save_manifest(replace(manifest, undelivered=(*manifest.undelivered, undelivered)))
        return [*out, self._wake(tells_peers=True, recovery=m.Publish(self._mesh, (), reply, delivery=plan.delivery))]

    def _blind_spot(self, admin: str) -> Problem:
        message = (
            f"this node knows nothing after its eviction at {utc_text(self._evicted_at)}: all that {admin} has signed "
            "since is undone without being listed, also its evictions"
        )
        return Problem("was-cut-off", message, "check `smeg-cli members` afterwards")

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
        _, out = self._accept(documents, now)
        return out

    def _accept(self, documents: Iterable[bytes], received_at: float | None) -> tuple[StoreChanges, list[Outbox]]:
        """Merge documents. Returns the changes, and the messages that save them."""
        members = self.store.roster.members
        changes = self.store.accept_documents(documents, self._wall(), received_at)
        out: list[Outbox] = []
        if changes.documents or changes.obsolete:
            arrived = tuple(journaled(changes))
            out.append(m.DocumentsLearned(self._mesh, changes.documents, tuple(changes.obsolete), arrived))
        self._evicted.update(members, self._wall())
        return changes, out + self._save_manifest(replace(self._stored.manifest, evicted_peers=self._evicted.times))

    def _save_manifest(self, manifest: Manifest) -> list[Outbox]:
        if manifest == self._stored.manifest:
            return []
        self._stored = replace(self._stored, manifest=manifest)
        return [m.SaveManifest(self._mesh, manifest)]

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
