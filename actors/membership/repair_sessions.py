"""Opens and answers anti-entropy sessions (repairs), within rate limits per requester and per group of requesters.

A peer's replica may differ from those of thousands of clients at once. A refused requester retries in its next round.
"""

from collections.abc import Callable

from actors.membership.recovery import Recovery
from actors.membership.rumours import ClientRumours
from actors.membership.state_transfer import StateTransfer
from smeg.crdt.clocks import time_payload
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.range_digest import DIGEST_BYTES
from smeg.documents.keys import NodeKey
from smeg.util.rate_limits import TokenBucket, TokenBuckets
from smeg.wire.payloads import PayloadKind, expect

RESPONSE_RATE = 64 * 1024.0
"""Response bytes per second for one requester."""
RESPONSE_BURST = 32 * 1024 * 1024.0
TOTAL_RESPONSE_RATE = 8 * 1024 * 1024.0
"""Response bytes per second for the whole group."""
TOTAL_RESPONSE_BURST = RESPONSE_BURST
REPAIR_RATE = 10.0
"""Repairs per second with one member."""
REPAIR_BURST = 20.0
TOTAL_REPAIR_RATE = 100.0
"""Repairs per second with the whole group."""
TOTAL_REPAIR_BURST = 200.0
MAX_REQUESTERS = 16_384
"""Requesters that are tracked, each only until its bucket is full again."""
OVERUSE_RESPONSE_INTERVAL = 5.0
"""Seconds between two responses to one member about an invitation that was used far too often."""


class ResponseLimits:
    """The limits of one group of requesters, such as all clients. `on_refusal` is called whenever a limit is hit."""

    def __init__(self, on_refusal: Callable[[], None]) -> None:
        self._on_refusal = on_refusal
        total_repairs = TokenBucket(TOTAL_REPAIR_RATE, TOTAL_REPAIR_BURST)
        self._repairs = TokenBuckets(REPAIR_RATE, REPAIR_BURST, total_repairs, MAX_REQUESTERS)
        self._bytes = TokenBuckets(RESPONSE_RATE, RESPONSE_BURST, None, MAX_REQUESTERS)
        self._total_bytes = TokenBucket(TOTAL_RESPONSE_RATE, TOTAL_RESPONSE_BURST)

    def try_begin_repair(self, member: bytes, now: float) -> bool:
        is_allowed = self._repairs.take(member, now)
        if not is_allowed:
            self._on_refusal()
        return is_allowed

    def answer(self, requester: bytes, build: Callable[[], list[bytes]], now: float) -> list[bytes]:
        """Charge for and return the payloads from `build`, or none if they exceed a limit. `build` is not called while
        the group's bucket is empty. That bucket may go into debt, so small responses cannot starve a large one."""
        if self._total_bytes.has(now):
            payloads = build()
            size = sum(map(len, payloads))
            if not size or self._bytes.take(requester, now, size):
                self._total_bytes.spend(now, size)
                return payloads
        self._on_refusal()
        return []


class RepairSessions:
    """Builds the payloads of repairs within the limits. Peers have their own limits, so clients cannot starve them.

    While `queue` holds gossip for the clients, their digests lag (`lagging_digest`), and that needs no repair.
    """

    def __init__(self, store: DocumentStore, transfer: StateTransfer, recovery: Recovery, queue: ClientRumours) -> None:
        self._store = store
        self._transfer = transfer
        self._recovery = recovery
        self._client_rumours = queue
        self._limits = {is_peer: ResponseLimits(store.count_refused_response) for is_peer in (True, False)}
        self._overuse_responses = TokenBuckets(1 / OVERUSE_RESPONSE_INTERVAL, 1.0, None, MAX_REQUESTERS)

    def open(self, member: NodeKey, is_peer: bool, wall: int, now: float) -> list[bytes]:
        """Open a repair, because heartbeats have shown that the replica of a member differs. `wall` is Unix time."""
        awaits_batch = not is_peer and self._client_rumours.lagging_digest is not None
        if awaits_batch or not self._limits[is_peer].try_begin_repair(member, now):
            return []

        # Send the time, too: a member whose clock is behind keeps the documents that others have garbage-collected.
        has_collected_garbage = self._store.gc.horizon.before > 0  # The horizon is the cut-off time.
        clock = [time_payload(wall)] if has_collected_garbage else []
        return [*clock, self._store.repair.opening()]

    def answer(self, member: NodeKey, is_peer: bool, kind: PayloadKind, items: list[bytes], now: float) -> list[bytes]:
        """Respond to a repair message. An equal digest shows that this node lacks nothing. Raises `RemoteError`."""
        self._recovery.clear_damage_if_matched(kind, items)  # Ends recovery from a corrupt database.
        if kind is PayloadKind.ROOT_DIGEST:
            (digest,) = expect(items, DIGEST_BYTES)
            if digest == self._store.replica.digest.of():
                if not self._transfer.initial_sync.is_awaited:
                    self._transfer.mark_complete()
                return []

            awaits_batch = not is_peer and digest == self._client_rumours.lagging_digest
            if awaits_batch or not self._limits[is_peer].try_begin_repair(member, now):
                return []
        return self._limits[is_peer].answer(member, lambda: self._store.repair.answer(kind, items), now)

    def answer_overuse(self, member: NodeKey, is_peer: bool, invites: set[bytes], now: float) -> list[bytes]:
        """A member has sent a certificate beyond an invitation's quota. Send ours, so that both keep the same ones:
        repairs skip the certificates that no node refers to. To bound its size, a response covers one invitation."""
        if not self._overuse_responses.take(member, now):
            return []
        return self._limits[is_peer].answer(member, lambda: self._store.repair.credentials_of(min(invites)), now)
