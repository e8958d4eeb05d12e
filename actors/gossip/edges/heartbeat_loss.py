"""Detects from one member's pings that this node's UDP heartbeats are being lost on the way to it.

A member pings after a missed heartbeat. But the heartbeat may just have been sent late, and then falling back to TCP
would only add load. So a ping counts only if a datagram left on time since the previous ping. Times are monotonic.
"""

from math import inf

from smeg.model.timeouts import MISSED_AFTER, member_timeout
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL

PINGS_UNTIL_FALLBACK = 3
"""Consecutive counted pings after which heartbeats fall back to TCP."""
MIN_PING_DELAY = 1.25 * HEARTBEAT_INTERVAL
"""Seconds after a heartbeat until the member pings, unless the heartbeat reported lag (overload)."""


class LossDetector:
    __slots__ = ("_ping_delay", "_pinged_at", "_pings", "_sent_at", "_series_ends_at")

    def __init__(self) -> None:
        self._ping_delay = MIN_PING_DELAY
        """Seconds for which the member waits for the next heartbeat."""
        self._sent_at = self._pinged_at = self._series_ends_at = -inf
        self._pings = 0
        """The length of the current series of counted pings, which ends if none follows by `_series_ends_at`."""

    def record_sent(self, lag: float, now: float) -> None:
        """Record a sent datagram. Its heartbeat reports `lag` seconds of overload, which extend the member's wait."""
        if now > self._sent_at + self._ping_delay:
            self._pings = 0
        self._sent_at = now
        delay = max(MIN_PING_DELAY, MISSED_AFTER * member_timeout(0.0, lag))
        # During a series of pings, the member may have missed the heartbeat that reported less lag.
        self._ping_delay = max(delay, self._ping_delay) if now < self._series_ends_at else delay

    def record_ping(self, now: float) -> bool:
        """Record a ping. Returns whether the datagrams are now considered lost."""
        if self._pinged_at < self._sent_at and now <= self._sent_at + self._ping_delay:
            self._pings = self._pings + 1 if now < self._series_ends_at else 1
            self._pinged_at = now
            self._series_ends_at = now + 2 * self._ping_delay
        return self._pings >= PINGS_UNTIL_FALLBACK
