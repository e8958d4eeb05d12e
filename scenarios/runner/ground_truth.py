"""Tracks the true state of hosts, links and memberships during a run: the oracle for the checks.

The state follows only from the applied actions and their times, so it is the same on both testbeds.
"""

from collections.abc import Iterable
from enum import Enum
from math import inf

from scenarios.runner.testbed import ResolvedAction
from scenarios.script import actions as a
from scenarios.script.model import Begins, Script
from scenarios.script.verb import LastingFault, Verb

SETTLING_TIME = 5.0
"""Seconds after a host or its link has recovered for which others may still consider the host dead."""
CLIENT_FAILOVER = 5.0
"""Additional seconds for a client, which tries other peers only after its own have timed out."""
WAKE_GRACE = 10.0
"""Seconds after a pause for which the host's view is not checked."""


class HostState(Enum):
    UP = "up"
    PAUSED = "paused"
    DOWN = "daemon down"
    OFF = "off"


_STOPPED = frozenset({HostState.DOWN, HostState.OFF})
_ALIVE = frozenset({HostState.UP, HostState.PAUSED})
_TRANSITIONS: dict[type[a.Action], tuple[frozenset[HostState], HostState]] = {
    a.Start: (_STOPPED, HostState.UP),
    a.Resume: (frozenset({HostState.PAUSED}), HostState.UP),
    a.Stop: (frozenset({HostState.UP}), HostState.DOWN),
    a.Kill: (_ALIVE, HostState.DOWN),
    a.PowerOff: (_ALIVE | _STOPPED, HostState.OFF),
    a.Pause: (frozenset({HostState.UP}), HostState.PAUSED),
}
"""For each action: the states in which it affects a host, and the state that follows."""


class GroundTruth:
    """Which hosts are up, connected and members, and when each last recovered from a fault."""

    def __init__(self, script: Script, nodes: int, patience: float = 1.0) -> None:
        """`patience` multiplies the grace periods in which views may be stale."""
        self._base_settling_time = SETTLING_TIME * patience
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
        self.outbound_blocked: set[str] = set()
        """Hosts whose outgoing messages are dropped."""
        self._inbound_blocked: set[str] = set()
        """Hosts whose incoming messages are dropped."""
        self._cut_by: dict[type[Verb], set[str]] = {}
        """By lasting fault: the hosts whose link it cuts in both directions."""
        self._pending_stops: dict[str, bool] = {}
        """Paused hosts with a pending SIGINT, and whether each restarts after it has been resumed and has stopped."""
        self.copies: dict[str, str] = {}
        """By host that runs with a cloned state directory: the original host."""
        self._founders = script.founders(nodes)
        self._joined_at: dict[str, dict[str, float]] = {mesh: {} for mesh in script.meshes}
        self._evicted_at: dict[str, dict[str, float]] = {mesh: {} for mesh in script.meshes}
        """By mesh and host: the evictions that `recover` can undo, because the host still has its keys."""
        founders = self._founders.values()
        self._certificate_expiry = {
            name: group.certified for name, group in self.groups.items() if group.certified and name not in founders
        }
        """By host with a short-lived certificate: its expiry, in seconds of the run."""
        self._clock_ahead: dict[str, float] = dict.fromkeys(self.hosts, 0.0)
        """By how many seconds each wall clock is ahead."""
        self._returned_at: dict[str, float] = {}
        """When each host last recovered. Others need some time to notice that."""
        self._receives_since: dict[str, float] = {}
        self._resumed_at: dict[str, float] = {}

    def apply(self, act: ResolvedAction, now: float) -> None:
        action = act.action
        verb = a.Resume if isinstance(action, a.Pause) and act.undo else type(action)
        if verb in _TRANSITIONS:
            for host in act.hosts:
                self._apply_to_host(host, verb, now)
        match action:
            case a.Partition():
                # The sides of an earlier partition may reconnect, and clients may lose their peers.
                clients = [host for host, group in self.groups.items() if group.role == "client"]
                self._mark_recovered((*self.sides, *clients), now)
                self.sides = {host: number for number, side in enumerate(act.sides) for host in side}
            case a.Heal():
                self._mark_recovered({*self.sides, *self.outbound_blocked, *self._inbound_blocked}, now)
                self.sides = {}
                self.outbound_blocked.clear()
                self._inbound_blocked.clear()
            case a.Isolate(receiving=True):
                self._inbound_blocked.update(act.hosts)
            case a.Isolate():
                self.outbound_blocked.update(act.hosts)
            case LastingFault():
                self._update_cut_links(action, act, now)
            case a.Roam() | a.NatRebind():
                self._mark_recovered(act.hosts, now)
            case a.CopyState():
                self.copies.update(dict.fromkeys(act.hosts, act.original))
            case a.Clock(jump=jump):
                for host in act.hosts:
                    self._clock_ahead[host] += jump
                self.expire_certificates(now)
            case a.Invite(mesh=mesh, ephemeral=ephemeral):
                self._invites_ephemeral[self._mesh(mesh)] = ephemeral
            case a.Join(mesh=mesh):
                self._join(self._mesh(mesh), act.hosts, now)
            case a.Leave(mesh=mesh):
                self.members[self._mesh(mesh)].difference_update(act.hosts)
            case a.Evict(mesh=mesh):
                self._evict(self._mesh(mesh), act.hosts, now)
            case a.Recover(mesh=mesh):
                self._recover(self._mesh(mesh), act.hosts[0], act.since, now)

    def _join(self, mesh: str, hosts: tuple[str, ...], now: float) -> None:
        if self._invites_ephemeral.get(mesh):
            self.ephemeral[mesh].update(hosts)
        else:
            self.ephemeral[mesh].difference_update(hosts)
        self.members[mesh].update(hosts)
        for host in hosts:
            self._certificate_expiry.pop(host, None)
            self._evicted_at[mesh].pop(host, None)
            self._joined_at[mesh][host] = now
        self._mark_recovered(hosts, now)

    def _evict(self, mesh: str, hosts: tuple[str, ...], now: float) -> None:
        permanent_members = self.members[mesh].intersection(hosts) - self.ephemeral[mesh]
        self._evicted_at[mesh].update(dict.fromkeys(permanent_members, now))
        self.members[mesh].difference_update(hosts)

    def _recover(self, mesh: str, new_admin: str, since: float, now: float) -> None:
        returning = {host for host, at in self._evicted_at[mesh].items() if at > since}
        admitted = {host for host, at in self._joined_at[mesh].items() if at > since}
        self.members[mesh] |= returning
        self.members[mesh] -= {*admitted, self._founders[mesh]}
        self._founders[mesh] = new_admin
        self._evicted_at[mesh].clear()
        self._mark_recovered(returning, now)

    def _apply_to_host(self, host: str, verb: type[a.Action], now: float) -> None:
        before, after = _TRANSITIONS[verb]
        if verb is a.Stop and self.running(host):
            # A daemon that stops leaves the meshes in which it is ephemeral.
            for mesh, members in self.members.items():
                if host in self.ephemeral[mesh]:
                    members.discard(host)

        if self.host_states[host] is HostState.PAUSED and verb is a.Stop:
            self._pending_stops.setdefault(host, False)
        elif host in self._pending_stops and verb is a.Start:
            self._pending_stops[host] = True
        elif self.host_states[host] in before:
            has_pending_stop = verb is a.Resume and host in self._pending_stops
            restarts = self._pending_stops.pop(host, False)
            self._set_state(host, HostState.DOWN if has_pending_stop else after, now)
            if has_pending_stop and restarts:
                self._set_state(host, HostState.UP, now)

    def _set_state(self, host: str, state: HostState, now: float) -> None:
        before = self.host_states[host]
        if host in self.copies and before in _ALIVE:
            # Until now, messages may have reached either the clone or the original.
            self._mark_recovered([self.copies[host]], now)
        if state is HostState.UP and before is not HostState.UP:
            self._returned_at[host] = now
            # A resumed host must detect its own pause, so it gets no grace period for declaring others dead.
            if before is HostState.PAUSED:
                self._resumed_at[host] = now
            else:
                self._receives_since[host] = now
        self.host_states[host] = state

    def expire_certificates(self, now: float) -> None:
        """Remove the members whose certificates have expired on all clocks. Until then, either outcome is correct."""
        if not self._certificate_expiry:
            return
        slowest_clock = now + min(self._clock_ahead.values())
        expired = {host for host, expiry in self._certificate_expiry.items() if expiry <= slowest_clock}
        for members in self.members.values():
            members -= expired

    def _update_cut_links(self, fault: LastingFault, act: ResolvedAction, now: float) -> None:
        cut = self._cut_by.setdefault(type(fault), set())
        if fault.cuts_link and not act.undo:
            cut.update(act.hosts)
        else:
            self._mark_recovered(cut.intersection(act.hosts), now)
            cut.difference_update(act.hosts)

    def _mark_recovered(self, hosts: Iterable[str], now: float) -> None:
        for host in hosts:
            self._returned_at[host] = self._receives_since[host] = now

    def running(self, host: str) -> bool:
        return self.host_states[host] is HostState.UP

    def is_settled(self, host: str, now: float) -> bool:
        """Whether the host's last recovery is more than the settling time ago."""
        return now > self._returned_at.get(host, -inf) + self._base_settling_time

    def _settling_time(self, host: str) -> float:
        """Seconds after a recovery until others know that the host is back, and its own view is current."""
        return self._base_settling_time + (self._client_failover if self.groups[host].role == "client" else 0.0)

    def can_send(self, host: str) -> bool:
        return self.running(host) and host not in self.outbound_blocked

    def has_running_copy(self, host: str) -> bool:
        """Whether a clone of this host is running. Messages for one of the two may then reach the other."""
        return any(one == host and self.host_states[copy] in _ALIVE for copy, one in self.copies.items())

    def is_cut_off(self, host: str) -> bool:
        """Whether a host's link is cut in at least one direction, so that its view may be wrong."""
        return any(host in hosts for hosts in (self.outbound_blocked, self._inbound_blocked, *self._cut_by.values()))

    def uncertain(self) -> frozenset[str]:
        """The hosts that may be considered either dead or alive: they receive nothing, or their link is unstable."""
        return frozenset(self._inbound_blocked.union(*self._cut_by.values()))

    def are_members(self, mesh: str, hosts: tuple[str, ...]) -> bool:
        """Whether all of these hosts are members of a mesh. An empty name means the first mesh."""
        return self.members[self._mesh(mesh)].issuperset(hosts)

    def any_was_member(self, mesh: str, hosts: tuple[str, ...]) -> bool:
        """Whether one of these hosts is a member, or was one until its certificate expired."""
        return any(host in self.members[self._mesh(mesh)] or host in self._certificate_expiry for host in hosts)

    def running_members(self, mesh: str) -> list[str]:
        members = self.members[mesh]
        return [host for host in self.hosts if host in members and self.running(host)]

    def same_side(self, one: str, other: str) -> bool:
        return not self.sides or self.sides.get(one, -1) == self.sides.get(other, -1)

    def expected_dead(self, mesh: str, host: str) -> frozenset[str]:
        """The members that a host should consider dead once the mesh has settled."""
        others = self.members[mesh] - {host}
        return frozenset(other for other in others if not self.can_send(other) or not self.same_side(host, other))

    def may_seem_dead(self, subject: str, by: str, now: float) -> bool:
        """Whether the host `by` may consider `subject` dead, because of a current or recent fault of either."""
        if self.host_states[subject] is not HostState.UP or not self.same_side(subject, by):
            return True
        if self.host_states[by] is not HostState.UP or self.is_cut_off(subject) or self.is_cut_off(by):
            return True
        if self.has_running_copy(subject) or self.has_running_copy(by):
            return True
        just_returned = now <= self._returned_at.get(subject, -inf) + self._settling_time(subject)
        observer_just_returned = now <= self._receives_since.get(by, -inf) + self._settling_time(by)
        return just_returned or observer_just_returned

    def has_valid_view(self, host: str, now: float) -> bool:
        """Whether a host's view should be correct: it runs, is connected, has no clone, and was not just paused."""
        is_healthy = self.running(host) and not self.is_cut_off(host) and not self.has_running_copy(host)
        return is_healthy and now > self._resumed_at.get(host, -inf) + self._wake_grace
