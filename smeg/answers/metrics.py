"""The metrics of the daemon: counts events, and makes a page from these counts and the present state.

It gets the same messages as the dashboard. Only counts are kept here. The present state comes from the dashboard's
views.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from smeg import __version__
from smeg import messages as m
from smeg.answers.exposition import Histogram, Page
from smeg.answers.mesh_view import MeshView
from smeg.answers.metric_families import ALARMS, FAMILIES, GOSSIP
from smeg.answers.path_reports import PathReport
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.model.device import KINDS, PeerStats

LATENCY_BOUNDS = (0.5, 1, 2, 3, 4, 5, 6, 8, 10, 15, 30, 60)
"""The upper bounds of the histogram's buckets, in seconds."""
RECENT_HANDSHAKE = 180.0
"""seconds for which a handshake counts as recent. WireGuard makes new keys after 120 s if anything is sent (section 6.1
of its paper)."""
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
class _MeshCounters:
    leader_changes: int = 0
    route_changes: int = 0
    device_failures: int = 0
    latency: Histogram = field(default_factory=lambda: Histogram(LATENCY_BOUNDS))
    operations: Mapping[str, int] = field(default_factory=lambda: dict.fromkeys(KINDS.values(), 0))
    received: int = 0
    sent: int = 0


class Metrics:
    def __init__(self) -> None:
        self._meshes: dict[str, _MeshCounters] = {}
        self._alarms = Counter(dict.fromkeys(ALARMS, 0))

    def update(self, message: Message, view: MeshView | None) -> None:
        """`view` is the state of the message's mesh before this message, if this node is in that mesh."""
        if isinstance(message, m.Alarm):
            code = message.problem.code
            self._alarms[code if code in self._alarms or len(self._alarms) < MAX_LABEL_VALUES else "other"] += 1
        if isinstance(message, m.MeshStopped):
            self._meshes.pop(message.mesh, None)
        if view is None:
            return
        match message:
            case m.LivenessChanged() if view.liveness is not None and message.leader != view.liveness.leader:
                self._counters(view).leader_changes += 1
            case m.Detected():
                for seconds in message.after:
                    self._counters(view).latency.observe(seconds)
            case m.RoutesChanged() if view.routes is not None and message.routes != view.routes.routes:
                self._counters(view).route_changes += 1
            case m.DeviceApplied():
                self._counters(view).operations = message.operations
            case m.DeviceFailed():
                self._counters(view).device_failures += 1
            case m.HandshakesSeen():
                self._count_traffic(self._counters(view), message.handshakes, view.handshakes)

    def _counters(self, view: MeshView) -> _MeshCounters:
        return self._meshes.setdefault(view.id, _MeshCounters())

    def _count_traffic(
        self, mesh: _MeshCounters, new: Mapping[bytes, PeerStats], old: Mapping[bytes, PeerStats]
    ) -> None:
        """Add the bytes since the last snapshot. WireGuard's counters start again when a peer is removed and added."""
        for key, current in new.items():
            mesh.received += current.received
            mesh.sent += current.sent
            previous = old.get(key)
            if previous is not None and previous.received <= current.received and previous.sent <= current.sent:
                mesh.received -= previous.received
                mesh.sent -= previous.sent

    def page(
        self,
        node: NodeKey,
        status: Mapping[str, Any],
        views: Iterable[MeshView],
        gossip: Mapping[str, int],
        queues: Mapping[str, Queue],
        process: Process,
    ) -> str:
        """The page with all metrics, as text. `status` is the daemon's answer to `status`. `queues` has the inboxes by
        the names of their actors."""
        page = Page(FAMILIES)
        _add_daemon(page, status, process)
        for code, count in sorted(self._alarms.items()):
            page.add("smegmesh_alarms_total", count, code)
        for view in sorted(views, key=lambda view: view.id):
            self._add_mesh(page, node, view)
        _add_gossip(page, {**dict.fromkeys(GOSSIP, 0), **gossip})
        for actor, queue in sorted(queues.items()):
            page.add("smegmesh_queue_messages", queue.waiting, actor)
            page.add("smegmesh_queue_dropped_total", queue.dropped, actor)
        return page.text()

    def _add_mesh(self, page: Page, node: NodeKey, view: MeshView) -> None:
        name, counts = _mesh_label(view.name, view.id), self._counters(view)
        page.add("smegmesh_mesh_state", 1, name, view.state)
        members = Counter((member.role.value, state) for member, state in view.member_states())
        for (role, state), count in sorted(members.items()):
            page.add("smegmesh_members", count, name, role, state)
        for path, count in PathReport(view, node).count_by_kind().items():
            page.add("smegmesh_member_paths", count, name, path)
        page.add("smegmesh_leads", int(view.leader == node), name)
        page.add("smegmesh_leader_changes_total", counts.leader_changes, name)
        page.add("smegmesh_epoch", view.epoch, name)
        page.add_histogram("smegmesh_detection_latency_seconds", counts.latency, name)
        for operation, count in sorted(counts.operations.items()):
            page.add("smegmesh_device_operations_total", count, name, operation)
        page.add("smegmesh_device_failures_total", counts.device_failures, name)
        _add_tunnels(page, name, view.handshakes.values())
        page.add("smegmesh_wireguard_bytes_total", counts.received, name, "received")
        page.add("smegmesh_wireguard_bytes_total", counts.sent, name, "sent")
        page.add("smegmesh_routes", len({route.prefix for route in view.chosen_routes}), name)
        page.add("smegmesh_route_changes_total", counts.route_changes, name)


def _mesh_label(name: str, mesh: str) -> str:
    """The label of a mesh. The beginning of the id tells meshes of the same name apart."""
    return f"{name}@{mesh[:8]}"


def _add_daemon(page: Page, status: Mapping[str, Any], process: Process) -> None:
    page.add("smegmesh_build_info", 1, __version__)
    page.add("smegmesh_uptime_seconds", status["uptime"])
    page.add("smegmesh_resident_memory_bytes", process.memory)
    page.add("smegmesh_cpu_seconds_total", process.cpu)
    page.add("smegmesh_healthy", int(status["healthy"]))
    for code, count in sorted(Counter(problem["code"] for problem in status["problems"]).items()):
        page.add("smegmesh_problems", count, code)
    for actor in status["actors"]:
        page.add("smegmesh_actor_up", int(actor["state"] == "running"), actor["name"])
        page.add("smegmesh_actor_restarts_total", actor["restarts"], actor["name"])
    if (uplink := status.get("uplink")) is not None:
        page.add("smegmesh_uplink_reached", int(uplink["reached"]))
    if (names := status.get("names")) is not None:
        page.add("smegmesh_dns_queries_total", names["queries"])
        page.add("smegmesh_dns_queries_dropped_total", names["dropped"])


def _add_gossip(page: Page, counters: Mapping[str, int]) -> None:
    """Add the counters of the transport. Their names have the form `GROUP-DETAIL` or `GROUP-DETAIL:KIND`."""
    reasons = 0
    other = 0
    for name, count in sorted(counters.items()):
        counter, _, kind = name.partition(":")
        group, detail = counter.partition("-")[::2]
        if kind and group in ("messages", "bytes"):
            family = "smegmesh_messages_total" if group == "messages" else "smegmesh_message_bytes_total"
            page.add(family, count, detail, kind)
        elif group == "dropped" and reasons < MAX_LABEL_VALUES:
            reasons += 1
            page.add("smegmesh_messages_dropped_total", count, detail)
        elif group == "dropped":
            other += count
        elif group == "handshakes":
            page.add("smegmesh_connection_handshakes_total", count, detail)
        elif counter in ("connections-in", "connections-out"):
            page.add("smegmesh_connections", count, detail)
        elif counter == "connections-cut":
            page.add("smegmesh_connections_cut_total", count)
    if other:
        page.add("smegmesh_messages_dropped_total", other, "other")


def _add_tunnels(page: Page, mesh: str, handshakes: Iterable[PeerStats]) -> None:
    seen = [handshake.age for handshake in handshakes]
    ages = sorted(age for age in seen if age is not None)
    recent = sum(1 for age in ages if age <= RECENT_HANDSHAKE)
    for state, count in (("recent", recent), ("old", len(ages) - recent), ("never", len(seen) - len(ages))):
        page.add("smegmesh_wireguard_peers", count, mesh, state)
    if ages:
        page.add("smegmesh_wireguard_handshake_age_seconds", ages[len(ages) // 2], mesh, "median")
        page.add("smegmesh_wireguard_handshake_age_seconds", ages[-1], mesh, "oldest")
