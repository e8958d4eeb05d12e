"""Limits the repairs and the answers of a node: for each asker, and for a whole group of askers together.

A peer with thousands of clients may differ from all of them at once. A refused asker tries again in its next round.
Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Callable

from smeg.rate_limits import TokenBucket, TokenBuckets

ANSWER_RATE = 64 * 1024.0
"""Bytes a second that one node may get in answer to its repairs, or to its introductions."""
ANSWER_BURST = 32 * 1024 * 1024.0
TOTAL_ANSWER_RATE = 8 * 1024 * 1024.0
"""The same for a group together."""
TOTAL_ANSWER_BURST = ANSWER_BURST
REPAIR_RATE = 10.0
"""Repairs a second that may begin with one member whose replica differs."""
REPAIR_BURST = 20.0
TOTAL_REPAIR_RATE = 100.0
"""The same for a group together."""
TOTAL_REPAIR_BURST = 200.0
MAX_ASKERS = 16_384
"""Nodes whose rates are tracked. A node is only tracked until its allowance is full again."""


class ResponseLimits:
    """For one group of askers. `on_refusal` is called whenever a limit refuses something."""

    def __init__(self, on_refusal: Callable[[], None]) -> None:
        self._on_refusal = on_refusal
        self._repairs = TokenBuckets(
            REPAIR_RATE, REPAIR_BURST, TokenBucket(TOTAL_REPAIR_RATE, TOTAL_REPAIR_BURST), MAX_ASKERS
        )
        self._bytes = TokenBuckets(ANSWER_RATE, ANSWER_BURST, None, MAX_ASKERS)
        self._total_bytes = TokenBucket(TOTAL_ANSWER_RATE, TOTAL_ANSWER_BURST)

    def try_begin_repair(self, member: bytes, now: float) -> bool:
        is_allowed = self._repairs.take(member, now)
        if not is_allowed:
            self._on_refusal()
        return is_allowed

    def answer(self, asker: bytes, make: Callable[[], list[bytes]], now: float) -> list[bytes]:
        """The payloads from `make`, or no payloads if they exceed a limit. While the group has used up its total,
        `make` is not even called. The total may be overdrawn, so that small answers cannot starve a large answer."""
        if self._total_bytes.has(now):
            payloads = make()
            size = sum(map(len, payloads))
            if not size or self._bytes.take(asker, now, size):
                self._total_bytes.spend(now, size)
                return payloads
        self._on_refusal()
        return []
