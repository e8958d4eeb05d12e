"""Limits how much data may be in flight on a connection that gossip needs too, so that it hardly delays gossip.

The receiver acknowledges messages by their numbers. More may be sent as long as the oldest message without an
acknowledgement is younger than the round-trip time plus `MAX_DELAY`. So a queue, wherever it is, delays gossip by at
most `MAX_DELAY`.
"""

from __future__ import annotations

from collections import deque
from math import inf

from msgspec import Struct

MIN_WINDOW = 32 * 1024
"""Bytes that may be in flight, however long that takes."""
MAX_DELAY = 0.1
"""Seconds by which gossip may be delayed."""
ACK_TIMEOUT = 3.0
"""Seconds after which no acknowledgement is expected any more, because the connection has ended or was replaced."""
RTT_PERIOD = 10.0
"""Seconds after which the shortest round-trip time is measured again, because the path may have changed."""
_NUMBERS = 2**32


class _Sent(Struct, frozen=True):
    number: int
    size: int
    at: float


class Window:
    """The window of one connection in one direction. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._unacknowledged: deque[_Sent] = deque()
        self._bytes = 0
        self._number = 0
        self._shortest_rtt = inf
        """The shortest round-trip time of the current period, in seconds."""
        self._previous_rtt = inf
        """The same of the period before."""
        self._period_began_at = 0.0

    def is_open(self, now: float) -> bool:
        """Whether more may be sent."""
        while self._unacknowledged and now - self._unacknowledged[0].at >= ACK_TIMEOUT:
            self._bytes -= self._unacknowledged.popleft().size
        shortest = min(self._shortest_rtt, self._previous_rtt)
        max_age = MAX_DELAY + (shortest if shortest < inf else 0.0)
        return self._bytes < MIN_WINDOW or now - self._unacknowledged[0].at < max_age

    def next_number(self) -> int:
        return (self._number + 1) % _NUMBERS

    def sent(self, size: int, now: float) -> None:
        """This many bytes were sent under the next number."""
        self._number = self.next_number()
        self._unacknowledged.append(_Sent(self._number, size, now))
        self._bytes += size

    def acknowledged(self, number: int, now: float) -> None:
        """The message with this number has arrived, and so have all before it."""
        if not any(sent.number == number for sent in self._unacknowledged):
            return
        if now - self._period_began_at >= RTT_PERIOD:
            self._previous_rtt = self._shortest_rtt
            self._shortest_rtt = inf
            self._period_began_at = now
        while self._unacknowledged:
            sent = self._unacknowledged.popleft()
            self._bytes -= sent.size
            if sent.number == number:
                self._shortest_rtt = min(self._shortest_rtt, now - sent.at)
                return
