"""Implements a delay-based send window for WireGuard over TCP, so that tunnel traffic does not starve gossip.

The receiver acknowledges messages by sequence number. The window is open while the oldest unacknowledged message is
younger than the minimum RTT plus `MAX_DELAY`. This bounds the queueing delay on the shared connection.

That delay shows only after `MAX_DELAY`, in which a flood could queue many seconds' worth of a slow link. So the bytes
in flight are also limited, to `MAX_BURST` plus those that were recently acknowledged. This limit doubles with each
round trip, as in TCP's slow start.
"""

from collections import deque
from math import inf

from msgspec import Struct

MIN_WINDOW = 32 * 1024
"""Bytes that may always be in flight, whatever the delay."""
MAX_BURST = 192 * 1024
"""Bytes that may be in flight before the link has shown its rate."""
RECENT_SECONDS = 0.25
"""An acknowledgement counts as recent for this long, plus two round trips."""
MAX_DELAY = 0.1
"""The target queueing delay in seconds."""
ACK_TIMEOUT = 3.0
"""Seconds after which no acknowledgement is expected any more, because the connection has ended or was replaced."""
RTT_PERIOD = 10.0
"""The minimum RTT is taken over two periods of this many seconds, so that it follows path changes."""
_SEQUENCE_SPACE = 2**32


class _InFlight(Struct, frozen=True):
    number: int
    size: int
    sent_at: float


class _Acknowledged(Struct, frozen=True):
    size: int
    at: float


class Window:
    """The window of one connection in one direction. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._unacknowledged: deque[_InFlight] = deque()
        self._bytes_in_flight = 0
        self._recent: deque[_Acknowledged] = deque()
        self._recent_bytes = 0
        self._last_number = 0
        self._min_rtt = inf
        self._previous_min_rtt = inf
        self._period_began_at = 0.0

    def expire(self, now: float) -> None:
        while self._unacknowledged and now - self._unacknowledged[0].sent_at >= ACK_TIMEOUT:
            self._bytes_in_flight -= self._unacknowledged.popleft().size
        recent_since = now - RECENT_SECONDS - 2 * self._base_rtt()
        while self._recent and self._recent[0].at < recent_since:
            self._recent_bytes -= self._recent.popleft().size

    def is_open(self, now: float) -> bool:
        """Whether more may be sent. Call `expire` first."""
        if self._bytes_in_flight < MIN_WINDOW:
            return True
        if self._bytes_in_flight >= MAX_BURST + self._recent_bytes:
            return False
        return now - self._unacknowledged[0].sent_at < MAX_DELAY + self._base_rtt()

    def _base_rtt(self) -> float:
        """The minimum RTT, or 0 before the first acknowledgement."""
        min_rtt = min(self._min_rtt, self._previous_min_rtt)
        return min_rtt if min_rtt < inf else 0.0

    def next_number(self) -> int:
        return (self._last_number + 1) % _SEQUENCE_SPACE

    def record_sent(self, size: int, now: float) -> None:
        """Record a message of `size` bytes, sent with `next_number()`."""
        self._last_number = self.next_number()
        self._unacknowledged.append(_InFlight(self._last_number, size, now))
        self._bytes_in_flight += size

    def record_ack(self, number: int, now: float) -> None:
        """Apply a cumulative acknowledgement."""
        if not any(sent.number == number for sent in self._unacknowledged):
            return
        if now - self._period_began_at >= RTT_PERIOD:
            self._previous_min_rtt = self._min_rtt
            self._min_rtt = inf
            self._period_began_at = now
        while self._unacknowledged:
            sent = self._unacknowledged.popleft()
            self._bytes_in_flight -= sent.size
            self._recent.append(_Acknowledged(sent.size, now))
            self._recent_bytes += sent.size
            if sent.number == number:
                self._min_rtt = min(self._min_rtt, now - sent.sent_at)
                return
