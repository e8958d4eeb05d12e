"""Shares the time of a busy Gossip actor between its inbox and its sockets.

The answers to the messages from the sockets end up in the inbox. So after a long time at the sockets, the inbox gets a
longer turn. Otherwise a peer with thousands of clients would read faster than it can answer.
"""

from __future__ import annotations

INBOX_SHARE = 3
"""The inbox gets so many times as long as its messages had to wait for the sockets."""
LONGEST_TURN_SECONDS = 0.5


class InboxTurn:
    """Times are monotonic seconds."""

    def __init__(self, shortest: float) -> None:
        self._shortest = shortest
        self._interrupted_at: float | None = None
        self._ends_at: float | None = None

    def end(self, now: float, are_messages_waiting: bool) -> None:
        """The actor turns to its sockets."""
        self._interrupted_at, self._ends_at = now if are_messages_waiting else None, None

    def is_over(self, now: float) -> bool:
        """The first call after `end` begins a turn."""
        if self._ends_at is None:
            waited = 0.0 if self._interrupted_at is None else now - self._interrupted_at
            self._ends_at = now + min(max(self._shortest, INBOX_SHARE * waited), LONGEST_TURN_SECONDS)
        return now >= self._ends_at
