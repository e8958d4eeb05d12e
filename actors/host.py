"""Reconciles the host's network setup around the WireGuard interfaces: nftables, IPv4 addresses and routes, policy
routing, forwarding, and accept rules in foreign firewalls.

1. `HostMeshes` collects the settings, and the routes that the routing table has chosen.
2. `_reconcile` reads the host's state, computes the desired state (`plan_host`), and has `HostReconciler` apply it.
3. `Outcome` evaluates the result: the problems for `status`, and which shared subnets and exit nodes may be advertised.
   `PendingCommands` then answers the commands that wait for it.
4. `_reconcile` runs again when an input changes, after netlink events, and periodically.
5. Foreign routes and firewalls can still break the setup. So `RouteCheck` asks the kernel where sample packets would
   go, and `CounterCheck` reads nftables counters that show where packets are dropped.

This actor also loads and restores the tables with the access rules, which the Rules actor compiles.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from ipaddress import ip_network
from pathlib import Path

from actors.runtimes.address import ActorKind
from actors.runtimes.base import Actor
from actors.runtimes.runtime import Runtime
from smeg import messages as m
from smeg.core import Message
from smeg.edges.firewalls.direct_access import DirectAccessCheck
from smeg.edges.host_setup.counter_check import CounterCheck
from smeg.edges.host_setup.reconciler import HostReconciler, is_kill_switch_saved
from smeg.edges.host_setup.route_check import RouteChanges, RouteCheck
from smeg.edges.host_setup.tables import fallback_filtering
from smeg.edges.netlink.host_watch import HostWatch
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.errors import Problem
from smeg.host.check_times import RETRY_AFTER, CheckTimes, interval_after
from smeg.host.expected_routes import monitored_networks
from smeg.host.layout import Layout
from smeg.host.meshes import HostMeshes
from smeg.host.misrouting import TunnelPackets
from smeg.host.outcome import Outcome
from smeg.host.plan import plan_host
from smeg.host.replies import ROUTE_TIMEOUT, PendingCommands
from smeg.host.rule_conflicts import RulePreemption
from smeg.model.host_setup.host_plan import HostFacts, HostSettings
from smeg.model.settings.enforced_rules import FallbackPolicy
from smeg.replacing import replace
from smeg.schedule import Schedule

STARTUP_SECONDS = 10.0
"""Seconds after the start in which the meshes and their exit nodes may still be unknown."""
_NO_INTERNET_REASON = "its users get no answer from the internet"


class HostActor(Actor):
    kind = ActorKind.HOST

    def __init__(self, runtime: Runtime, settings: HostSettings, state_dir: Path) -> None:
        super().__init__(runtime)
        self._has_kill_switch = is_kill_switch_saved(state_dir)
        self._meshes = HostMeshes(settings, self._has_kill_switch)
        self._monitor = HostWatch()
        self._route_changes = RouteChanges()
        self._route_check = RouteCheck()
        self._tunnels: TunnelPackets = {}
        self._descriptors: tuple[int, ...] = ()
        self._reconciler = HostReconciler(state_dir, self._log_sysctl)
        self._counters = CounterCheck()
        self._direct_access = DirectAccessCheck()
        self._preemption = {4: RulePreemption(), 6: RulePreemption()}
        self._leftover_interfaces = mesh_interfaces()
        """The interfaces that an earlier daemon has left, until the first reconciliation."""
        self._startup_ends = runtime.now() + STARTUP_SECONDS
        self._exit_grace_ends = self._startup_ends
        """Until then, `status` does not complain that the kill switch has no exit node to send traffic to."""
        self._inputs: object = None
        """The inputs of the last reconciliation."""
        self._times = CheckTimes()
        self._outcome: Outcome | None = None
        self._filters: dict[str, m.FilterWanted] = {}
        self._new_filters: set[str] = set()
        self._cleaned_interfaces: set[str] = set()
        """The interfaces that are gone, and whose table of access rules has been removed."""
        self._problems: dict[str, Problem] = {}
        """By code."""
        self._commands = PendingCommands(self._meshes)
        self._is_released = False

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Request():
                self._commands.waiting.append((message, now))
                self._times.check_by(now)
            case m.Readable():
                # Drain both sockets.
                events = [self._monitor.take_changed(), self._route_changes.take_changed(now)]
                if any(events):
                    self._times.check_after_pause(now)
            case m.InterfaceReady() | m.ForwardingNeeded():
                # The interface may be a new one, or have got its addresses.
                self._times.check_by(now)
            case m.FilterWanted(mesh):
                self._filters[mesh] = message
                self._new_filters.add(mesh)
            case m.MeshStopped(mesh):
                self._filters.pop(mesh, None)
            case m.SleptOrMoved():
                self._counters.reset()
        had_kill_switch = self._meshes.has_kill_switch
        self._meshes.handle(message)
        if self._meshes.has_kill_switch and not had_kill_switch:
            self._exit_grace_ends = max(self._exit_grace_ends, now + ROUTE_TIMEOUT)
        if isinstance(message, m.FactsChanged) and self._meshes.tunnel_packets() != self._tunnels:
            self._times.check_by(now + RETRY_AFTER)
        return []

    def act(self, schedule: Schedule) -> Iterator[Message]:
        if self._is_released:
            return
        is_due = schedule.is_due(self._times.next_at)
        yield from self._load_filters(self._filters.keys() if is_due else self._new_filters)
        if self._awaits_meshes(schedule):
            self._times.next_at = None
        elif is_due or self._current_inputs() != self._inputs:
            interval = interval_after(self._reconcile(), self._has_rules())
            self._times.record_check(schedule.now, self.runtime.now(), interval)
        if self._outcome is not None:
            self._route_check.act(self._outcome.layout, self._tunnels, schedule)
            if self._route_check.needs_layout_at is not None:
                self._times.check_after_pause(self._route_check.needs_layout_at)
            schedule.wake_at(self._times.next_at)
            self._counters.act(schedule)
        self._poll_descriptors(schedule)
        yield from self._report(schedule)
        if self._outcome is not None:
            yield from self._commands.act(self._outcome, schedule)

    def problems(self) -> Iterable[Problem]:
        checks = (self._route_check, self._counters, self._direct_access)
        return [*self._problems.values(), *(problem for check in checks for problem in check.problems)]

    def release(self) -> None:
        """Undo the host's setup, unless a mesh interface still exists and so still receives packets."""
        if not self._is_released and not mesh_interfaces() & self._meshes.interfaces:
            self._filters.clear()
            self._meshes.settings = replace(self._meshes.settings, answers_containers=False)
            for problem in self._reconcile().exit_problems():
                self.runtime.log("warning", "the host's settings were not fully restored", problem=str(problem))
        self._is_released = True

    def close(self) -> None:
        self.address.watch(())
        self._monitor.close()
        self._route_changes.close()
        self._reconciler.close()

    def _poll_descriptors(self, schedule: Schedule) -> None:
        descriptors = (*self._monitor.descriptors, *self._route_changes.descriptors(schedule))
        if descriptors != self._descriptors:
            self._descriptors = descriptors
            self.address.watch(descriptors)

    def _awaits_meshes(self, schedule: Schedule) -> bool:
        """Whether to delay reconciling after a restart. Without all meshes, it would remove routes that are in use."""
        inherited = self._leftover_interfaces & mesh_interfaces() if self._leftover_interfaces else ()
        is_urgent = self._commands.waiting or self._meshes.has_kill_switch != self._has_kill_switch
        if is_urgent or self._meshes.has_inputs_for(inherited):
            return False
        return not schedule.is_due(self._startup_ends)

    def _current_inputs(self) -> object:
        meshes, has_rules = self._meshes, self._has_rules()
        return meshes.settings, meshes.on_host(), meshes.has_kill_switch, meshes.gossip_ports, meshes.dns, has_rules

    def _has_rules(self) -> bool:
        return any(each.filter is not None and each.filter.has_owned_copy for each in self._filters.values())

    def _reconcile(self) -> Outcome:
        """Set up what is missing, and remove what is no longer needed."""
        meshes, existing = self._meshes, mesh_interfaces()
        self._leftover_interfaces = set()
        self._inputs = self._current_inputs()
        facts = self._read_facts()
        present = [mesh for mesh in meshes.on_host() if mesh.interface in existing]
        compute_plan = partial(
            plan_host, meshes.settings, present, facts, meshes.has_kill_switch, self._has_rules(), meshes.gossip_ports
        )
        layout, plan = compute_plan()
        opens_firewalls = meshes.settings.opens_firewalls
        applied = self._reconciler.apply(
            plan, lambda: compute_plan(is_filtered=False)[1], facts, meshes.interfaces, opens_firewalls
        )
        before = self._outcome.applied.firewall_failures if self._outcome is not None else ()
        for failure in set(applied.firewall_failures) - set(before):
            self.runtime.log("warning", "another program's firewall was not changed", problem=failure)
        self._outcome = Outcome(layout, plan, applied, meshes.dns.problem)
        self._counters.host_checked(self._outcome)
        self._check_direct_access(layout)
        unused = meshes.interfaces - existing - {each.interface for each in self._filters.values()}
        self._cleaned_interfaces &= unused
        for interface in unused - self._cleaned_interfaces:
            error = self._reconciler.tables.remove_rules(interface)
            if not error:
                self._cleaned_interfaces.add(interface)
        if meshes.has_kill_switch and not self._has_kill_switch:
            self.runtime.log("info", "the kill switch is on")
        self._has_kill_switch = meshes.has_kill_switch
        return self._outcome

    def _check_direct_access(self, layout: Layout) -> None:
        before = self._direct_access.unreadable
        self._direct_access.check(
            {
                mesh.interface: [each for each in layout.routed_subnets if each not in mesh.forbidden]
                for mesh in layout.meshes
            }
        )
        for error in set(self._direct_access.unreadable) - set(before):
            self.runtime.log("warning", "another program's firewall cannot be read", problem=error)

    def _read_facts(self) -> HostFacts:
        self._tunnels = self._meshes.tunnel_packets()
        endpoints = (ip_network(packet.destination) for packets in self._tunnels.values() for packet in packets)
        networks = [*monitored_networks(self._meshes.on_host()), *endpoints]
        facts, preempted_priority = self._reconciler.refresh_facts(networks), {}
        self._route_changes.set_networks([*networks, *map(ip_network, facts.resolvers)])
        for family, rules in facts.foreign_rules.items():
            if (priority := self._preemption[family].update(rules.diversion, self.runtime.now())) is not None:
                preempted_priority[family] = priority
        can_rewrite = bool(self._meshes.settings.shared.ipv4) and self._reconciler.tables.can_rewrite_packets()
        return replace(facts, preempted_priority=preempted_priority, can_rewrite_packets=can_rewrite)

    def _load_filters(self, meshes: Iterable[str]) -> Iterator[Message]:
        """Load the access rules of these meshes, where they differ from the tables in the kernel."""
        for wanted in [self._filters[mesh] for mesh in meshes if mesh in self._filters]:
            error = self._reconciler.tables.ensure_rules(wanted.interface, wanted.filter, wanted.former_interface)
            yield m.InterfaceFirewalled(wanted.mesh, wanted.interface)
            if wanted.filter is not None:
                fallback = fallback_filtering(wanted.interface) if error else FallbackPolicy.OPEN
                yield m.FilterLoaded(wanted.mesh, wanted.number, wanted.version, error, fallback)
        self._new_filters.clear()

    def _log_sysctl(self, name: str, before: str, value: str, is_repair: bool) -> None:
        setting = f"net.{name.replace('/', '.')}"
        if is_repair:
            self.runtime.log("warning", "repaired an overridden sysctl", setting=setting, found=before, value=value)
        else:
            self.runtime.log("info", "changed a sysctl", setting=setting, found=before, value=value)

    def _report(self, schedule: Schedule) -> Iterator[Message]:
        """Send the result of the last reconciliation to the other actors, and update the problems."""
        problems: dict[str, Problem] = {}
        kill_switch_problems = [self._meshes.blocked_problem()]
        if self._outcome is not None:
            kill_switch_problems.append(self._outcome.devices_blocked)
            yield from (checked for checked, _ in self._outcome.offers)
            yield from self._outcome.for_devices
            yield self._outcome.denied_to_exit_users
            yield self._outcome.ipv4_routed
            yield m.ContainerBridges(self._outcome.layout.facts.container_bridges)
            problems = {problem.code: problem for problem in reversed(self._outcome.problems)}
        yield m.ExitDegraded(self.kind.value, _NO_INTERNET_REASON if self._counters.internet.is_down else "")
        for blocked in filter(None, kill_switch_problems):
            if self._meshes.last_exit or not self._meshes.has_kill_switch or schedule.now >= self._exit_grace_ends:
                problems[blocked.code] = blocked
            else:
                schedule.wake_at(self._exit_grace_ends)
        self._problems = problems
