"""Defines every Prometheus metric: its name, its help text, the function that reads it, and the counters behind it.

A new metric needs one entry in `METRICS`; `python -m tests.generated_pages` then adds it to the manual. For counts,
use `MeshCounters.messages` (every message that the Control actor receives) or `MeshCounters.events` (every event of
`smeg-cli watch`). A change between snapshots needs its own counter, like `route_changes`.

Labels have low cardinality, such as a mesh, a role or a reason. They are never an address, and a member only if an
admin has named it as a provider. Counters are initialised to 0, because `rate()` would miss the first increment of a
series that appears later.

An epoch ("refresh" in the help) is a round of the roll call. A quarantined node has joined with an overused token.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping

from msgspec import Struct, field

from actors.control.mailbox import Update
from actors.control.reports.events.journal import Event
from actors.control.reports.metrics.exposition import Family, Histogram, Samples, format_family
from actors.control.reports.paths.path_reports import MemberPaths
from actors.control.reports.routes.service_addresses import service_reports
from actors.control.reports.shared.mesh_view import MeshView
from smeg import __version__
from smeg import messages as m
from smeg.commands.node import Status
from smeg.documents.keys import NodeKey
from smeg.model.process_usage import ProcessUsage
from smeg.model.tunnels.interface import KINDS, PeerStats

LATENCY_BUCKETS_SECONDS = (0.5, 1, 2, 3, 4, 5, 6, 8, 10, 15, 30, 60)
PREDECLARED_CODES = (
    "accept-failed", "advertise-refused", "bridged-around", "clock-differs", "double-counter", "hosts-unwritten",
    "membership-ending", "membership-expired", "membership-orphaned", "membership-quarantined",
    "membership-usurping", "name-doubled", "no-port-mapping", "route-refused", "second-daemon", "silent-connections",
    "token-overdrawn", "too-many-offers",
)  # fmt: skip
"""The problem codes whose counters start at 0. The list is released, so alerts may rely on these series. The counter
of any other code appears with its first problem. docs/reference/problems.md explains each code."""
MAX_LABEL_VALUES = 64
"""The cardinality limit for a label that other nodes can influence. Further values are counted as `other`."""
RECENT_HANDSHAKE = 180.0
"""In seconds. An active tunnel rekeys after 120 s (WireGuard paper, section 6.1)."""
DROP_REASONS = (
    "bad-channel", "bad-hello", "bad-mesh-id", "claimed-id", "datagram", "evicted", "guest-channel", "guest-rate",
    "late", "member-rate", "no-answer", "no-connection", "no-user-id", "queue-full", "receiver-rate", "server-channel",
    "stranger", "too-large", "tunnel", "wrong-parts",
)  # fmt: skip
"""Why the gossip transport drops messages. These label values are released. A guest or stranger is a non-member."""
_CHANNELS = tuple(channel.name.lower() for channel in m.Channel)
_MESH = ("mesh",)


class QueueStats(Struct, frozen=True):
    waiting: int
    dropped: int


class MeshCounters(Struct):
    messages: Counter[type[Update]] = field(default_factory=Counter)
    events: Counter[str] = field(default_factory=Counter)
    route_changes: int = 0
    latency: Histogram = field(default_factory=lambda: Histogram(LATENCY_BUCKETS_SECONDS))
    operations: Mapping[str, int] = field(default_factory=lambda: dict.fromkeys(KINDS.values(), 0))
    received: int = 0
    sent: int = 0

    def count(self, message: Update, view: MeshView) -> None:
        self.messages[type(message)] += 1
        match message:
            case m.DetectionTimes():
                for seconds in message.after:
                    self.latency.observe(seconds)
            case m.RoutesChanged() if view.routes is not None and message.routes != view.routes.routes:
                self.route_changes += 1
            case m.InterfaceApplied():
                self.operations = message.operations
            case m.PeerStatsRead():
                self._count_traffic(message.stats, view.peer_stats)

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
    """The cumulative counters: the daemon's problems by code, and the counters of each mesh by its id."""

    def __init__(self) -> None:
        self.problems = Counter(dict.fromkeys(PREDECLARED_CODES, 0))
        self.meshes: defaultdict[str, MeshCounters] = defaultdict(MeshCounters)

    def count(self, message: Update, view: MeshView | None) -> None:
        """`view` is the mesh before this message, if this node is in that mesh."""
        if isinstance(message, m.MeshStopped):
            self.meshes.pop(message.mesh, None)
        elif view is not None:
            self.meshes[view.id].count(message, view)

    def count_problems(self, events: Iterable[Event]) -> None:
        for event in events:
            if event.kind != "problem":
                continue
            fits_limit = event.code in self.problems or len(self.problems) < MAX_LABEL_VALUES
            label = event.code if fits_limit else "other"
            self.problems[label] += 1

    def count_events(self, mesh: str, events: Iterable[Event]) -> None:
        self.meshes[mesh].events.update(event.kind for event in events)


class Scrape(Struct, frozen=True):
    node: NodeKey
    status: Status
    views: Collection[MeshView]
    counters: EventCounters
    gossip: Mapping[str, int]
    """The counters of the gossip transport."""
    queues: Mapping[str, QueueStats]
    """The actors' inboxes, by actor name."""
    process: ProcessUsage

    def by_mesh(self, read: Callable[[MeshView], Samples]) -> Samples:
        """The label of a mesh ends with the beginning of its id, because two meshes may have the same name."""
        return {f"{view.name}@{view.id[:8]}": read(view) for view in self.views}

    def counted_by_mesh(self, read: Callable[[MeshCounters], Samples]) -> Samples:
        return self.by_mesh(lambda view: read(self.counters.meshes[view.id]))


def _members_by_role_and_state(view: MeshView) -> Samples:
    counts: dict[str, Counter[str]] = {}
    for member, state in view.member_states():
        counts.setdefault(member.role.value, Counter())[state] += 1
    return counts


def _access_ends(view: MeshView, node: NodeKey) -> Samples:
    own = view.table.get(node) or view.past_end.get(node)
    facts = view.facts
    device_restrictions = (facts.settings.restriction_of_device(device) for _, device in facts.devices.values())
    member_ends = [member.restriction.ends for member in view.table.values() if member.restriction.ends]
    device_ends = [each.ends for each in device_restrictions if each.ends and each.ends > facts.wall]
    ends = {
        "self": own.restriction.ends if own is not None else None,
        "member": min(member_ends, default=None),
        "device": min(device_ends, default=None),
    }
    return {holder: end for holder, end in ends.items() if end is not None}


def _healthy_providers(view: MeshView, node: NodeKey) -> Samples:
    return {report.service.name: len(report.offering) for report in service_reports([view], node)}


def _provider_states(view: MeshView, node: NodeKey) -> Samples:
    """Counts, because two providers may have the same name."""
    found: dict[str, dict[str, Counter[str]]] = {}
    for report in service_reports([view], node):
        by_name = found[report.service.name] = defaultdict(Counter)
        for provider in report.providers:
            if provider.node in report.service.providers:
                state = "in-use" if provider.node == report.used else provider.state
                by_name[view.display_name(provider.node)][state] += 1
    return found


def _by_channel(scrape: Scrape, unit: str) -> Samples:
    """`unit` is `messages` or `bytes`."""
    return {direction: _gossip_counters(scrape, f"{unit}-{direction}:", _CHANNELS) for direction in ("in", "out")}


def _gossip_counters(scrape: Scrape, prefix: str, expected: Iterable[str]) -> dict[str, int]:
    """The transport's counters that have this prefix, by the rest of their names. Those in `expected` default to 0."""
    found = {name.removeprefix(prefix): count for name, count in scrape.gossip.items() if name.startswith(prefix)}
    return dict.fromkeys(expected, 0) | found


def _drops_by_reason(scrape: Scrape) -> Samples:
    counts = sorted(_gossip_counters(scrape, "dropped-", DROP_REASONS).items())
    other = sum(count for _, count in counts[MAX_LABEL_VALUES:])
    return {**dict(counts[:MAX_LABEL_VALUES]), "other": other or None}


def _sorted_handshake_ages(view: MeshView) -> list[float]:
    return sorted(peer.age for peer in view.peer_stats.values() if peer.age is not None)


def _peers_by_handshake(view: MeshView) -> Samples:
    ages = _sorted_handshake_ages(view)
    recent = sum(age <= RECENT_HANDSHAKE for age in ages)
    return {"recent": recent, "old": len(ages) - recent, "never": len(view.peer_stats) - len(ages)}


def _handshake_ages(view: MeshView) -> Samples:
    ages = _sorted_handshake_ages(view)
    return {"median": ages[len(ages) // 2], "oldest": ages[-1]} if ages else None


# fmt: off
METRICS: Mapping[Family, Callable[[Scrape], Samples]] = {
    Family("smegmesh_build_info", "gauge", "The running version, as a label; always 1.", labels=("version",)):
        lambda scrape: {__version__: 1},
    Family("smegmesh_uptime_seconds", "gauge", "Time since the daemon started.", "seconds"):
        lambda scrape: scrape.status["uptime"],
    Family("smegmesh_resident_memory_bytes", "gauge", "Resident memory of the daemon.", "bytes"):
        lambda scrape: scrape.process.memory,
    Family("smegmesh_cpu_seconds_total", "counter", "CPU time that the daemon has used.", "seconds"):
        lambda scrape: scrape.process.cpu,
    Family("smegmesh_healthy", "gauge", "1 while `status` shows no problem, else 0."):
        lambda scrape: scrape.status["healthy"],
    Family("smegmesh_overloaded", "gauge", "1 while the daemon lags persistently in a mesh, else 0.", labels=_MESH):
        lambda scrape: scrape.by_mesh(lambda view: view.is_overloaded),
    Family("smegmesh_problems", "gauge", "Problems that `status` shows now, by code.", labels=("code",)):
        lambda scrape: Counter(problem["code"] for problem in scrape.status["problems"]),
    Family("smegmesh_notes", "gauge", "Notes that `status` shows now, by code.", labels=("code",)):
        lambda scrape: Counter(note["code"] for note in scrape.status["notes"]),
    Family("smegmesh_alarms_total", "counter", "Problems that have begun or changed, by code.", labels=("code",)):
        lambda scrape: scrape.counters.problems,
    Family("smegmesh_mesh_state", "gauge", "1 for the state that a mesh of this node is in: starting, active, "
           "restarting, paused.", labels=("mesh", "state")):
        lambda scrape: scrape.by_mesh(lambda view: {view.state: 1}),
    Family("smegmesh_members", "gauge", "Members by role (peer, client) and by their state as this node sees it "
           "(alive, daemon-down, pruned, quarantined, unknown).", labels=("mesh", "role", "state")):
        lambda scrape: scrape.by_mesh(_members_by_role_and_state),
    Family("smegmesh_expired_members", "gauge", "Nodes whose access has ended, and can be extended.", labels=_MESH):
        lambda scrape: scrape.by_mesh(lambda view: len(view.past_end)),
    Family("smegmesh_access_end_timestamp_seconds", "gauge", "When access ends: that of this node (self), and the "
           "next expiry of any member or device. Absent if there is none.", "seconds", ("mesh", "holder")):
        lambda scrape: scrape.by_mesh(lambda view: _access_ends(view, scrape.node)),
    Family("smegmesh_member_paths", "gauge", "Live members by their path: direct, relay, tcp, none.",
           labels=("mesh", "path")):
        lambda scrape: scrape.by_mesh(lambda view: MemberPaths(view, scrape.node).count_by_kind()),
    Family("smegmesh_leads", "gauge", "1 if this node leads the mesh, else 0.", labels=_MESH):
        lambda scrape: scrape.by_mesh(lambda view: view.leader == scrape.node),
    Family("smegmesh_leader_changes_total", "counter", "How often the leader has changed.", labels=_MESH):
        lambda scrape: scrape.counted_by_mesh(lambda counters: counters.events["leader"]),
    Family("smegmesh_epoch", "gauge", "The number of the leader's latest refresh.", labels=_MESH):
        lambda scrape: scrape.by_mesh(lambda view: view.epoch),
    Family("smegmesh_detection_latency_seconds", "histogram", "Failure detection time, from the last sign of life "
           "of a watched member until this node pruned it.", "seconds", _MESH):
        lambda scrape: scrape.counted_by_mesh(lambda counters: counters.latency),
    Family("smegmesh_messages_total", "counter", "Messages between nodes, in and out, by kind: "
           f"{', '.join(_CHANNELS)}.", labels=("direction", "kind")):
        lambda scrape: _by_channel(scrape, "messages"),
    Family("smegmesh_message_bytes_total", "counter",
           "The payload of the messages between nodes.", "bytes", ("direction", "kind")):
        lambda scrape: _by_channel(scrape, "bytes"),
    Family("smegmesh_messages_dropped_total", "counter", "Messages from other nodes that this node dropped, by reason.",
           labels=("reason",)):
        _drops_by_reason,
    Family("smegmesh_connections", "gauge", "Connections between nodes: in, opened by others; out, opened by this "
           "node.", labels=("direction",)):
        lambda scrape: {direction: scrape.gossip.get(f"connections-{direction}") for direction in ("in", "out")},
    Family("smegmesh_connections_cut_total", "counter", "Connections that this node closed."):
        lambda scrape: scrape.gossip.get("connections-cut", 0),
    Family("smegmesh_connection_handshakes_total", "counter", "Handshakes of gossip connections, by result.",
           labels=("verdict",)):
        lambda scrape: _gossip_counters(scrape, "handshakes-", ("allow", "broken", "deny", "later")),
    Family("smegmesh_queue_messages", "gauge", "Messages waiting in an actor's queue.", labels=("actor",)):
        lambda scrape: {actor: queue.waiting for actor, queue in scrape.queues.items()},
    Family("smegmesh_queue_dropped_total", "counter", "Messages that an actor's full queue refused.",
           labels=("actor",)):
        lambda scrape: {actor: queue.dropped for actor, queue in scrape.queues.items()},
    Family("smegmesh_actor_up", "gauge", "1 while an actor runs, 0 while it waits for a restart.", labels=("actor",)):
        lambda scrape: {actor["name"]: actor["state"] == "running" for actor in scrape.status["actors"]},
    Family("smegmesh_actor_restarts_total", "counter", "How often an actor failed.", labels=("actor",)):
        lambda scrape: {actor["name"]: actor["restarts"] for actor in scrape.status["actors"]},
    Family("smegmesh_device_operations_total", "counter", "Changes made to the WireGuard interface, by kind.",
           labels=("mesh", "operation")):
        lambda scrape: scrape.counted_by_mesh(lambda counters: counters.operations),
    Family("smegmesh_device_failures_total", "counter", "How often a change to the interface failed.", labels=_MESH):
        lambda scrape: scrape.counted_by_mesh(lambda counters: counters.messages[m.InterfaceFailed]),
    Family("smegmesh_wireguard_peers", "gauge", "Peers on the interface by their last handshake: recent, within three "
           "minutes; old; never.", labels=("mesh", "handshake")):
        lambda scrape: scrape.by_mesh(_peers_by_handshake),
    Family("smegmesh_wireguard_handshake_age_seconds", "gauge", "Age of the last handshake, among the peers that had "
           "one: median, oldest.", "seconds", ("mesh", "which")):
        lambda scrape: scrape.by_mesh(_handshake_ages),
    Family("smegmesh_wireguard_bytes_total", "counter", "Traffic through the tunnels, received and sent.", "bytes",
           ("mesh", "direction")):
        lambda scrape: scrape.counted_by_mesh(lambda counters: {"received": counters.received, "sent": counters.sent}),
    Family("smegmesh_routes", "gauge", "Routes in use through other members.", labels=_MESH):
        lambda scrape: scrape.by_mesh(lambda view: len({route.prefix for route in view.chosen_routes})),
    Family("smegmesh_route_changes_total", "counter", "How often the routes in use have changed.", labels=_MESH):
        lambda scrape: scrape.counted_by_mesh(lambda counters: counters.route_changes),
    Family("smegmesh_service_healthy_providers", "gauge", "Healthy providers of a service from `name add --served-by`.",
           labels=("mesh", "service")):
        lambda scrape: scrape.by_mesh(lambda view: _healthy_providers(view, scrape.node)),
    Family("smegmesh_service_provider_state", "gauge", "1 for the state of a provider: in-use (by this node), healthy, "
           "daemon-down, failing, offline, pending, removed.", labels=("mesh", "service", "provider", "state")):
        lambda scrape: scrape.by_mesh(lambda view: _provider_states(view, scrape.node)),
    Family("smegmesh_uplink_reached", "gauge", "1 while a target of exitProbe answers, else 0."):
        lambda scrape: scrape.status.get("uplink", {}).get("reached"),
    Family("smegmesh_dns_queries_total", "counter", "DNS queries received."):
        lambda scrape: scrape.status.get("names", {}).get("queries"),
    Family("smegmesh_dns_queries_dropped_total", "counter", "DNS queries that got no answer."):
        lambda scrape: scrape.status.get("names", {}).get("dropped"),
}
# fmt: on
FAMILIES = tuple(METRICS)


def metrics_page(daemon: Scrape) -> str:
    return "".join(format_family(family, read(daemon)) for family, read in METRICS.items())


def markdown_table() -> str:
    lines = ["| Metric | Type | Labels | Meaning |", "|---|---|---|---|"]
    for family in FAMILIES:
        labels = ", ".join(f"`{label}`" for label in family.labels)
        lines.append(f"| `{family.name}` | {family.kind} | {labels} | {family.meaning} |")
    return "\n".join(lines) + "\n"
