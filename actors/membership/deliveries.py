"""Holds the reply to a command that takes access away, until another member has stored the change.

That member is a *witness*: a peer other than the change's targets, or any such member if this node is a peer. It gets
the documents, and a repair request for them. Its response proves that it has accepted them, so this needs no message of
its own.

If no witness is online, or none responds in time, the reply has `delivered: false`, and `status` shows the change. It
is offered to the witnesses until one has it. The manifest lists it from the start, so that a crash does not end that.
"""

from collections.abc import Collection, Iterator
from random import Random

from msgspec import Struct, field

from actors.membership.mailbox import Outbox
from smeg import messages as m
from smeg.commands.values import DELIVERY_SECONDS
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.store_changes import StoreChanges
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.removes import AdminDocument
from smeg.errors import Problem
from smeg.model.membership.delivery import RESIGNATION, Delivery, Undelivered
from smeg.model.membership.members import Members
from smeg.problems.members import NOT_DELIVERED
from smeg.util.backoff import exponential_wait
from smeg.util.notation import abridged
from smeg.util.schedule import Schedule
from smeg.wire.payloads import PayloadKind, chunks

ASKED_PEERS = 2
FIRST_PAUSE, LONGEST_PAUSE = 1.0, 30.0
"""The bounds on the seconds between two offers of a change."""
SHORT_WAIT = 1.0
"""Replaces `DELIVERY_SECONDS` while the witnesses are silent, so that a series of commands waits only once."""
MAX_NAMED_CHANGES = 50
"""The user needs the whole list to repeat the changes on another admin."""


class _Pending(Struct):
    keys: set[NodeKey] = field(default_factory=set)
    labels: set[str] = field(default_factory=set)
    replies: list[m.Reply] = field(default_factory=list)
    deadline: float | None = None
    """When the `replies` stop waiting."""
    is_overdue: bool = False
    asked: set[NodeKey] = field(default_factory=set)
    offers: int = 0
    offer_at: float | None = 0.0
    """None while no witness is online."""

    @property
    def is_confirmed(self) -> bool:
        return not (self.keys or self.labels)


class Deliveries:
    """`undelivered` is from the manifest. The owner sends the replies, after the snapshots that show the changes."""

    def __init__(
        self, own: NodeKey, store: DocumentStore, mesh_name: str, random: Random, undelivered: Collection[Undelivered]
    ) -> None:
        self._own = own
        self._store = store
        self._mesh_name = mesh_name
        self._random = random
        self._pending = {
            each.delivery: _Pending(set(each.keys), set(each.labels), is_overdue=True) for each in undelivered
        }
        self._liveness = m.LivenessChanged(store.mesh, leader=None, pruned=frozenset())
        self._members = store.roster.members
        self._replies: list[m.Reply | m.ResignationAnswered] = []
        self._are_witnesses_silent = False
        """Whether a wait has timed out, and no witness has confirmed anything since."""

    def add(self, delivery: Delivery, changes: StoreChanges, reply: m.Reply | None, now: float) -> None:
        is_known = delivery in self._pending
        pending = self._pending.setdefault(delivery, _Pending())
        if not (is_known or changes.changed or changes.annexes):
            # The command found nothing to do, perhaps thanks to an undelivered one: `evict` cancels tokens, too.
            for earlier in self._pending.values():
                pending.keys |= earlier.keys
                pending.labels |= earlier.labels
        pending.keys.update(changes.changed)
        pending.labels.update(annex.label for annex in changes.annexes)
        pending.replies += filter(None, [reply])
        pending.deadline = now + (SHORT_WAIT if self._are_witnesses_silent else DELIVERY_SECONDS)
        pending.offers = 0
        pending.offer_at = now

    def set_liveness(self, liveness: m.LivenessChanged) -> None:
        self._liveness = liveness
        self._offer_again()

    def _offer_again(self) -> None:
        for pending in self._pending.values():
            pending.offer_at = 0.0

    def confirm(self, sender: NodeKey | None, documents: Collection[bytes]) -> None:
        """A member has sent these documents, which are merged already."""
        for pending in self._pending.values():
            if sender in pending.asked:
                self._drop_confirmed(pending, frozenset(documents))
                if pending.is_confirmed:
                    self._are_witnesses_silent = False

    def _drop_confirmed(self, pending: _Pending, confirmed: frozenset[bytes]) -> None:
        """A place that is empty by now, as after garbage collection, needs no confirmation."""

        def is_awaited(document: AdminDocument | Annex | None) -> bool:
            return document is not None and document.raw not in confirmed

        pending.keys = {key for key in pending.keys if is_awaited(self._statement(key))}
        pending.labels = {label for label in pending.labels if is_awaited(self._annex(label))}

    def _statement(self, key: NodeKey) -> AdminDocument | None:
        return self._store.replica.admin_documents.get(key)

    def _annex(self, label: str) -> Annex | None:
        annexes = self._store.replica.annexes.get(self._own)
        return annexes.get(label) if annexes is not None else None

    def act(self, schedule: Schedule) -> list[Outbox]:
        members = self._store.roster.members
        if members is not self._members:
            self._members = members
            self._offer_again()

        out: list[Outbox] = []
        for delivery, pending in list(self._pending.items()):
            self._drop_confirmed(pending, frozenset())
            if pending.is_confirmed or self._needs_no_witness(delivery, members):
                self._answer(delivery, self._pending.pop(delivery), is_delivered=True)
                continue
            if schedule.is_due(pending.offer_at):
                out += self._offer(pending, self._choose_witnesses(delivery, members), schedule.now)
            has_timed_out = schedule.is_due(pending.deadline)
            self._are_witnesses_silent |= has_timed_out
            if has_timed_out or pending.offer_at is None:
                pending.is_overdue = True
                self._answer(delivery, pending, is_delivered=False)
        return out

    def _needs_no_witness(self, delivery: Delivery, members: Members) -> bool:
        """Whether this node is the only one that has to enforce the change, or the only peer, which all others ask."""
        is_only_peer = all(key == self._own or key in self._liveness.hidden for key in members.peers)
        if is_only_peer and members.is_peer(self._own) and delivery != RESIGNATION:
            return True
        return all(key == self._own or key in delivery.targets for key in members)

    def _choose_witnesses(self, delivery: Delivery, members: Members) -> list[NodeKey]:
        """Some of the online witnesses to which this node has a gossip connection."""
        skipped = self._liveness.offline
        # If the target is a client's only peer, it is the only way to the other members.
        has_other_peer = any(key not in delivery.targets and key not in self._liveness.hidden for key in members.peers)
        if has_other_peer:
            skipped = skipped.union(delivery.targets) - {self._own}
        peers = members.rings.neighbouring_peers(self._own, skipped)
        clients = members.rings.clients_of(self._own, skipped)
        return [*self._sample(peers, ASKED_PEERS), *self._sample(clients, 1)]

    def _sample(self, keys: list[NodeKey], limit: int) -> list[NodeKey]:
        return self._random.sample(keys, min(limit, len(keys)))

    def _offer(self, pending: _Pending, witnesses: list[NodeKey], now: float) -> list[Outbox]:
        if not witnesses:
            pending.offer_at = None
            return []
        pending.offer_at = now + exponential_wait(FIRST_PAUSE, LONGEST_PAUSE, pending.offers)
        pending.offers += 1
        pending.asked.update(witnesses)
        mesh = self._store.mesh
        return [m.Spread(mesh, m.Channel.MEMBERSHIP, tuple(witnesses), each) for each in self._payloads(pending)]

    def _payloads(self, pending: _Pending) -> Iterator[bytes]:
        """The documents are sent directly, because the request would overtake a rumour that waits for its batch."""
        keys, labels = sorted(pending.keys), sorted(pending.labels)
        statements = filter(None, map(self._statement, keys))
        documents = [raw for each in statements for raw in self._store.chain.with_issuers(each)]
        documents += [annex.raw for annex in filter(None, map(self._annex, labels))]
        yield from chunks(PayloadKind.DOCUMENTS, dict.fromkeys(documents))
        yield from self._store.repair.request_documents(keys)
        if labels:
            yield self._store.repair.request_annexes(self._own, labels)

    def _answer(self, delivery: Delivery, pending: _Pending, is_delivered: bool) -> None:
        is_awaited = pending.deadline is not None
        if delivery == RESIGNATION and is_awaited:
            self._replies.append(m.ResignationAnswered(self._store.mesh, is_delivered))
        for reply in pending.replies:
            self._replies.append(m.Reply(reply.request_id, {**(reply.result or {}), "delivered": is_delivered}))
        pending.replies = []
        pending.deadline = None

    def take_replies(self) -> list[m.Reply | m.ResignationAnswered]:
        replies, self._replies = self._replies, []
        return replies

    @property
    def undelivered(self) -> tuple[Undelivered, ...]:
        pending = self._pending.items()
        return tuple(Undelivered(key, tuple(sorted(each.keys)), tuple(sorted(each.labels))) for key, each in pending)

    @property
    def problem(self) -> Problem | None:
        changes = [delivery.what for delivery, pending in self._pending.items() if pending.is_overdue]
        if not changes:
            return None
        named = abridged(changes, MAX_NAMED_CHANGES)
        return NOT_DELIVERED.problem(f"saved on this machine, but not yet in force in {self._mesh_name}: {named}")
