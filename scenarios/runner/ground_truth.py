"""Records what has really happened to the hosts of a run, by the actions of the script.

The checks compare the views of the daemons with this. It depends only on actions and times, so it is the same in all
worlds.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum
from math import inf

from scenarios.runner.testbed import ResolvedAction
from scenarios.script import actions as a
from scenarios.script.model import Begins, Script
from scenarios.script.verb import LastingFault, Verb

SETTLING_TIME = 5.0
"""Seconds after a host or its link came back for which others may still think the host dead."""
CLIENT_FAILOVER = 5.0
"""Additional seconds for a client. The peers that it used may be gone, and it tries others only then."""
WAKE_GRACE = 10.0
"""Seconds after a pause for which the view of the host does not count."""


class HostState(Enum):
    UP = "up"
    PAUSED = "paused"
    DOWN = "daemon down"
    OFF = "off"


_ENDED = frozenset({HostState.DOWN, HostState.OFF})
_ALIVE = frozenset({HostState.UP, HostState.PAUSED})
_TRANSITIONS: dict[type[a.Action], tuple[frozenset[HostState], HostState]] = {
    a.Start: (_ENDED, HostState.UP),
    a.Resume: (frozenset({HostState.PAUSED}), HostState.UP),
    a.Stop: (frozenset({HostState.UP}), HostState.DOWN),
    a.Kill: (_ALIVE, HostState.DOWN),
    a.PowerOff: (_ALIVE | _ENDED, HostState.OFF),
    a.Pause: (frozenset({HostState.UP}), HostState.PAUSED),
}
"""For each action: the states in which it affects a host, and the state that follows."""


class GroundTruth:
    def __init__(self, script: Script, nodes: int, patience: float = 1.0) -> None:
        """`patience` stretches the times for which others may still be wrong."""
        self._settles = SETTLING_TIME * patience
        self._wake_grace = WAKE_GRACE * patience
        self._client_failover = CLIENT_FAILOVER * patience
        self.groups = dict(script.names(nodes))
        self.hosts = tuple(self.groups)
        self._mesh = script.mesh
        self.members: dict[str, set[str]] = {mesh: set() for mesh in script.meshes}
        self.ephemeral: dict[str, set[str]] = {mesh: set() for mesh in script.meshes}
        """By mesh: the hosts that have joined it with an ephemeral token."""
        self._invites_ephemeral: dict[str, bool] = {}
        """By mesh: whether its newest token is ephemeral."""
        self.host_states: dict[str, HostState] = {}
        for name, group in self.groups.items():
            self.host_states[name] = HostState.OFF if group.begins is Begins.OFF else HostState.UP
            for mesh in script.meshes_of(group):
                self.members[mesh].add(name)
        self.sides: dict[str, int] = {}
        """The side of each host in a partition. Empty if there is none."""
        self.mute: set[str] = set()
        """Hosts whose outgoing messages are dropped."""
        self._deaf: set[str] = set()
        """Hosts whose incoming messages are dropped."""
        self._cut_by: dict[type[Verb], set[str]] = {}
        """By lasting fault: the hosts whose link it cuts in both directions."""
        self._pending_stops: dict[str, bool] = {}
        """Paused hosts that will stop as soon as they are resumed, and whether they are then started again."""
        self.copies: dict[str, str] = {}
        """Hosts that run with a copy of another host's state, and that other host."""
        founders = script.founders(nodes).values()
        self._certified = {
            name: group.certified for name, group in self.groups.items() if group.certified and name not in founders
        }
        self._clock_ahead: dict[str, float] = dict.fromkeys(self.hosts, 0.0)
        """By how many seconds each wall clock is ahead."""
        self._returned_at: dict[str, float] = {}
        """When each host last came back, so that the others have to notice that it is alive."""
        self._receives_since: dict[str, float] = {}
        self._resumed_at: dict[str, float] = {}

    def apply(self, act: ResolvedAction, now: float) -> None:
        """Record an action that was carried out."""
        action = act.action
        verb = a.Resume if isinstance(action, a.Pause) and act.undo else type(action)
        if verb in _TRANSITIONS:
            for host in act.hosts:
                self._apply_to_host(host, verb, now)
        match action:
            case a.Partition():
                # Hosts that were on different sides of an earlier partition may be on the same side now. Clients may be
                # cut off from the peers that they use.
                clients = [host for host, group in self.groups.items() if group.role == "client"]
                self._reconnect((*self.sides, *clients), now)
                self.sides = {host: number for number, side in enumerate(act.sides) for host in side}
            case a.Heal():
                self._reconnect({*self.sides, *self.mute, *self._deaf}, now)
                self.sides = {}
                self.mute.clear()
                self._deaf.clear()
            case a.Isolate(receiving=receiving):
                (self._deaf if receiving else self.mute).update(act.hosts)
            case LastingFault():
                self._update_cut_links(action, act, now)
            case a.Roam() | a.NatRebind():
                self._reconnect(act.hosts, now)
            case a.CopyState():
                self.copies.update(dict.fromkeys(act.hosts, act.original))
            case a.Clock(jump=jump):
                for host in act.hosts:
                    self._clock_ahead[host] += jump
                self.expire_certificates(now)
            case a.Invite(mesh=mesh, ephemeral=ephemeral):
                self._invites_ephemeral[self._mesh(mesh)] = ephemeral
            case a.Join(mesh=mesh):
                self.ephemeral[self._mesh(mesh)].difference_update(act.hosts)
                if self._invites_ephemeral.get(self._mesh(mesh)):
                    self.ephemeral[self._mesh(mesh)].update(act.hosts)
                self.members[self._mesh(mesh)].update(act.hosts)
                for host in act.hosts:
                    self._certified.pop(host, None)
                self._reconnect(act.hosts, now)
            case a.Leave(mesh=mesh) | a.Evict(mesh=mesh):
                self.members[self._mesh(mesh)].difference_update(act.hosts)

    def _apply_to_host(self, host: str, verb: type[a.Action], now: float) -> None:
        before, after = _TRANSITIONS[verb]
        if verb is a.Stop and self.running(host):
            for mesh, members in self.members.items():
                members -= {host} & self.ephemeral[mesh]
        if self.host_states[host] is HostState.PAUSED and verb is a.Stop:
            self._pending_stops.setdefault(host, False)
        elif host in self._pending_stops and verb is a.Start:
            self._pending_stops[host] = True
        elif self.host_states[host] in before:
            again = self._pending_stops.pop(host, None)
            if again is None or verb is not a.Resume:
                self._set_state(host, after, now)
                return
            self._set_state(host, HostState.DOWN, now)
            if again:
                self._set_state(host, HostState.UP, now)

    def _set_state(self, host: str, state: HostState, now: float) -> None:
        before = self.host_states[host]
        if host in self.copies and before in _ALIVE:
            # Nobody knows which of the two was reached until now.
            self._reconnect([self.copies[host]], now)
        if state is HostState.UP and before is not HostState.UP:
            self._returned_at[host] = now
            # A host that was paused has to notice this, and must not think others dead because of it.
            (self._resumed_at if before is HostState.PAUSED else self._receives_since)[host] = now
        self.host_states[host] = state

    def expire_certificates(self, now: float) -> None:
        """End the membership of hosts whose certificates have expired by all clocks. While the clocks disagree, either
        is possible."""
        if not self._certified:
            return
        by_all = now + min(self._clock_ahead.values())
        expired = {host for host, term in self._certified.items() if term <= by_all}
        for members in self.members.values():
            members -= expired

    def _update_cut_links(self, fault: LastingFault, act: ResolvedAction, now: float) -> None:
        cut = self._cut_by.setdefault(type(fault), set())
        if fault.cuts_link and not act.undo:
            cut.update(act.hosts)
        else:
            self._reconnect(cut.intersection(act.hosts), now)
            cut.difference_update(act.hosts)

    def _reconnect(self, hosts: Iterable[str], now: float) -> None:
        for host in hosts:
            self._returned_at[host] = self._receives_since[host] = now

    def running(self, host: str) -> bool:
        return self.host_states[host] is HostState.UP

    def settled(self, host: str, now: float) -> bool:
        """Whether a host has not come back in the last few seconds."""
        return now > self._returned_at.get(host, -inf) + self._settles

    def _settling_time(self, host: str) -> float:
        """The seconds after its return until others know that a host is back, and it knows which of them are alive."""
        return self._settles + (self._client_failover if self.groups[host].role == "client" else 0.0)

    def can_send(self, host: str) -> bool:
        return self.running(host) and host not in self.mute

    def has_running_copy(self, host: str) -> bool:
        """Whether a daemon with a copy of this host's state runs elsewhere. Then messages for one may reach the
        other."""
        return any(one == host and self.host_states[copy] in _ALIVE for copy, one in self.copies.items())

    def is_cut_off(self, host: str) -> bool:
        """Whether the link of a host is cut, at least in one direction. Then its view need not be right."""
        return any(host in hosts for hosts in (self.mute, self._deaf, *self._cut_by.values()))

    def uncertain(self) -> frozenset[str]:
        """Hosts that may be thought dead or alive: they receive nothing, or their link is down for a while."""
        return frozenset(self._deaf.union(*self._cut_by.values()))

    def are_in(self, mesh: str, hosts: tuple[str, ...]) -> bool:
        """Whether all of these hosts are members of a mesh. An empty name means the first mesh."""
        return self.members[self._mesh(mesh)].issuperset(hosts)

    def have_been_in(self, mesh: str, hosts: tuple[str, ...]) -> bool:
        """Whether one of these hosts is a member, or was one until its certificate expired."""
        return any(host in self.members[self._mesh(mesh)] or host in self._certified for host in hosts)

    def running_members(self, mesh: str) -> list[str]:
        members = self.members[mesh]
        return [host for host in self.hosts if host in members and self.running(host)]

    def together(self, one: str, other: str) -> bool:
        """Whether the two are on the same side of a partition, or there is none."""
        return not self.sides or self.sides.get(one, -1) == self.sides.get(other, -1)

    def expected_dead(self, mesh: str, host: str) -> frozenset[str]:
        """The members that a host should think dead once the mesh has settled."""
        others = self.members[mesh] - {host}
        return frozenset(other for other in others if not self.can_send(other) or not self.together(host, other))

    def may_seem_dead(self, subject: str, by: str, now: float) -> bool:
        """Whether the host `by` may think `subject` dead: because it is true, or because something has changed too
        recently."""
        if self.host_states[subject] is not HostState.UP or not self.together(subject, by):
            return True
        if self.host_states[by] is not HostState.UP or self.is_cut_off(subject) or self.is_cut_off(by):
            return True
        if self.has_running_copy(subject) or self.has_running_copy(by):
            return True
        just_returned = now <= self._returned_at.get(subject, -inf) + self._settling_time(subject)
        return just_returned or now <= self._receives_since.get(by, -inf) + self._settling_time(by)

    def has_valid_view(self, host: str, now: float) -> bool:
        """Whether the view of a host should be right: it is up, its link is good, and it was not paused a
        moment ago."""
        sound = self.running(host) and not self.is_cut_off(host) and not self.has_running_copy(host)
        return sound and now > self._resumed_at.get(host, -inf) + self._wake_grace
