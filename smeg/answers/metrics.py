"""The input of the metrics in `metric_families.py`: counters of events, and the present state of the daemon."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from smeg import messages as m
from smeg.answers.exposition import Histogram, Samples
from smeg.answers.mesh_view import MeshView
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.model.device import KINDS, PeerStats

LATENCY_BOUNDS = (0.5, 1, 2, 3, 4, 5, 6, 8, 10, 15, 30, 60)
"""The upper bounds of the histogram's buckets, in seconds."""
ALARMS = (
    "accept-failed", "advertise-refused", "bridged-around", "clock-differs", "double-counter", "hosts-unwritten",
    "membership-ending", "membership-expired", "membership-orphaned", "membership-quarantined",
    "membership-usurping", "name-doubled", "no-port-mapping", "route-refused", "second-daemon", "silent-connections",
    "token-overdrawn", "too-many-offers",
)  # fmt: skip
"""The codes of alarms. Their counters start at 0."""
MAX_LABEL_VALUES = 64
"""values of a label that other nodes can influence. Further ones are counted as `other`."""


@dataclass(frozen=True, slots=True)
class Process:
    """The resources that the process of the daemon uses, as reported by the operating system."""

    memory: int = 0
    """bytes in RAM."""
    cpu: float = 0.0
    """seconds of processor time."""


@dataclass(frozen=True, slots=True)
class Queue:
    """The inbox of an actor."""

    waiting: int
    dropped: int


@dataclass(slots=True)
class MeshCounters:
    leader_changes: int = 0
    route_changes: int = 0
    device_failures: int = 0
    latency: Histogram = field(default_factory=lambda: Histogram(LATENCY_BOUNDS))
    operations: Mapping[str, int] = field(default_factory=lambda: dict.fromkeys(KINDS.values(), 0))
    received: int = 0
    sent: int = 0

    def count(self, message: Message, view: MeshView) -> None:
        """`view` is the mesh before this message."""
        match message:
            case m.LivenessChanged() if view.liveness is not None and message.leader != view.liveness.leader:
                self.leader_changes += 1
            case m.DetectionTimes():
                for seconds in message.after:
                    self.latency.observe(seconds)
            case m.RoutesChanged() if view.routes is not None and message.routes != view.routes.routes:
                self.route_changes += 1
            case m.DeviceApplied():
                self.operations = message.operations
            case m.DeviceFailed():
                self.device_failures += 1
            case m.PeerStatsRead():
                self._count_traffic(message.stats, view.handshakes)

    def _count_traffic(self, new: Mapping[bytes, PeerStats], old: Mapping[bytes, PeerStats]) -> None:
        """Add the bytes since the last snapshot. WireGuard's counters start again when a peer is removed and added."""
        for key, current in new.items():
            self.received += current.received
            self.sent += current.sent
            previous = old.get(key)
            if previous is not None and previous.received <= current.received and previous.sent <= current.sent:
                self.received -= previous.received
                self.sent -= previous.sent


class EventCounters:
    def __init__(self) -> None:
        self.alarms = Counter(dict.fromkeys(ALARMS, 0))
        self.meshes: defaultdict[str, MeshCounters] = defaultdict(MeshCounters)

    def count(self, message: Message, view: MeshView | None) -> None:
        """`view` is the state of the message's mesh before this message, if this node is in that mesh."""
        match message:
            case m.Alarm():
                code = message.problem.code
                self.alarms[code if code in self.alarms or len(self.alarms) < MAX_LABEL_VALUES else "other"] += 1
            case m.MeshStopped():
                self.meshes.pop(message.mesh, None)
            case _ if view is not None:
                self.meshes[view.id].count(message, view)


@dataclass(frozen=True, slots=True)
class Readings:
    """Everything from which one page of metrics is made."""

    node: NodeKey
    status: Mapping[str, Any]
    """The answer to `status`."""
    views: Collection[MeshView]
    counters: EventCounters
    gossip: Mapping[str, int]
    """The counters of the transport."""
    queues: Mapping[str, Queue]
    """The inboxes, by the names of their actors."""
    process: Process

    def by_mesh(self, read: Callable[[MeshView], Samples]) -> Samples:
        """The label of a mesh ends with the beginning of its id, which tells meshes of the same name apart."""
        return {f"{view.name}@{view.id[:8]}": read(view) for view in self.views}

    def counted_by_mesh(self, read: Callable[[MeshCounters], Samples]) -> Samples:
        return self.by_mesh(lambda view: read(self.counters.meshes[view.id]))
