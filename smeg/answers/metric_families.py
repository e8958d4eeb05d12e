"""The names of all metrics, by the conventions of Prometheus, with their meanings, units and labels.

A new metric needs a row here and a `page.add` in `metrics.py`, where events are also counted. The table in
`docs/metrics.md` is the output of `table`. A label has few values, such as a mesh, a role or a reason. It is never a
member or an address.
"""

from __future__ import annotations

from smeg.answers.exposition import Family
from smeg.messages import Channel

_MESH = ("mesh",)
DROPPED = (
    "bad-channel", "bad-hello", "bad-mesh-id", "claimed-id", "datagram", "evicted", "guest-channel", "guest-rate",
    "late", "member-rate", "no-answer", "no-connection", "no-user-id", "queue-full", "receiver-rate", "server-channel",
    "stranger", "too-large", "tunnel", "wrong-parts",
)  # fmt: skip
"""The reasons for which messages are dropped."""
GOSSIP = (
    *(f"{unit}-{direction}:{channel.name.lower()}" for unit in ("messages", "bytes") for direction in ("in", "out")
      for channel in Channel),
    *(f"dropped-{reason}" for reason in DROPPED),
    *(f"handshakes-{verdict}" for verdict in ("allow", "broken", "deny", "later")),
    "connections-cut",
)  # fmt: skip
"""The names of the transport's counters. All of them start at 0. Prometheus takes the first value that it sees as the
beginning, so a counter that appears later would lose its first events."""
ALARMS = (
    "accept-failed", "advertise-refused", "bridged-around", "clock-differs", "double-counter", "hosts-unwritten",
    "membership-ending", "membership-expired", "membership-orphaned", "membership-quarantined",
    "membership-usurping", "name-doubled", "no-port-mapping", "route-refused", "second-daemon", "silent-connections",
    "token-overdrawn", "too-many-offers",
)  # fmt: skip
"""The codes of alarms. Their counters start at 0 for the same reason."""

FAMILIES: tuple[Family, ...] = (
    Family("smegmesh_build_info", "gauge", "The running version, as a label; always 1.", labels=("version",)),
    Family("smegmesh_uptime_seconds", "gauge", "Time since the daemon started.", "seconds"),
    Family("smegmesh_resident_memory_bytes", "gauge", "Resident memory of the daemon.", "bytes"),
    Family("smegmesh_cpu_seconds_total", "counter", "Processor time that the daemon has used.", "seconds"),
    Family("smegmesh_healthy", "gauge", "1 while `status` shows no problem, else 0."),
    Family("smegmesh_problems", "gauge", "Problems that `status` shows now, by code.", labels=("code",)),
    Family("smegmesh_alarms_total", "counter", "Alarms raised, by code.", labels=("code",)),
    Family("smegmesh_mesh_state", "gauge", "1 for the state that a mesh of this node is in: starting, active, "
           "restarting.", labels=("mesh", "state")),
    Family("smegmesh_members", "gauge", "Members by role (peer, client) and by their state as this node sees it "
           "(alive, daemon-down, pruned, quarantined).", labels=("mesh", "role", "state")),
    Family("smegmesh_member_paths", "gauge", "Living members by the path that packets take to them: direct, relay, "
           "tcp, none.", labels=("mesh", "path")),
    Family("smegmesh_leads", "gauge", "1 if this node leads the mesh, else 0.", labels=_MESH),
    Family("smegmesh_leader_changes_total", "counter", "How often the leader has changed.", labels=_MESH),
    Family("smegmesh_epoch", "gauge", "The newest refresh epoch that this node has seen.", labels=_MESH),
    Family("smegmesh_detection_latency_seconds", "histogram", "From the last sign of life of a watched member until "
           "this node pruned it.", "seconds", _MESH),
    Family("smegmesh_messages_total", "counter", "Messages between nodes, in and out, by kind: membership, heartbeat, "
           "join, paths, welcome.", labels=("direction", "kind")),
    Family("smegmesh_message_bytes_total", "counter", "The payload of these messages.", "bytes", ("direction", "kind")),
    Family("smegmesh_messages_dropped_total", "counter", "Messages from other nodes that this node dropped, by reason.",
           labels=("reason",)),
    Family("smegmesh_connections", "gauge", "Connections between nodes: in, opened by others; out, opened by this "
           "node.", labels=("direction",)),
    Family("smegmesh_connections_cut_total", "counter", "Connections that this node closed."),
    Family("smegmesh_connection_handshakes_total", "counter", "Handshakes of gossip connections, by result.",
           labels=("verdict",)),
    Family("smegmesh_queue_messages", "gauge", "Messages waiting for an actor.", labels=("actor",)),
    Family("smegmesh_queue_dropped_total", "counter", "Messages that an actor's full queue refused.",
           labels=("actor",)),
    Family("smegmesh_actor_up", "gauge", "1 while an actor runs, 0 while it waits for a restart.",
           labels=("actor",)),
    Family("smegmesh_actor_restarts_total", "counter", "How often an actor failed.", labels=("actor",)),
    Family("smegmesh_device_operations_total", "counter", "Changes made to the WireGuard interface, by kind.",
           labels=("mesh", "operation")),
    Family("smegmesh_device_failures_total", "counter", "How often a change to the interface failed.",
           labels=_MESH),
    Family("smegmesh_wireguard_peers", "gauge", "Peers on the interface by their last handshake: recent, within three "
           "minutes; old; never.", labels=("mesh", "handshake")),
    Family("smegmesh_wireguard_handshake_age_seconds", "gauge", "Age of the last handshakes of all peers that had one: "
           "of the median and of the oldest.", "seconds", ("mesh", "which")),
    Family("smegmesh_wireguard_bytes_total", "counter", "Traffic through the tunnels, received and sent.", "bytes",
           ("mesh", "direction")),
    Family("smegmesh_routes", "gauge", "Routes in use through other members.", labels=_MESH),
    Family("smegmesh_route_changes_total", "counter", "How often these routes have changed.", labels=_MESH),
    Family("smegmesh_uplink_reached", "gauge", "1 while a target of exitProbe answers, else 0."),
    Family("smegmesh_dns_queries_total", "counter", "DNS queries received."),
    Family("smegmesh_dns_queries_dropped_total", "counter", "DNS queries that got no answer."),
)  # fmt: skip


def table() -> str:
    """All metrics as a Markdown table."""
    lines = ["| Metric | Type | Unit | Labels | Meaning |", "|---|---|---|---|---|"]
    for family in FAMILIES:
        labels = ", ".join(f"`{label}`" for label in family.labels)
        lines.append(f"| `{family.name}` | {family.kind} | {family.unit} | {labels} | {family.meaning} |")
    return "\n".join(lines) + "\n"
