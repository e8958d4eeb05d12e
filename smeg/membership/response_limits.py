"""Rate-limits anti-entropy sessions (repairs) and response bytes with token buckets, per requester and per group.

A peer's replica may differ from those of thousands of clients at once. A refused requester retries in its next round.
"""

from __future__ import annotations

from collections.abc import Callable

from smeg.rate_limits import TokenBucket, TokenBuckets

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
