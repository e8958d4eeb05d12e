"""Finds the largest packet that gets through to one member.

Some links take smaller packets than both ends believe, and report nothing to the sender. Then small packets arrive, but
every download hangs. So packets of known sizes are sent, and the largest one that is answered counts, as in RFC 8899
(packetization layer path MTU discovery).

A path may be too narrow for any tunnel: WireGuard's packets do not fit through, and their fragments are dropped.
"""

from __future__ import annotations

from math import inf

MIN_MTU = 1280
"""Bytes that every link for IPv6 takes, so no interface can have a smaller MTU."""
SMALL = 64
"""Bytes of a packet that gets through on every path that works."""
STEP = 20
"""Bytes between two sizes that are tried."""
ANSWER_TIMEOUT = 1.0
"""Seconds to wait for an answer. On a slow line it is twice the round-trip time."""
CONGESTED_RETRIES = 6
"""Retries before the size is lowered, if a round trip takes longer than `ANSWER_TIMEOUT`. The reason may be a full
queue, which drops large packets and still has room for small ones."""
CHECK_INTERVAL = 15.0
"""Seconds between two checks whether packets of the found size still get through."""
RAISE_INTERVAL = 600.0
"""Seconds until larger packets are tried again (PMTU_RAISE_TIMER)."""


class PathSize:
    """Times are monotonic seconds."""

    def __init__(self, most: int) -> None:
        self.size = most
        """The largest packet that gets through, in bytes. `SMALL` if the path is too narrow for a tunnel."""
        self.round_trip = 0.0
        """The round-trip time of small packets in seconds."""
        self._mtu = most
        self._at = -inf
        """When to send the next packets or, after sending, when to evaluate the answers."""
        self._sent_at: float | None = None
        """When the packets were sent whose answers are awaited."""
        self._answered: set[int] = set()
        self._missed = 0
        """How many times in a row packets of the current size were not answered."""
        self._raises_at = inf

    def next_deadline(self) -> float:
        return self._at

    def restart(self) -> None:
        """Measure again, because the path is used again or has changed."""
        self._at, self._sent_at, self._missed = -inf, None, int(self.size < self._mtu)
        self.size = max(self.size, MIN_MTU)

    def due(self, now: float) -> list[int]:
        """The sizes of the packets to send now."""
        if now < self._at:
            return []
        if self._sent_at is not None:
            self._evaluate(now)
        if now < self._at:
            return []
        self._sent_at, self._at = now, now + max(ANSWER_TIMEOUT, 2 * self.round_trip)
        self._answered.clear()
        search = self._missed or now >= self._raises_at
        return [*range(MIN_MTU, self._mtu, STEP), self._mtu, SMALL] if search else [self.size]

    def answered(self, size: int, sent_at: float) -> None:
        """A small packet counts only if it was sent after the large ones. Otherwise they may just be late, as when an
        upload fills the queue of a modem."""
        if size != SMALL or (self._sent_at is not None and sent_at >= self._sent_at):
            self._answered.add(size)

    def _evaluate(self, now: float) -> None:
        self._sent_at, best = None, max(self._answered, default=0)
        retries = CONGESTED_RETRIES if self.round_trip > ANSWER_TIMEOUT else 1 if best >= MIN_MTU else 2
        if best < self.size and self._missed < retries:
            # A few packets may be lost by chance. Next time all sizes are tried.
            self._missed += 1
            return
        self._missed, self._at = 0, now + CHECK_INTERVAL
        if best == 0:
            # Not even a small packet was answered, so the size is not the reason.
            return
        if best != self.size or now >= self._raises_at:
            self._raises_at = now + RAISE_INTERVAL if best < self._mtu else inf
        self.size = best
