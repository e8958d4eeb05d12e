"""Tracks the path to each member, when it last changed, and which endpoints were tried without success.

`wall` is Unix time and `now` is monotonic seconds. A caller that never asks for durations may leave `now` out.
A member is absent if it is pruned (declared failed) or its daemon is down.
"""

from collections.abc import Collection, Mapping
from math import inf

from msgspec import Struct

from actors.control.mailbox import Update
from smeg import messages as m
from smeg.commands.members import PathKind
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tracked_map import changed_keys
from smeg.model.tunnels.interface import PeerStats
from smeg.paths.view import View

ABSENT_SECONDS = 3.0
"""Debounces absence: a member that was only reconnecting is back within this time."""
MAX_MEMBERS = 1024
MAX_ENDPOINTS = 16
"""The number of failed endpoints that are kept for each member."""


class Path(Struct, frozen=True):
    kind: PathKind
    next_hop: NodeKey | None
    """The member itself or a relay. None if the packets are dropped, because the member or every relay has failed."""


class Attempt(Struct, frozen=True):
    """The last failed attempt at an endpoint."""

    at: int
    """Unix time."""
    result: str


Attempts = dict[Endpoint, Attempt]
_Endpoints = Mapping[bytes, Endpoint | None]


class PathHistory:
    """The recent past of one mesh's paths, as this host has seen it."""

    def __init__(self) -> None:
        self.changed_at: dict[NodeKey, int] = {}
        """When the path to each member last changed, in Unix time."""
        self._unchanged_since: dict[NodeKey, float] = {}
        """When each path last changed its kind, or its member returned, in monotonic seconds."""
        self._online_since = -inf
        """When this host last resumed from suspend, changed networks, or regained contact with the mesh."""
        self._absent: frozenset[NodeKey] = frozenset()
        self._absent_since: dict[NodeKey, float] = {}
        """When members became absent, for those within `ABSENT_SECONDS`."""
        self._is_isolated = False
        self.wireguard: dict[NodeKey, Attempts] = {}
        """The failed WireGuard handshakes, by member."""
        self.gossip: dict[bytes, Attempts] = {}
        """The failed gossip connections, by the member's CURVE key."""
        self._tried: Mapping[NodeKey, Collection[Endpoint]] = {}
        """The endpoints that were tried for each tunnel that gets no response now."""
        self.paths: Mapping[NodeKey, Path] = {}
        self.inputs: tuple[View, _Endpoints] | None = None
        """The mesh state and the `reached_endpoints` from which `paths` was computed. None before the first time.
        `events/journal.py` sets this, and passes it to `changed_clients` to recompute only the affected paths."""

    def update(self, message: Update, wall: int, now: float = 0.0) -> None:
        match message:
            case m.SleptOrMoved():
                self._online_since = now
                self.wireguard.clear()
                self.gossip.clear()
            case m.IsolationChanged():
                if self._is_isolated and not message.is_isolated:
                    self._online_since = now
                self._is_isolated = message.is_isolated
            case m.LivenessChanged():
                self._record_absence(message.pruned | message.down, now)
            case m.PathStates():
                self._record_failed_handshakes(message, wall)
            case m.LinkFailed():
                _record_attempt(self.gossip, message.curve, message.endpoint, Attempt(wall, message.reason))

    def _record_absence(self, absent: frozenset[NodeKey], now: float) -> None:
        recent = {key: at for key, at in self._absent_since.items() if now < at + ABSENT_SECONDS}
        self._absent_since = recent | dict.fromkeys(absent - self._absent, now)
        for returned in self._absent - absent:
            _set_newest(self._unchanged_since, returned, now)
        self._absent = absent

    def _record_failed_handshakes(self, message: m.PathStates, wall: int) -> None:
        before = self._tried
        self._tried = {key: state.silence.tried for key, state in message.states.items() if state.silence}
        for key, endpoints in self._tried.items():
            for endpoint in endpoints:
                if endpoint not in before.get(key, ()):
                    _record_attempt(self.wireguard, key, endpoint, Attempt(wall, "no answer"))

    def seconds_online(self, now: float) -> float:
        return now - self._online_since

    def stays_absent(self, member: NodeKey, now: float) -> bool:
        """Whether a member has been absent for at least `ABSENT_SECONDS`."""
        if member not in self._absent:
            return False
        absent_since = self._absent_since.get(member, -inf)  # Only recent absences have an entry.
        return now >= absent_since + ABSENT_SECONDS

    def seconds_unchanged(self, member: NodeKey, now: float) -> float:
        """For how long the path to a member has been of its present kind, while both ends were awake and online."""
        return now - max(self._online_since, self._unchanged_since.get(member, -inf))

    def record_paths(self, paths: Mapping[NodeKey, Path], wall: int, now: float = 0.0) -> list[NodeKey]:
        """Store the current paths, and return the members whose paths have changed. Members that have failed or
        returned are left out, because other events report them."""
        before = self.paths
        self.paths = paths

        rerouted = []
        for key, path in paths.items():
            old_path = before.get(key)
            if old_path is None or old_path == path:  # A member's first path is not a change.
                continue
            _set_newest(self.changed_at, key, wall)
            if path.kind != old_path.kind:
                _set_newest(self._unchanged_since, key, now)
            has_failed_or_returned = old_path.next_hop is None or path.next_hop is None
            if not has_failed_or_returned:
                rerouted.append(key)
        return rerouted


def changed_clients(old: View, old_endpoints: _Endpoints, new: View, endpoints: _Endpoints) -> list[NodeKey] | None:
    """The clients that have changed, joined or left, or None if every path has to be recomputed.

    A client relays for nobody, so its change affects only its own path. That of a peer or of this node may affect any.
    """
    of_membership = new.members.changed_since(old.members) | (old.pruned ^ new.pruned) | (old.down ^ new.down)
    if new.own in of_membership:
        return None

    # The symmetric difference has the tunnels whose endpoint has appeared, vanished or changed.
    roamed = set()
    for wireguard_key, _endpoint in old_endpoints.items() ^ endpoints.items():
        member = new.members.with_wireguard(wireguard_key)
        if member is not None:
            roamed.add(member.key)

    changed = of_membership | changed_keys(old.states, new.states) | roamed
    if any(old.members.is_peer(key) or new.members.is_peer(key) for key in changed):
        return None
    return list(changed)


def reached_endpoints(peer_stats: Mapping[bytes, PeerStats]) -> dict[bytes, Endpoint | None]:
    """The endpoint of each tunnel that has had a handshake, by WireGuard key."""
    return {key: stats.endpoint for key, stats in peer_stats.items() if stats.age is not None}


def _record_attempt[K](known: dict[K, Attempts], key: K, endpoint: Endpoint, attempt: Attempt) -> None:
    attempts = known.get(key, {})
    _set_newest(attempts, endpoint, attempt, MAX_ENDPOINTS)
    _set_newest(known, key, attempts)


def _set_newest[K, V](values: dict[K, V], key: K, value: V, limit: int = MAX_MEMBERS) -> None:
    """Insert a value as the newest entry, and evict the oldest entry if there are more than `limit`."""
    values.pop(key, None)
    values[key] = value
    if len(values) > limit:
        del values[next(iter(values))]
