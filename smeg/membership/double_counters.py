"""The alarm about nodes that have signed two different documents with one counter, as two daemons with one key do."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.documents.records import Record
from smeg.errors import Problem
from smeg.schedule import Schedule

ALARM_LASTS = 600.0
"""Seconds from a node's last double counter until the alarm is over."""
COUNTER_SKIP = 1000
"""Counters that a daemon skips when its twin has stopped. The twin may have used some after its last report."""


class DoubleCounter(Struct, frozen=True):
    node: NodeKey
    counter: int
    problem: Problem


class DoubleCounterAlarm:
    def __init__(self) -> None:
        self._latest: dict[NodeKey, tuple[DoubleCounter, float]] = {}
        """The latest double counter of each node, and when it was seen."""

    @property
    def problem(self) -> Problem | None:
        return max(self._latest.values(), key=lambda each: each[1])[0].problem if self._latest else None

    def add(self, found: DoubleCounter, now: float) -> None:
        self._latest[found.node] = found, now

    def act(self, records: Mapping[NodeKey, Record], schedule: Schedule) -> None:
        for node, (found, seen_at) in list(self._latest.items()):
            has_twin_stopped = node in records and records[node].counter >= found.counter + COUNTER_SKIP // 2
            if has_twin_stopped or schedule.is_due(seen_at + ALARM_LASTS):
                del self._latest[node]
