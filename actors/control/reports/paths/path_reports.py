"""Describes the path to each member: direct, relayed or over TCP, since when, why, and with which RTT and loss.

`smeg/paths/choice.py` chooses the paths. `members`, `why`, `status`, the web UI, the metrics and the log all use these
descriptions. A tunnel is called silent if WireGuard sends and gets no response. `view.table` has the members by key,
and `view.plan` is the configuration that the WireGuard interface has now.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from math import ceil

from actors.control.reports.paths.isolation import describe_dial_results
from actors.control.reports.paths.silent_tunnels import UNDIAGNOSED_SECONDS, cause_clause
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.shared.path_history import Path
from actors.control.reports.shared.without_tunnels import why_no_tunnel
from smeg import messages as m
from smeg.commands.members import Condition, PathFields, PathKind
from smeg.commands.routes import AttemptRow
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.paths.choice import ChosenPath, PathType, Reason, choose_path
from smeg.paths.view import View as PathInputs
from smeg.util.notation import first_few

KINDS: tuple[PathKind, ...] = ("direct", "relay", "tcp", "none")
_KIND_BY_TYPE: Mapping[PathType, PathKind] = {
    PathType.PUBLISHED: "direct", PathType.THROUGH_NAT: "direct", PathType.TCP: "tcp",
    PathType.RELAY: "relay", PathType.THIRD_PEER: "relay",  # A third peer relays between two other peers.
}  # fmt: skip
STARTUP_GRACE_SECONDS = 10
"""For this long after a start, a missing handshake is not a fault. Other hosts may be booting too."""


class MemberPaths:
    """The paths from this node (`own`) to the other members, chosen again from the cached state of the mesh."""

    def __init__(self, view: MeshView, own: NodeKey) -> None:
        self._view = view
        self._own = own
        # Choosing a path needs no routes, port, MTU or keepalive.
        self.inputs = PathInputs(
            view.id, own, view.table, view.pruned, states=view.path_states, down=view.down,
            routes=(), listen_port=0, mtu=0, keepalive=0,
        )  # fmt: skip

    def all(self) -> dict[NodeKey, Path]:
        return self.to(self._view.table)

    def to(self, keys: Iterable[NodeKey]) -> dict[NodeKey, Path]:
        """The paths to those of these nodes that are other members."""
        members = self._view.table.table
        return {key: self.path(key) for key in keys if key != self._own and key in members}

    def chosen(self, member: NodeKey) -> ChosenPath:
        view = self._view
        inputs = self.inputs
        if self._own not in view.table or member not in view.table:
            return ChosenPath(PathType.NONE, Reason.DEAD if member in view.pruned else Reason.NO_RELAY)
        planned = view.plan.peers.get(view.table[member].certified.wireguard) if view.plan is not None else None
        planned_endpoint = planned.endpoint if planned else None
        return choose_path(member, inputs, inputs.hops, planned_endpoint, self._reached_endpoint)

    def path(self, member: NodeKey) -> Path:
        if member == self._own:
            return Path("self", member)
        chosen = self.chosen(member)
        works = chosen.works and not why_no_tunnel(self._view, self._own, member)
        return Path(_KIND_BY_TYPE[chosen.kind] if works else "none", chosen.next_hop)

    def condition(self, member: NodeKey) -> Condition:
        """The state of a member, but `unreachable` if it is alive and there is no path to it."""
        state = self._view.state_of(member)
        # A node that is not a member itself has no paths at all, which a separate problem reports.
        is_cut_off = state == "alive" and self._own in self._view.table and self.path(member).kind == "none"
        return "unreachable" if is_cut_off else state

    def failing_tunnel_end(self, member: NodeKey) -> NodeKey:
        """The far end of the tunnel that loses the packets for a member: its relay, or else the member itself."""
        chosen = self.chosen(member)
        if chosen.reason is Reason.NEXT_HOP_SILENT and chosen.next_hop is not None:
            return chosen.next_hop
        return member

    def silence(self, member: NodeKey) -> m.Silence | None:
        """If there is no path to a member because a tunnel is silent: since when, and which endpoints were tried."""
        path = self.path(member)
        if path.kind == "none" and path.next_hop:
            return self.inputs.state_of(path.next_hop).silence
        return None

    def count_by_kind(self) -> dict[str, int]:
        """The number of live members for each kind of path."""
        found = Counter(path.kind for key, path in self.all().items() if key not in self._view.pruned)
        return {kind: found[kind] for kind in KINDS}

    def _reached_endpoint(self, member: NodeKey) -> Endpoint | None:
        stats = self._view.peer_stats.get(self._view.table[member].certified.wireguard)
        return stats.endpoint if stats is not None and stats.age is not None else None


class PathReport(MemberPaths):
    """Adds the reasons and ages, which depend on the time. `now` is monotonic seconds, and `wall` is Unix time."""

    def __init__(self, view: MeshView, own: NodeKey, now: float = 0.0, wall: int = 0) -> None:
        super().__init__(view, own)
        self._now = now
        self._wall = wall

    def reason(self, member: NodeKey) -> str:
        """Why the path to a member is not direct. Empty if it is."""
        view = self._view
        chosen = self.chosen(member)
        if member == self._own:
            return ""
        if reason := why_no_tunnel(view, self._own, member):
            return reason
        if chosen.reason is None:
            return ""
        next_hop = chosen.next_hop or member
        match chosen.reason:
            case Reason.OWN_IS_CLIENT:
                return f"this node is a client{self._failed_attempt_clause(member)}"
            case Reason.MEMBER_IS_CLIENT:
                return f"it is a client{self._failed_attempt_clause(member)}"
            case Reason.NO_DIRECT_ANSWER:
                return f"WireGuard gets no direct answer from it{cause_clause(view, member)}"
            case Reason.UDP_MTU_LOW:
                return "the path MTU for UDP is too small"
            case Reason.NO_ANSWER_BY_UDP:
                return f"UDP packets got no answer{cause_clause(view, member)}"
            case Reason.NEXT_HOP_SILENT:
                return self._why_silent(next_hop)
            case Reason.SILENT_THROUGH_RELAY:
                name = view.display_name(member)
                relay = view.display_name(next_hop)
                return f"WireGuard gets no answer from {name} through its relay {relay}{cause_clause(view, member)}"
            case Reason.DEAD:
                return pruned_reason(view, member)
            case Reason.NO_RELAY:
                return no_relay_reason(view) if member in view.table else "it gets no traffic"

    def describe(self, member: NodeKey) -> str:
        """The path to a member and the reason for it, for the log."""
        path = self.path(member)
        reason = self.reason(member)
        relay = path.next_hop if path.kind == "relay" else None
        text = path.kind if relay is None else f"relay {self._view.display_name(relay)}"
        return f"{text}: {reason}" if reason else text

    def fields(self, member: NodeKey) -> PathFields:
        """The response fields for a path: its kind, reason and age, and its RTT and loss if it is in use."""
        view = self._view
        path = self.path(member)
        reason = self.reason(member)
        fields: PathFields = {"path": path.kind, "tried": []}
        if path.kind == "relay" and path.next_hop is not None:
            fields["relay"] = view.display_name(path.next_hop)
        if reason:
            fields["reason"] = reason

        if silence := self.silence(member):
            fields["silent"] = round(self._now - silence.since, 1)
            fields["tried"] = [str(endpoint) for endpoint in silence.tried]
        elif member in view.history.changed_at:
            fields["path_age"] = max(0, self._wall - view.history.changed_at[member])

        quality = view.path_quality.get(member)
        if quality is not None and path.kind != "none":
            if not quality.is_silent:
                fields["round_trip_ms"] = round(1000 * quality.round_trip, 2)
            fields["loss"] = round(quality.lost, 3)
            fields["packet_size"] = quality.size

        has_tunnel_through_relay = path.kind == "relay" and self.inputs.hops.via(member) == member
        if path.kind in ("direct", "tcp") or has_tunnel_through_relay:
            self._add_preshared_key_fields(member, fields)
        return fields

    def _add_preshared_key_fields(self, member: NodeKey, fields: PathFields) -> None:
        """Add whether the tunnel with a member has a preshared key, and its age or the reason why there is none."""
        preshared = self._view.preshared
        status = preshared.tunnels.get(member)
        if status is None or status.no_key_reason is not None:
            reason = status.no_key_reason if status is not None else preshared.no_key_reason
            fields["preshared_key"] = "none"
            if reason is not None:
                fields["preshared_key_reason"] = reason.value
            return
        fields["preshared_key"] = "used" if status.used else "agreed"
        if status.since is not None:
            fields["preshared_key_age"] = round(max(0.0, self._now - status.since))

    def _why_silent(self, key: NodeKey) -> str:
        view = self._view
        name = self._view.display_name(key)
        state = view.state_of(key)
        if state == "daemon-down":
            return f"neither smeg-node on {name} nor its tunnel answers"
        if state == "unknown":
            return f"{name} has not answered since this node started, nor has any other member"
        is_starting = view.loaded_at is not None and 0 <= self._wall - view.loaded_at < STARTUP_GRACE_SECONDS
        if is_starting and not self._reached_endpoint(key):
            return f"this node has just started, and waits for the first handshake with {name}"
        if not gossip_failed_too(view, key):
            return f"WireGuard gets no answer from {name}{cause_clause(view, key)}"

        symptom = f"neither WireGuard nor gossip got an answer from {name}"
        # Blame a firewall only once a failed member would have been pruned, and only if this host is online.
        is_alive = not view.is_isolated and view.history.seconds_unchanged(key, self._now) >= UNDIAGNOSED_SECONDS
        return f"{symptom}, but it is alive: does a firewall separate the two hosts?" if is_alive else symptom

    def has_attempt_failed(self, member: NodeKey) -> bool:
        """Whether an attempt at a direct tunnel has failed since the path last changed."""
        history = self._view.history
        since = history.changed_at.get(member, 0)
        tried = history.wireguard.get(member, {}).values()
        return any(attempt.at >= since for attempt in tried)

    def _failed_attempt_clause(self, member: NodeKey) -> str:
        return ", and an attempt at a direct tunnel failed" if self.has_attempt_failed(member) else ""

    def endpoints(self, key: NodeKey) -> list[AttemptRow]:
        """The endpoints of a member, with the result of the last attempt at each: by WireGuard, and by gossip."""
        view = self._view
        member = self._view.table[key]
        rows: list[AttemptRow] = []

        def add(endpoint: Endpoint, protocol: str, result: str, age: float | None) -> None:
            rows.append({"endpoint": str(endpoint), "by": protocol, "result": result, "age": age})

        used = self._reached_endpoint(key) if key not in view.silent_tunnels else None
        if used is not None and self.chosen(key).kind is not PathType.TCP:
            add(used, "wireguard", "answered", view.peer_stats[member.certified.wireguard].age)
        failed = view.history.wireguard.get(key, {})
        for endpoint, attempt in failed.items():
            if endpoint != used:
                add(endpoint, "wireguard", attempt.result, max(0, self._wall - attempt.at))
        for endpoint in member.record.wireguard:
            if endpoint != used and endpoint not in failed:
                add(endpoint, "wireguard", "not tried", None)

        for endpoint, attempt in view.history.gossip.get(member.certified.curve, {}).items():
            add(endpoint, "gossip", attempt.result, max(0, self._wall - attempt.at))
        return rows


def pruned_reason(view: MeshView, key: NodeKey) -> str:
    if tried := describe_dial_results(view.dialled, key):
        return f"{view.display_name(key)} does not answer {tried}"
    return f"{view.display_name(key)} does not answer: is smeg-node running there, and the host connected?"


def gossip_failed_too(view: MeshView, key: NodeKey) -> bool:
    """Whether gossip has also failed at all endpoints of the member since its tunnel stopped responding."""
    member = view.table[key]
    since = view.history.changed_at.get(key, 0)
    failed = view.history.gossip.get(member.certified.curve, {})
    endpoints = member.record.gossip
    if not endpoints:
        return False
    return all(endpoint in failed and failed[endpoint].at >= since for endpoint in endpoints)


def describe_relay_choice(view: MeshView, now: float) -> str:
    """The bans and the pause that earlier comparisons have left in force. Empty if there are none."""
    choice = view.relay_choice
    clauses = []
    if choice.avoided:
        names = first_few(map(view.display_name, choice.avoided))
        clauses.append(f"this node avoids {names} as a relay for now, because of lost or late test pings")
    if choice.compares_from is not None and now < choice.compares_from:
        minutes = ceil((choice.compares_from - now) / 60)
        cause = "two relays in a row did worse than their standby"
        clauses.append(f"{cause}, so this node compares no relays for another {minutes} min")
    return "; ".join(clauses)


def no_relay_reason(view: MeshView) -> str:
    return f"this node is a client, and no peer of {view.name} is reachable as a relay"
