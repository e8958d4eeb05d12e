"""Detects bursts of joins or node record updates (as after a relay's failure), and batches updates during a burst.

Each snapshot of the members wakes nearly all actors, and each gossip message wakes all clients of a peer. So during a
burst both are delayed, unless the update is urgent. A burst begins when a token bucket runs empty. Times are monotonic.
"""

from math import inf

from smeg.crdt.store_changes import StoreChanges
from smeg.util.rate_limits import TokenBucket
from smeg.util.schedule import Schedule

JOIN_BUCKET_CAPACITY = 4.0
"""Joins in quick succession that are not yet a burst."""
CHANGE_BUCKET_CAPACITY = 12.0
CHANGE_RATE = 2.0
"""The capacity, and the refill rate per second, of the bucket for updates of known members."""
BATCH_SECONDS = 1.0
"""The batch interval at the start of a burst. Later it equals the duration of the burst so far."""
LONGEST_BATCH_SECONDS = 3.0
"""The maximum batch interval. The join bucket also gains one token in this time."""
QUIET_SECONDS = 3 * LONGEST_BATCH_SECONDS
"""A burst ends this long after a bucket was last empty. Joins come in batches, and soon cause record updates."""


class BurstDetector:
    """Measures the rates of joins and updates in one mesh, and decides how long snapshots and gossip are batched."""

    def __init__(self) -> None:
        self._joins = TokenBucket(1 / LONGEST_BATCH_SECONDS, JOIN_BUCKET_CAPACITY)
        self._changes = TokenBucket(CHANGE_RATE, CHANGE_BUCKET_CAPACITY)
        self._began_at = -inf
        self._ends_at = -inf
        """When the current or last burst began, and when it ends."""
        self._interval = BATCH_SECONDS
        self._announced_at = -inf
        self._is_announcement_urgent = False

    def add(self, changes: StoreChanges, now: float) -> float:
        """Take tokens for new documents, which may start a burst. Returns the batch interval in seconds, or 0."""
        for key in changes.changed:
            bucket = self._joins if key in changes.newly_certified else self._changes
            if not bucket.take(now):
                self._begin_or_extend_burst(now)
                break

        if changes.are_urgent:
            self.expedite()
            return 0.0
        return self._interval if now < self._ends_at else 0.0

    def _begin_or_extend_burst(self, now: float) -> None:
        if now >= self._ends_at:
            self._began_at = now
        self._ends_at = now + QUIET_SECONDS
        duration = now - self._began_at
        self._interval = min(max(BATCH_SECONDS, duration), LONGEST_BATCH_SECONDS)

    def expedite(self) -> None:
        """Let the next `try_announce` succeed at once."""
        self._is_announcement_urgent = True

    def try_announce(self, schedule: Schedule) -> bool:
        """If snapshots may be sent now, start a new batch interval and return True. Otherwise schedule a wake-up."""
        waits_until = min(self._ends_at, self._announced_at + self._interval)
        if schedule.now < waits_until and not self._is_announcement_urgent:
            schedule.wake_at(waits_until)
            return False
        self._announced_at = schedule.now
        self._is_announcement_urgent = False
        return True
