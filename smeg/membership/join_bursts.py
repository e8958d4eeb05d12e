"""Detects bursts of joins, or of new records as after a relay's failure, and batches the news during a burst.

Each new snapshot of the members wakes nearly all actors, and each rumour wakes all clients of a peer. So during a burst
both wait for a moment, unless the news is urgent. The first few joins never wait. Times are monotonic seconds.
"""

from __future__ import annotations

from math import inf

from smeg.membership.store_changes import StoreChanges
from smeg.rate_limits import TokenBucket
from smeg.schedule import Schedule

JOIN_BUCKET_CAPACITY = 4.0
"""Joins in quick succession that do not count as a burst."""
CHANGE_BUCKET_CAPACITY = 12.0
CHANGE_RATE = 2.0
"""The same for the documents of known members, and how many may follow each second."""
BATCH_SECONDS = 1.0
"""How long news waits at the start of a burst. Later it waits as long as the burst has lasted."""
LONGEST_BATCH_SECONDS = 3.0
"""The longest time for which news waits. It is a burst if members keep joining more often than once in this time."""
QUIET_SECONDS = 3 * LONGEST_BATCH_SECONDS
"""A burst ends so long after its last news. Joins arrive in batches, and each newcomer soon updates its record."""


class BurstDetector:
    def __init__(self) -> None:
        self._single_joins = TokenBucket(1 / LONGEST_BATCH_SECONDS, JOIN_BUCKET_CAPACITY)
        self._single_changes = TokenBucket(CHANGE_RATE, CHANGE_BUCKET_CAPACITY)
        self._began_at = self._ends_at = -inf
        self._pause = BATCH_SECONDS
        self._announced_at = -inf
        self._is_announcement_urgent = False

    def add(self, changes: StoreChanges, now: float) -> float:
        """Count new documents. Returns the seconds that may lie between two batches of such news."""
        buckets = (
            self._single_joins if key in changes.newly_certified else self._single_changes for key in changes.changed
        )
        if not all(bucket.take(now) for bucket in buckets):
            if now >= self._ends_at:
                self._began_at = now
            self._ends_at = now + QUIET_SECONDS
            self._pause = min(max(BATCH_SECONDS, now - self._began_at), LONGEST_BATCH_SECONDS)
        if changes.are_urgent:
            self.hurry()
            return 0.0
        return self._pause if now < self._ends_at else 0.0

    def hurry(self) -> None:
        """The next snapshots must not wait."""
        self._is_announcement_urgent = True

    def may_announce(self, schedule: Schedule) -> bool:
        """Whether the other actors get snapshots now."""
        waits_until = min(self._ends_at, self._announced_at + self._pause)
        if schedule.now < waits_until and not self._is_announcement_urgent:
            schedule.wake_at(waits_until)
            return False
        self._announced_at, self._is_announcement_urgent = schedule.now, False
        return True
