"""The actor that connects this host with what lies beyond the meshes: exits to the internet, and shared networks.

1. The routing table chooses the exit and the members that lead to shared networks, and sends `RoutesChanged`.
2. `HostPlanner` makes a `HostPlan` from these routes and from the settings of `smeg-cli exit` and `smeg-cli share`.
3. `_check` applies the plan. `ExitGuard` keeps internet traffic inside the tunnel to the exit, `HostIpv4` sets the IPv4
   addresses and routes, and `HostOffer` forwards and translates for members that use this host.
4. `_check` runs again when `HostWatch` reports that another program has changed the host, and every `CHECK_EVERY`.

When the exit dies, its route disappears. The guard stays and blocks the traffic, and this actor reports `exit-gone`.
"""

from __future__ import annotations

from collections.abc import Iterable

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.core import Message
from smeg.edges.system.host_routes import routed_ipv4
from smeg.edges.system.host_watch import HostWatch
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.wireguard.exit_guard import EXIT_OPEN, ExitGuard
from smeg.edges.wireguard.host_ipv4 import HostIpv4
from smeg.edges.wireguard.offer import UNTRANSLATED, HostOffer, remove_unused
from smeg.errors import LocalError, Problem
from smeg.model.exits import ExitSwitch
from smeg.model.host_plan import HostPlan
from smeg.model.route_policy import RoutePolicy
from smeg.model.shared_here import SharedHere
from smeg.routing.host_planner import HostPlanner
from smeg.routing.problems import EXIT_GONE, IPV4_CLASH
from smeg.schedule import Schedule

STARTUP = 10.0
"""seconds after the start in which the meshes and their exits are still being found."""
REPLY_TIMEOUT = 2.0
"""seconds for which a command waits for the routes of the meshes."""
CHECK_EVERY = 30.0
"""seconds between two checks of the host. A change that the kernel reports is checked at once."""
PAUSE_FACTOR = 20.0
"""The pause after a check, as a multiple of the time that it took. Other programs may change their rules all the
time."""
PROBLEM_CODES = (EXIT_GONE, EXIT_OPEN, UNTRANSLATED, IPV4_CLASH, "packet-filter")
"""The codes of the problems that this actor reports."""


class ExitActor(Actor):
    kind = ActorKind.EXIT

    def __init__(
        self,
        runtime: Runtime,
        guard: ExitGuard,
        offer: HostOffer,
        policy: RoutePolicy,
        switch: ExitSwitch,
        shared: SharedHere,
    ) -> None:
        super().__init__(runtime)
        self._guard = guard
        self._offer = offer
        self._ipv4 = HostIpv4()
        self._planner = HostPlanner(policy, switch, shared, guard.is_active)
        self._watch: HostWatch | None = None
        self._startup_ends = runtime.now() + STARTUP
        self._planned: HostPlan | None = None
        """The plan at the last check, without regard to the host's other networks."""
        self._check_at: float | None = None
        self._paused_until = 0.0
        self._awaits_meshes = False
        """Whether the host has mesh interfaces whose routes are not known yet, shortly after the start."""
        self._lift_failed: Problem | None = None
        self._failures: list[Problem] = []
        """The problems that the last check found."""
        self._reported: dict[str, Problem] = {}
        self._waiting: dict[int, float] = {}
        """The tickets of the commands that wait for a reply, and their timeouts."""

    def begin(self, now: float) -> Iterable[Message]:
        if self._guard.is_active and not self._planner.is_guarded:
            try:
                self._guard.lift()
            except LocalError as error:
                self._lift_failed = error.problem
                return [m.Alarm("", error.problem)]
        # An earlier actor may have reported these problems.
        return [m.AlarmOver("", code) for code in PROBLEM_CODES]

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Request(ticket):
                self._waiting[ticket] = now + REPLY_TIMEOUT
            case m.Readable() if self._watch is not None and self._watch.has_changed():
                self._check_at = max(now, self._paused_until)
            case m.DeviceReady():
                # The interface may be a new one, without addresses.
                self._check_at = now
        was_guarded = self._planner.is_guarded
        self._planner.handle(message)
        if self._planner.is_guarded and not was_guarded:
            self.runtime.log("info", "internet traffic is kept inside the mesh from now on")
        return []

    def release(self) -> None:
        # Commands do not wait for routes any longer, because the next actor does not know their tickets.
        self._waiting = dict.fromkeys(self._waiting, 0.0)
        if self._waiting:
            self.emit(self.settle(self.runtime.now()))
        if self._watch is not None:
            self._offer.remove_accept_rules()
            self._ipv4.remove_unused_guards()
            remove_unused()

    def close(self) -> None:
        if self._watch is not None:
            self.address.watch(())
            self._watch.close()

    def act(self, schedule: Schedule) -> list[Message]:
        if self._planner.plan() != self._planned or schedule.is_due(self._check_at):
            self._check(schedule.now)
            schedule.wake_at(self._check_at)
        return [*self._report(schedule), *self._reply(schedule)]

    def _check(self, now: float) -> None:
        """Set up what is missing, and remove what is no longer needed."""
        self._planned = self._planner.plan()
        plan = self._planner.plan(routed_ipv4()) if self._planned.attachments else self._planned
        is_needed = plan.guard is not None or plan.offered is not None or plan.clash is not None
        if is_needed and self._watch is None:
            self._watch = HostWatch()
            self.address.watch(self._watch.descriptors)
        # The guard comes first, because until then traffic leaves directly.
        problems = [self._guard.ensure(plan.guard, plan.attachments) if plan.guard is not None else None, plan.clash]
        unknown = mesh_interfaces() - self._planner.interfaces - self._planner.former_interfaces
        self._awaits_meshes = now < self._startup_ends and bool(unknown)
        if self._awaits_meshes:
            # Packets still use the routes and filters of an earlier actor, which are not part of this plan yet.
            self._check_at = self._startup_ends
        else:
            self._ipv4.ensure(plan.attachments, plan.detached)
            problems += self._offer.ensure(plan.offered, plan.attachments)
            ended = self.runtime.now()
            self._paused_until = ended + PAUSE_FACTOR * (ended - now)
            self._check_at = max(ended + CHECK_EVERY, self._paused_until) if is_needed else None
        self._failures = [problem for problem in problems if problem is not None]

    def _report(self, schedule: Schedule) -> list[Message]:
        """Report the problems that are new or solved."""
        problems: dict[str, Problem] = {}
        for failure in self._failures:
            problems.setdefault(failure.code, failure)
        if blocked := self._planner.blocked_problem():
            if self._planner.last_exit or schedule.now >= self._startup_ends:
                problems[blocked.code] = blocked
            else:
                schedule.wake_at(self._startup_ends)
        before, self._reported = self._reported, problems
        solved = [m.AlarmOver("", code) for code in before if code not in problems]
        return [*solved, *(m.Alarm("", problem) for code, problem in problems.items() if before.get(code) != problem)]

    def _reply(self, schedule: Schedule) -> list[Message]:
        """Answer the commands that have changed the settings. By now no packet can bypass an exit, unless the reply
        says so."""
        failure = self._lift_failed or self._reported.get(EXIT_OPEN)
        if not self._waiting:
            return []
        waits = failure is None and (self._awaits_meshes or self._planner.awaits_exit())
        due = [ticket for ticket, timeout in self._waiting.items() if not waits or schedule.is_due(timeout)]
        for ticket in due:
            del self._waiting[ticket]
        return [m.Reply(ticket, problem=failure) if failure else m.Reply(ticket, {}) for ticket in due]
