"""Raises an alarm when a node signs two different documents with the same sequence number (`counter`).

The usual cause is a duplicate identity: two daemons with the same key.
"""

from collections.abc import Mapping

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.documents.records import Record
from smeg.errors import Problem
from smeg.util.schedule import Schedule

ALARM_SECONDS = 600.0
"""Seconds from a node's last reused counter until the alarm clears."""
COUNTER_SKIP = 1000
"""A daemon raises its counter by this much once its duplicate has stopped, to pass all counters that the duplicate
may have used unseen. So a jump of at least half of this shows that the duplicate is gone."""


class ReusedCounter(Struct, frozen=True):
    node: NodeKey
    counter: int
    problem: Problem


class ReusedCounterAlarm:
    """Keeps the last reused counter of each node until its alarm clears. `problem` reports the most recent one."""

    def __init__(self) -> None:
        self._latest: dict[NodeKey, ReusedCounter] = {}
        self._seen_at: dict[NodeKey, float] = {}

    @property
    def problem(self) -> Problem | None:
        newest = max(self._latest.values(), key=lambda reuse: self._seen_at[reuse.node], default=None)
        return newest.problem if newest is not None else None

    def add(self, reuse: ReusedCounter, now: float) -> None:
        self._latest[reuse.node] = reuse
        self._seen_at[reuse.node] = now

    def expire(self, records: Mapping[NodeKey, Record], schedule: Schedule) -> None:
        """Clear the alarms that have timed out, or whose node's counter has jumped (see `COUNTER_SKIP`)."""
        for node, reuse in list(self._latest.items()):
            has_duplicate_stopped = node in records and records[node].counter >= reuse.counter + COUNTER_SKIP // 2
            if has_duplicate_stopped or schedule.is_due(self._seen_at[node] + ALARM_SECONDS):
                del self._latest[node]
                del self._seen_at[node]
