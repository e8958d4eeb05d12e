"""Reports how much the gossip connections have carried and dropped. Reports are rare while hardly anything happens."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from smeg import messages as m

COUNT_EVERY = 2.0
"""seconds between two readings of the counters. If nothing else wakes the actor, it is 1.5 times as long."""
REPORT_EVERY = 30.0
"""seconds between two reports while only heartbeats are counted."""


class CountedGossip:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._count_at = self._report_at = 0.0
        self._reported: dict[str, int] = {}
        """The last report, without the counters of heartbeats that went as datagrams."""

    def begin(self, now: float) -> None:
        self._count_at = now + COUNT_EVERY

    def is_due(self, now: float) -> bool:
        return now >= self._count_at

    @property
    def wake_at(self) -> float:
        """The latest time for the next reading."""
        return self._count_at + COUNT_EVERY / 2

    def report(
        self, counters: Mapping[str, int], dropped: Mapping[str, int], beats: Mapping[str, int], now: float
    ) -> list[m.GossipCounted]:
        """A report, if one is due. `dropped`: messages that never reached a connection, by reason."""
        self._count_at = now + COUNT_EVERY
        connections = counters.get("connections-in", 0) + counters.get("connections-out", 0)
        own = {f"dropped-{reason}": count for reason, count in dropped.items()}
        counted = {**counters, "connections": connections, **own}
        if counted == self._reported and now < self._report_at:
            return []
        self._reported, self._report_at = counted, now + REPORT_EVERY
        with_beats = Counter(counted)
        with_beats.update(beats)
        return [m.GossipCounted(dict(with_beats))]
