"""Derives the daemon's events by diffing each state snapshot against the previous one, and keeps them in a ring buffer.

The journal gets each message just before the mesh's `MeshView` does. Events have sequence numbers, and a client
asks for those from a number on, so the daemon keeps no state for its clients. A mesh's initial state causes no events.
"""

from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv6Network
from typing import cast

from msgspec import Struct
from msgspec.structs import asdict

from actors.control.mailbox import Update
from actors.control.reports.events.device_events import device_changes, expiry_changes
from actors.control.reports.events.relay_events import describe_decision
from actors.control.reports.paths.isolation import isolation_problems
from actors.control.reports.paths.path_reports import MemberPaths, PathReport
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.shared.path_history import changed_clients, reached_endpoints
from actors.control.reports.status.problems import ReportedProblems
from smeg import messages as m
from smeg.commands.node import MAX_EVENTS, EventRow, Events
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member, Route
from smeg.errors import Problem
from smeg.model.mesh_facts import MeshFacts

MAX_PER_CHANGE = 32
"""The most events of one kind that one change causes about joins, paths, routes or devices. The rest are only counted,
so that joining a large mesh cannot flush the buffer. Departures and liveness changes are all reported."""

_KIND_BY_REASON: Mapping[str, str] = {
    "leave": "left",
    "evict": "evicted",
    **{reason: reason for reason in ("hidden", "expired", "forgotten", "orphaned", "quarantined", "usurping")},
}
"""The event kind, by the reason why a node is no longer a member: `hidden` is an offline ephemeral member, `orphaned`
an invalid certificate chain, `usurping` the use of another member's keys, `quarantined` an overused token, and
`forgotten` an admin's removal of an offline node."""


class Event(Struct, frozen=True):
    kind: str
    mesh: str = ""
    """The name of the mesh. Empty if the event is about the daemon."""
    node: str = ""
    """The id of the node that the event is about."""
    name: str = ""
    text: str = ""
    code: str = ""
    """The code of the problem, if the event is about one."""


class Journal:
    """The event log. Its sequence numbers are valid for the daemon process with the id `run`. `wall` is Unix time."""

    def __init__(self, run: str) -> None:
        self._run = run
        self._events: deque[tuple[int, Event]] = deque(maxlen=MAX_EVENTS)
        """Each event with its Unix time."""
        self._next_number = 1
        self.problems = ReportedProblems()
        self._isolation: dict[str, Problem] = {}
        """By mesh: the problem that was last recorded while this node reaches no member."""

    def update(self, message: Update, view: MeshView | None, wall: int) -> list[Event]:
        """Record and return the events that follow from a message. `view` is the mesh before this message."""
        events = list(self._derive_events(message, view))
        if isinstance(message, m.MeshStopped):
            self.problems.forget_mesh(message.mesh)
            self._isolation.pop(message.mesh, None)
        elif isinstance(message, m.ProblemsChanged) and (view is not None or not message.mesh):
            mesh = view.name if view is not None else ""
            raised, solved = self.problems.update(message)
            events += [_problem_event("problem", mesh, problem) for problem in raised]
            events += [_problem_event("solved", mesh, problem) for problem in solved]
        return self._record(events, wall)

    def record_path_changes(self, view: MeshView, own: NodeKey, wall: int, now: float) -> list[Event]:
        """Record and return an event for each member whose path has changed since the last call. `own` is this node."""
        paths = PathReport(view, own, now=now, wall=wall)
        changed = sorted(update_path_history(view, paths, wall=wall, now=now))
        events = [_member_event("path", view.table[key], view, paths.describe(key)) for key in changed[:MAX_PER_CHANGE]]
        events += _overflow_event("path", view, len(changed), "more paths have changed")
        return self._record(events, wall)

    def record_isolation(self, view: MeshView, own: NodeKey, wall: int) -> list[Event]:
        """Record and return an event if this node is isolated for a new reason, or is no longer isolated."""
        events = []
        if not view.is_isolated and view.id in self._isolation:
            events.append(_problem_event("solved", view.name, self._isolation.pop(view.id)))
        if view.is_isolated and view.dialled:
            for problem in isolation_problems(view, own):
                if problem != self._isolation.get(view.id):
                    self._isolation[view.id] = problem
                    events.append(_problem_event("problem", view.name, problem))
        return self._record(events, wall)

    def _record(self, events: list[Event], wall: int) -> list[Event]:
        self._events.extend((wall, event) for event in events)
        self._next_number += len(events)
        return events

    def since(self, run: str, number: int | None, last: int, mesh: str) -> Events:
        """The events from `number` on, or the `last` events if `number` is None. A `number` of another `run` gives all
        events. `mesh` filters by mesh name unless it is empty."""
        first = self._next_number - len(self._events)
        start = first
        if number is not None:
            start = number if run == self._run else 1

        # A deque with `maxlen` keeps only the newest entries.
        found: deque[tuple[int, int, Event]] = deque(maxlen=last if number is None else None)
        for sequence, (wall, event) in enumerate(self._events, first):
            passes_filter = not mesh or event.mesh in ("", mesh)
            if sequence >= start and passes_filter:
                found.append((sequence, wall, event))

        rows = [cast("EventRow", {"number": sequence, "time": at, **asdict(event)}) for sequence, at, event in found]
        return {"run": self._run, "next": self._next_number, "missed": max(0, first - start), "events": rows}

    def _derive_events(self, message: Update, view: MeshView | None) -> Iterator[Event]:
        match message:
            case m.MeshAnnounced() if view is None:
                yield Event("mesh-known", message.name, text=f"the mesh is {message.state}")
            case m.MeshStarted():
                yield Event("mesh-works", message.name, text=f"this node has the address {message.address}")
            case m.MeshStopped() if view is not None:
                yield Event("mesh-ended", view.name, text=message.problem.message if message.problem else "")
            case m.UplinkChanged() if message.reached:
                yield Event("uplink", text="the targets of exitProbe answer")
            case m.UplinkChanged():
                text = "the targets of exitProbe do not answer, so this node does not advertise what is behind it"
                yield Event("uplink", text=text)
            case m.MembersChanged() if view is not None and view.members is not None:
                yield from _member_events(message, view.members, view)
            case m.LivenessChanged() if view is not None and view.liveness is not None:
                yield from _liveness_events(message, view.liveness, view)
            case m.RoutesChanged() if view is not None and view.routes is not None:
                yield from _route_events(message.routes, view.routes.routes, view)
            case m.RelayDecided() if view is not None:
                yield from _relay_events(message, view)
            case m.FactsChanged() if view is not None:
                is_initial_state = view.started is None and not view.facts.annexes
                if not is_initial_state:
                    yield from _device_events(message.facts, view)


def _overflow_event(kind: str, view: MeshView, total: int, text: str) -> Iterator[Event]:
    if total > MAX_PER_CHANGE:
        yield Event(kind, view.name, text=f"{total - MAX_PER_CHANGE} {text}")


def _problem_event(kind: str, mesh: str, problem: Problem) -> Event:
    return Event(kind, mesh, text=problem.message, code=problem.code)


def _relay_events(decided: m.RelayDecided, view: MeshView) -> Iterator[Event]:
    comparison = decided.comparison
    relay = view.table.get(comparison.relay.peer)
    standby = view.table.get(comparison.standby.peer)
    if relay is not None and standby is not None:
        text = describe_decision(comparison, decided.decision, relay.record.name, standby.record.name)
        yield _member_event("relay", relay, view, text)


def _device_events(facts: MeshFacts, view: MeshView) -> Iterator[Event]:
    counts = Counter[str]()
    for kind, name, text in (*expiry_changes(view, facts), *device_changes(view, facts.annexes)):
        counts[kind] += 1
        if counts[kind] <= MAX_PER_CHANGE:
            yield Event(kind, view.name, name=name, text=text)
    for kind, count in counts.items():
        yield from _overflow_event(kind, view, count, "more devices")


def _member_events(new: m.MembersChanged, old: m.MembersChanged, view: MeshView) -> Iterator[Event]:
    if new.members.ranks is old.members.ranks:  # A rank is a member's index among the sorted keys.
        return
    diff = new.members.ranks.since(old.members.ranks)

    reasons = dict(new.gone)
    for rank in reversed(diff.gone):
        key = old.members.ranks.keys[rank]
        reason = "quarantined" if key in new.quarantined else reasons.get(key, "")
        yield _member_event(_KIND_BY_REASON.get(reason, "gone"), old.members[key], view)

    for rank in diff.added_ranks[:MAX_PER_CHANGE]:
        member = new.members[new.members.ranks.keys[rank]]
        yield _member_event("joined", member, view, f"as {member.role.value}, {member.address}")
    yield from _overflow_event("joined", view, len(diff.added_ranks), "more members")


def _liveness_events(new: m.LivenessChanged, old: m.LivenessChanged, view: MeshView) -> Iterator[Event]:
    changes = (
        ("pruned", new.pruned - old.pruned - new.still_offline),
        ("daemon-down", new.down - old.down - new.still_offline),
        ("back", (old.pruned | old.down) - new.pruned - new.down),
    )
    for kind, keys in changes:
        for key in sorted(keys):
            if key in view.table:
                yield _member_event(kind, view.table[key], view)
    if new.leader != old.leader:
        yield _leader_event(new.leader, view)


def _leader_event(leader: NodeKey | None, view: MeshView) -> Event:
    if leader is None:
        return Event("leader", view.name, text="there is no leader")
    member = view.table.get(leader)
    return _member_event("leader", member, view) if member is not None else Event("leader", view.name, node_id(leader))


def _member_event(kind: str, member: Member, view: MeshView, text: str = "") -> Event:
    return Event(kind, view.name, node_id(member.key), member.record.name, text)


def _route_events(new: tuple[Route, ...], old: tuple[Route, ...], view: MeshView) -> Iterator[Event]:
    old_routes = _next_hops_by_prefix(old)
    new_routes = _next_hops_by_prefix(new)
    changed = sorted(each for each in {*old_routes, *new_routes} if old_routes.get(each) != new_routes.get(each))
    for prefix in changed[:MAX_PER_CHANGE]:
        if via := new_routes.get(prefix):
            names = " and ".join(view.display_name(key) for key in via)
            yield Event("route", view.name, node_id(via[0]), view.display_name(via[0]), f"{prefix} through {names}")
        else:
            yield Event("route", view.name, text=f"{prefix} can no longer be reached")
    yield from _overflow_event("route", view, len(changed), "more routes have changed")


def _next_hops_by_prefix(routes: Iterable[Route]) -> dict[IPv6Network, tuple[NodeKey, ...]]:
    found: dict[IPv6Network, tuple[NodeKey, ...]] = {}
    for route in routes:
        found[route.prefix] = (*found.get(route.prefix, ()), route.via)
    return found


def update_path_history(view: MeshView, report: MemberPaths, wall: int, now: float) -> list[NodeKey]:
    """Store the current paths in the mesh's history, and return the members whose paths have changed."""
    history = view.history
    endpoints = reached_endpoints(view.peer_stats)
    changed = None if history.inputs is None else changed_clients(*history.inputs, report.inputs, endpoints)
    if changed is None:  # The change is not confined to clients, so it may affect any path.
        paths = report.all()
    else:
        paths = dict(history.paths)
        for key in changed:
            paths.pop(key, None)
        paths |= report.to(changed)
    history.inputs = report.inputs, endpoints
    return history.record_paths(paths, wall, now)


def affects_paths(message: Update, view: MeshView) -> bool:
    """Whether this message may change the path to a member. `view` is the mesh before the message."""
    if isinstance(message, m.PeerStatsRead):
        return reached_endpoints(message.stats) != reached_endpoints(view.peer_stats)
    if isinstance(message, m.LivenessChanged):
        # The tunnel of a member that returns may work already, so that no other message follows.
        return not view.pruned <= message.pruned
    return isinstance(message, m.PathStates)
