"""Tests whether this node's own link works. If it does not, the silence of other members means nothing.

An observer that misses a member also pings two others, the witnesses. It suspects nobody until these have answered for
a while. A single answer proves nothing: the link may have come back just now, or the answer may be old.

Times are the working time of `lag_monitor`, so a node that is always late passes the test, too.
"""

from __future__ import annotations

from math import inf

CONTROL_PINGS = 2
MAX_GAP = 1.0
"""Seconds without a pong after which the test starts again."""
MIN_DURATION = 1.0
"""Seconds for which pongs have to arrive. The missed member is pinged three times meanwhile."""


class LocalHealth:
    __slots__ = ("_first_pong_at", "_last_pong_at")

    def __init__(self) -> None:
        self._first_pong_at = self._last_pong_at = -inf

    def pong_received(self, now: float) -> None:
        if now > self._last_pong_at + MAX_GAP:
            self._first_pong_at = now
        self._last_pong_at = now

    def works(self, now: float) -> bool:
        return self._first_pong_at + MIN_DURATION <= now <= self._last_pong_at + MAX_GAP
