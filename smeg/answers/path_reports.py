"""The table of paths: for each member of a mesh the path that packets take to it, since when, why, and how good it is.

`members`, `why`, `status`, the web page, the metrics and the log all show what is worked out here.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from smeg import messages as m
from smeg.answers.mesh_view import MeshView
from smeg.answers.path_history import Path
from smeg.commands.members import Condition, PathFields, PathKind
from smeg.commands.routes import AttemptRow
from smeg.config.keys import DEFAULT_WIREGUARD_PORT
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.messages.paths import LOCALHOST
from smeg.model.interface import PeerStats
from smeg.paths.derived_paths import DerivedPaths
from smeg.paths.hops import Hops

KINDS: tuple[PathKind, ...] = ("direct", "relay", "tcp", "none")
STARTING_FOR = 10
"""Seconds after a start in which a missing handshake is no sign of a fault. Other hosts may be booting, too."""


class PathReport:
    """The paths to the members of one mesh."""

    def __init__(self, view: MeshView, own: NodeKey, now: float = 0.0, wall: int = 0) -> None:
        """`now` is in monotonic seconds, `wall` in seconds since 1970."""
        self._view = view
        self._own = own
        self._now = now
        self._wall = wall
        self._over_tcp = frozenset(key for key in view.tcp.all() if view.uses_tcp(key))
        self._hops = self._compute_hops()
        self._relays = {
            endpoint: key for key in view.table.rings.peers for endpoint in view.table[key].direct_endpoints
        }
        self._relays |= {Endpoint(LOCALHOST, port): key for key, port in view.tcp.all().items()}
        """The members that may relay, by their endpoints."""

    def all(self) -> dict[NodeKey, Path]:
        """The paths to all other members."""
        return {key: self.path(key) for key in self._view.table.table if key != self._own}

    def path(self, member: NodeKey) -> Path:
        view = self._view
        if member == self._own:
            return Path("self", member)
        next_hop = self.next_hop(member) if member not in view.pruned else None
        if next_hop is None or next_hop in view.silent_tunnels:
            return Path("none", next_hop)
        if next_hop != member:
            return Path("none" if member in view.silent_through_relay else "relay", next_hop)
        return Path("tcp" if member in self._over_tcp else "direct", member)

    def condition(self, member: NodeKey) -> Condition:
        """The state of a member, but `unreachable` if it is alive and there is no path to it."""
        state = self._view.state_of(member)
        # A node that is no member itself has no paths at all, and a problem that says so.
        is_cut_off = state == "alive" and self._hops is not None and self.path(member).kind == "none"
        return "unreachable" if is_cut_off else state

    def reason(self, member: NodeKey, path: Path) -> str:
        """Why this path to a member is not direct. Empty if it is."""
        view = self._view
        match path.kind:
            case "relay":
                return self._why_relayed(member)
            case "tcp" if member in view.small_udp_only:
                return "only small packets get through by UDP"
            case "tcp":
                return "no packet gets through by UDP"
            case "none" if path.next_hop is not None and path.next_hop in view.silent_tunnels:
                return self._why_silent(path.next_hop)
            case "none" if path.next_hop is not None:
                name, relay = view.display_name(member), view.display_name(path.next_hop)
                return f"WireGuard gets no answer from {name} through its relay {relay}"
            case "none" if member in view.pruned:
                return pruned_reason(view, member)
            case "none":
                return no_relay_reason(view) if member in view.table else "it gets no traffic"
        return ""

    def describe(self, member: NodeKey) -> str:
        """The path to a member and the reason for it, for the log."""
        path = self.path(member)
        reason = self.reason(member, path)
        text: str = path.kind
        if path.kind == "relay" and path.next_hop is not None:
            text += f" {self._view.display_name(path.next_hop)}"
        return f"{text}: {reason}" if reason else text

    def fields(self, member: NodeKey) -> PathFields:
        """The path to a member, its age and the reason for it, and its quality while it is in use."""
        path, view = self.path(member), self._view
        reason = self.reason(member, path)
        fields: PathFields = {"path": path.kind, "tried": []}
        if path.kind == "relay" and path.next_hop is not None:
            fields["relay"] = view.display_name(path.next_hop)
        if reason:
            fields["reason"] = reason
        silence = view.silent_tunnels.get(path.next_hop) if path.kind == "none" and path.next_hop is not None else None
        if silence is not None:
            fields["silent"] = round(self._now - silence.since, 1)
            fields["tried"] = [str(endpoint) for endpoint in silence.tried]
        elif member in view.history.changed_at:
            fields["path_age"] = max(0, self._wall - view.history.changed_at[member])
        quality = view.path_quality.get(member)
        if quality is not None and path.kind != "none":
            fields["round_trip_ms"] = round(1000 * quality.round_trip, 2)
            fields["loss"] = round(quality.lost, 3)
            fields["packet_size"] = quality.size
        if path.kind in ("direct", "tcp") or (path.kind == "relay" and self._has_tunnel(member)):
            self._add_preshared(member, fields)
        return fields

    def _add_preshared(self, member: NodeKey, fields: PathFields) -> None:
        """Add whether the tunnel with a member has a preshared key, and its age or the reason why there is none."""
        keys = self._view.preshared
        key = keys.tunnels.get(member)
        if key is None or key.no_key_reason is not None:
            reason = key.no_key_reason if key is not None else keys.no_key_reason
            fields["preshared_key"] = "none"
            if reason is not None:
                fields["preshared_key_reason"] = reason.value
            return
        fields["preshared_key"] = "used" if key.used else "agreed"
        if key.since is not None:
            fields["preshared_key_age"] = round(max(0.0, self._now - key.since))

    def count_by_kind(self) -> dict[str, int]:
        """The number of living members for each kind of path."""
        found = Counter(path.kind for key, path in self.all().items() if key not in self._view.pruned)
        return {kind: found[kind] for kind in KINDS}

    def _compute_hops(self) -> Hops | None:
        """The neighbour to which the interface sends packets for each member. None while this node is not a member."""
        view, own = self._view, self._view.table.get(self._own)
        if own is None:
            return None
        silent = view.silent_tunnels.keys() - self._over_tcp
        return DerivedPaths(own, view.table, view.pruned, view.next_hops, view.direct_tunnels, silent, view.down).hops()

    def _has_tunnel(self, member: NodeKey) -> bool:
        """Whether this node has a tunnel with the member itself, directly or through a relay."""
        return self._hops is not None and self._hops.via(member) == member

    def next_hop(self, member: NodeKey) -> NodeKey | None:
        """The neighbour that gets the packets for a member: the member itself, or its relay.

        If WireGuard has reached the member, the endpoint that it uses decides. Otherwise the planned path does.
        """
        view = self._view
        if self._hops is None or member not in view.table:
            return None
        planned, used = self._hops.first(member), self._endpoint(member)
        if used is None or planned is None or not self._has_tunnel(member):
            return planned
        if planned != member and used == self._endpoint(planned):
            return planned
        is_direct = used in view.table[member].direct_endpoints or member in self._over_tcp
        return member if is_direct else self._relays.get(used, member)

    def _endpoint(self, member: NodeKey) -> Endpoint | None:
        """The endpoint at which WireGuard has reached a member."""
        handshake = self._view.handshakes.get(self._view.table[member].certified.wireguard)
        return handshake.endpoint if handshake is not None and handshake.age is not None else None

    def _why_silent(self, key: NodeKey) -> str:
        """Why a tunnel does not answer. A firewall is blamed only if both daemons have had time for a handshake."""
        view, name = self._view, self._view.display_name(key)
        state = view.state_of(key)
        if state == "daemon-down":
            return f"smeg-node does not run on {name}, and its tunnel does not answer"
        if state == "unknown":
            return f"{name} has not answered since this node started, nor has any other member"
        if view.loaded_at is not None and 0 <= self._wall - view.loaded_at < STARTING_FOR and not self._endpoint(key):
            return f"this node has just started, and waits for the first handshake with {name}"
        return _silence_reason(view, key)

    def _why_relayed(self, member: NodeKey) -> str:
        view = self._view
        clients = [key for key in (self._own, member) if view.table[key].role is Role.CLIENT]
        if not clients:
            return "WireGuard gets no direct answer from it"
        reason = "this node is a client" if self._own in clients else "it is a client"
        since = view.history.changed_at.get(member, 0)
        tried = view.history.wireguard.get(member, {}).values()
        failed = any(attempt.at >= since for attempt in tried)
        return f"{reason}, and an attempt at a direct tunnel failed" if failed else reason

    def endpoints(self, key: NodeKey) -> list[AttemptRow]:
        """The endpoints of a member, with the result of the last attempt at each: by WireGuard, and by gossip."""
        view, member = self._view, self._view.table[key]
        rows: list[AttemptRow] = []

        def add(endpoint: Endpoint, protocol: str, result: str, age: float | None) -> None:
            rows.append({"endpoint": str(endpoint), "by": protocol, "result": result, "age": age})

        used = self._endpoint(key) if key not in view.silent_tunnels else None
        if used is not None and key not in self._over_tcp:
            add(used, "wireguard", "answered", view.handshakes[member.certified.wireguard].age)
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


def affects_paths(message: Message, view: MeshView) -> bool:
    """Whether this message may change the path to a member. `view` is the mesh before the message."""
    if isinstance(message, m.PeerStatsRead):
        return _reached_endpoints(message.stats) != _reached_endpoints(view.handshakes)
    return isinstance(message, m.TunnelsSeen | m.PathsChanged | m.TcpTunnels)


def _reached_endpoints(handshakes: Mapping[bytes, PeerStats]) -> dict[bytes, Endpoint | None]:
    """The endpoint at which WireGuard has reached each peer."""
    return {key: handshake.endpoint for key, handshake in handshakes.items() if handshake.age is not None}


def pruned_reason(view: MeshView, key: NodeKey) -> str:
    return f"{view.display_name(key)} does not answer: is smeg-node running there, and the host connected?"


def _silence_reason(view: MeshView, key: NodeKey) -> str:
    name = view.display_name(key)
    if gossip_failed_too(view, key):
        question = "does a firewall separate the two hosts?"
        return f"neither WireGuard nor gossip got an answer from {name}, but it is alive: {question}"
    return f"gossip reaches {name}, but WireGuard gets no answer: is its UDP port {wireguard_port(view, key)} open?"


def gossip_failed_too(view: MeshView, key: NodeKey) -> bool:
    """Whether gossip has also failed at all endpoints of the member since its tunnel stopped answering."""
    member, since = view.table[key], view.history.changed_at.get(key, 0)
    failed = view.history.gossip.get(member.certified.curve, {})
    endpoints = member.record.gossip
    return bool(endpoints) and all(endpoint in failed and failed[endpoint].at >= since for endpoint in endpoints)


def no_relay_reason(view: MeshView) -> str:
    return f"this node is a client, and no peer of {view.name} answers that could relay"


def wireguard_port(view: MeshView, key: NodeKey) -> int:
    """The UDP port at which WireGuard tries to reach a member."""
    endpoints = view.silent_tunnels[key].tried or view.table[key].record.wireguard
    return endpoints[0].port if endpoints else DEFAULT_WIREGUARD_PORT
