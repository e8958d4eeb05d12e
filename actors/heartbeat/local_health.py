"""Tests whether this node's own link works. If it does not, the silence of other members means nothing.

A node that pings a silent member also sends control pings to two other members. It suspects nobody until pongs have
arrived for a while. A single pong proves nothing: the link may have come back just now, or the pong may be old.

Times are from `LagMonitor.working_time`, which leaves out this node's own delays, so an overloaded node passes, too.
"""

from math import inf

CONTROL_PINGS = 2
MAX_GAP = 1.0
"""Seconds without a pong after which the test starts again."""
MIN_DURATION = 1.0
"""Seconds for which pongs have to arrive. The silent member is pinged three times meanwhile."""


class LocalHealth:
    """The first and the last time in the current run of pongs, which has no gap longer than `MAX_GAP`."""

    __slots__ = ("_first_pong_at", "_last_pong_at")

    def __init__(self) -> None:
        self._first_pong_at = self._last_pong_at = -inf

    def link_confirmed(self, now: float) -> None:
        if now > self._last_pong_at + MAX_GAP:
            self._first_pong_at = now
        self._last_pong_at = now

    def works(self, now: float) -> bool:
        has_lasted = now >= self._first_pong_at + MIN_DURATION
        is_unbroken = now <= self._last_pong_at + MAX_GAP
        return has_lasted and is_unbroken
