"""What the emulated clients know together: the documents of the mesh, the reports of deaths, and the answers to epochs.

Thousands of clients get the same payloads, so each payload is read only once. The digests come from the product's own
code. A single client shows a digest only after news has reached that client: see `emulated_clients.py`.
"""

import time
from collections.abc import Iterable, Mapping
from functools import lru_cache
from math import inf

from actors.heartbeat.member_states import MemberStates, StateUpdate, read_update
from actors.heartbeat.roll_call import RollCall, read
from smeg.crdt.document_store import DocumentStore
from smeg.documents.keys import NodeKey
from smeg.documents.verifier import Verifier
from smeg.wire.payloads import unpack

EPOCH_SECONDS = 5.0
REMEMBERED_PAYLOADS = 64


class SharedKnowledge:
    """`peer` is the node key of the peer. The three methods that begin with `read` take payloads from the peer."""

    def __init__(self, mesh: str, peer: NodeKey, documents: Iterable[bytes]) -> None:
        self._peer = peer
        self.store = DocumentStore(mesh, Verifier())
        self.states = MemberStates(restart_grace=inf)
        self.refresh = RollCall(peer, EPOCH_SECONDS)
        self.root = b""
        """The digest of the documents."""
        self._answers: bytes | None = None
        self.read_documents = lru_cache(REMEMBERED_PAYLOADS)(self._read_documents)
        self.read_updates = lru_cache(REMEMBERED_PAYLOADS)(self._read_updates)
        self.read_answers = lru_cache(REMEMBERED_PAYLOADS)(self._read_answers)
        self._accept(documents)

    def _accept(self, documents: Iterable[bytes]) -> None:
        self.store.accept_documents(documents, int(time.time()))
        self.root = self.store.replica.digest.of()
        ranks = self.store.roster.members.ranks
        self.refresh.set_members(ranks, ranks)
        self._answers = None

    def _read_documents(self, payload: bytes) -> None:
        self._accept(unpack(payload)[1])

    def _read_updates(self, payload: bytes) -> Mapping[NodeKey, StateUpdate]:
        """Returns the updates by their members."""
        updates = {update.member: update for update in map(read_update, unpack(payload)[1])}
        for update in updates.values():
            is_outdated = self.refresh.answered_after(update.member, update.last_epoch_alive)
            self.states.merge(update, time.monotonic(), is_outdated)
        return updates

    def _read_answers(self, payload: bytes) -> tuple[int, bool, frozenset[NodeKey]]:
        """Returns the epoch, whether the payload has answers to earlier epochs too, and who has answered the epoch."""
        epoch, tag, answers = read(unpack(payload)[1])
        self.enter(epoch)
        for answered, bits in self.refresh.merge(tag, answers):
            self._answers = None
            for key in self.refresh.keys(bits & self.refresh.ranks.bits(self.states.offline)):
                self.states.apply_answer(key, answered)
        reader = RollCall(self._peer, EPOCH_SECONDS)
        reader.set_members(self.refresh.ranks, self.refresh.ranks)
        reader.enter(epoch, 0.0)
        listed = (key for _, bits in reader.merge(tag, answers) for key in reader.keys(bits))
        return epoch, len(answers) > 1, frozenset(listed)

    def enter(self, epoch: int) -> None:
        if epoch > self.refresh.epoch:
            self.refresh.enter(epoch, time.monotonic())
            self._answers = None

    def answers(self) -> bytes:
        """The payload with the answers to the newest epoch."""
        if self._answers is None:
            self._answers = self.refresh.message({self.refresh.epoch})
        return self._answers

    def are_answers_missing(self) -> bool:
        """Whether a member that is not reported dead has missed the last two epochs."""
        missing = self.refresh.missing_twice()
        return missing.bit_count() > len(self.states.offline)
