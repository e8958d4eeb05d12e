"""Tells from a member's pings that this node's datagrams do not reach the member.

A member pings this node when it has missed a heartbeat. That also happens when this node has sent the heartbeat late,
and then the connection would be no remedy, but only more work. So a ping counts only if a datagram has left on time
since the ping before. Times are monotonic seconds.
"""

from __future__ import annotations

from math import inf

from smeg.liveness.beat import BEAT_EVERY
from smeg.liveness.watched_member import MISSED_AFTER
from smeg.model.timeouts import member_timeout

PINGS_UNTIL_FALLBACK = 3
"""So many pings in a row show that the datagrams are lost."""
MIN_PING_DELAY = 1.25 * BEAT_EVERY
"""Seconds after a heartbeat at which a member pings, unless the heartbeat has reported a stall."""


class LostBeats:
    """There is one for each member that gets datagrams."""

    __slots__ = ("_patience", "_pinged_at", "_pings", "_sent_at", "_series_ends_at")

    def __init__(self) -> None:
        self._patience = MIN_PING_DELAY
        """Seconds for which the member waits for the next heartbeat."""
        self._sent_at = self._pinged_at = self._series_ends_at = -inf
        self._pings = 0

    def sent(self, stall: float, now: float) -> None:
        """A datagram has left. `stall` is the stall that its heartbeat reports."""
        if now > self._sent_at + self._patience:
            self._pings = 0
        self._sent_at = now
        patience = max(MIN_PING_DELAY, MISSED_AFTER * member_timeout(0.0, stall))
        # A member that misses the datagrams does not learn that the stall is over.
        self._patience = max(patience, self._patience) if now < self._series_ends_at else patience

    def pinged(self, now: float) -> bool:
        """The member has pinged this node. Returns whether the datagrams are lost."""
        if self._pinged_at < self._sent_at and now <= self._sent_at + self._patience:
            self._pings = self._pings + 1 if now < self._series_ends_at else 1
            self._pinged_at, self._series_ends_at = now, now + 2 * self._patience
        return self._pings >= PINGS_UNTIL_FALLBACK
