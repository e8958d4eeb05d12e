"""Fetches all that one other member knows, before an admin replaces a whole value such as the access rules.

That takes one complete repair (`smeg/crdt/repair.py`). A repair has no last message, so each message to the partner is
followed by a *barrier*: a request with a nonce, which the partner echoes. The channel keeps the order. So the repair is
complete when the newest barrier has returned.
"""

from collections import Counter
from random import Random

from actors.membership.mailbox import Outbox
from smeg import messages as m
from smeg.commands.values import SYNC_SECONDS
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.repair import barrier, barrier_echo, unconditional_opening
from smeg.documents.keys import KEY_BYTES, NodeKey
from smeg.util.schedule import Schedule
from smeg.wire.payloads import PayloadKind

RETRY_AFTER = 2.0
"""Seconds of silence after which the repair begins again, with another partner if there is one."""


class Sync:
    """One repair serves all requests that wait for it."""

    def __init__(self, own: NodeKey, store: DocumentStore, random: Random) -> None:
        self._own = own
        self._store = store
        self._random = random
        self._deadlines: list[tuple[m.Request, float]] = []
        self._partner: NodeKey | None = None
        self._attempts: Counter[NodeKey] = Counter()
        self._nonce = b""
        self._has_described = False
        """Whether the partner has begun to compare. Its rate limit may drop the opening, and pass the barrier."""
        self._open_at = 0.0
        self._results: list[m.Synced] = []

    def add(self, request: m.Request, now: float) -> None:
        self._deadlines.append((request, now + SYNC_SECONDS))

    def act(self, offline: frozenset[NodeKey], schedule: Schedule) -> list[Outbox]:
        while self._deadlines and schedule.is_due(self._deadlines[0][1]):
            request, _ = self._deadlines.pop(0)
            self._results.append(m.Synced(self._store.mesh, request, has_answer=False))
        if not self._deadlines:
            self._partner = None
            self._attempts.clear()
            return []
        if self._partner is not None and not schedule.is_due(self._open_at):
            return []

        rings = self._store.roster.members.rings
        peers = rings.neighbouring_peers(self._own, offline)
        # Peers first, because clients hear of a change later.
        partners = [*self._random.sample(peers, len(peers)), *rings.clients_of(self._own, offline)]
        if not partners:
            self._finish(has_answer=False)
            return []
        partner = self._partner = min(partners, key=self._attempts.__getitem__)
        self._attempts[partner] += 1
        self._has_described = False
        self._open_at = schedule.now + RETRY_AFTER
        schedule.wake_at(self._open_at)
        payloads = [unconditional_opening(), *self.barrier_for(partner)]
        return [m.SendMember(self._store.mesh, m.Channel.MEMBERSHIP, partner, each) for each in payloads]

    def barrier_for(self, member: NodeKey) -> list[bytes]:
        """The payloads that have to follow a repair message to this member."""
        if member != self._partner:
            return []
        self._nonce = self._random.randbytes(KEY_BYTES)
        return [barrier(self._nonce)]

    def observe(self, sender: NodeKey | None, kind: PayloadKind, payload: bytes, now: float) -> None:
        if sender is None or sender != self._partner:
            return
        if kind in (PayloadKind.RANGE_DIGESTS, PayloadKind.KEY_DIGESTS):
            self._has_described = True
        if not self._has_described:
            return
        self._open_at = now + RETRY_AFTER
        if payload == barrier_echo(self._nonce):
            self._finish(has_answer=True)

    def _finish(self, has_answer: bool) -> None:
        self._results += (m.Synced(self._store.mesh, request, has_answer) for request, _ in self._deadlines)
        self._deadlines = []
        self._partner = None
        self._attempts.clear()

    def take_results(self) -> list[m.Synced]:
        results, self._results = self._results, []
        return results
