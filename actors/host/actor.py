"""Reconciles the host's network setup around the WireGuard interfaces: nftables, IPv4 addresses and routes, policy
routing, forwarding, and accept rules in foreign firewalls.

1. `HostMeshes` collects the settings, and the routes that the routing table has chosen.
2. `plan_host` gives each of the host's networks its role (the `Layout`), and computes the desired state, which
   `HostReconciler` applies, after `AclTables` has loaded the access rules. Changes and a timer repeat this.
3. `Outcome` evaluates the result: the problems for `status`, and which subnets and exit to advertise (`offers`).
   `PendingCommands` then answers the commands that wait for it.
4. Foreign routes and firewalls can still break the setup. So `RouteCheck` asks the kernel where sample packets would
   go, `CounterCheck` reads nftables drop counters, and `DirectAccessCheck` finds Docker's rules that block containers.
   On a subnet router, `LanMonitor` probes the LAN. `ConntrackTable` keeps room for the host's connections.
5. `verify_with_kernel` checks the routes that the Control actor has predicted for `smeg-cli why`.
6. `ConnectionLogs` keeps and reads the tables for `smeg-cli connections`.

An owned table is a copy of the access rules with nftables' `flags owner`, which no other process can flush. The kill
switch blocks the internet traffic that does not go through an exit node.
"""

from collections import deque
from collections.abc import Container, Iterable, Iterator
from functools import partial
from ipaddress import ip_network
from pathlib import Path

from actors.host.check_times import RETRY_AFTER, CheckTimes, interval_after
from actors.host.confinement import Confinement
from actors.host.edges.acl_tables import AclTables
from actors.host.edges.connection_logs import ConnectionLogs
from actors.host.edges.conntrack_table import ConntrackTable
from actors.host.edges.counter_check import CounterCheck
from actors.host.edges.inherited_confinement import read_confined
from actors.host.edges.neighbour_probes import NeighbourProbes
from actors.host.edges.reconciler import HostReconciler
from actors.host.edges.route_check import RouteChanges, RouteCheck
from actors.host.edges.trace_check import verify_with_kernel
from actors.host.expected_routes import monitored_networks
from actors.host.lan_monitor import LanMonitor
from actors.host.layout import Layout
from actors.host.mailbox import Inbox, Outbox
from actors.host.meshes import HostMeshes
from actors.host.misrouting import TunnelPackets
from actors.host.outcome import Outcome
from actors.host.plan import plan_host
from actors.host.replies import ROUTE_TIMEOUT, PendingCommands
from actors.host.rule_conflicts import RulePreemption
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.edges.disk.saved_kill_switch import is_kill_switch_expected
from smeg.edges.firewalls.direct_access import DirectAccessCheck
from smeg.edges.firewalls.foreign_changes import ForeignChangeWatch
from smeg.edges.netlink.host_watch import HostWatch
from smeg.edges.netlink.nftables_objects import has_kill_switch
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.errors import LocalError, Problem
from smeg.model.host_setup.host_plan import HostFacts, HostPlan, HostSettings
from smeg.model.host_setup.nft_text import TABLE
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

STARTUP_SECONDS = 10.0
"""Seconds after the start in which the meshes and their exit nodes may still be unknown."""
NEW_DEVICE_SECONDS = 0.1
"""How long to wait for the route to a new device, so that one check sets up both of its addresses."""
_MAX_PREDICTIONS = 256
"""If more wait, the oldest is dropped, and the Control actor answers it without the kernel's result."""
_NO_INTERNET_REASON = "its users get no answer from the internet"


class HostActor(Actor[Inbox, Outbox]):
    kind = ActorKind.HOST

    def __init__(self, runtime: Runtime, settings: HostSettings, state_dir: Path) -> None:
        super().__init__(runtime)
        self._reconciled_kill_switch = is_kill_switch_expected(state_dir) or has_kill_switch()
        self._meshes = HostMeshes(settings, self._reconciled_kill_switch)
        self._confinement = Confinement(read_confined())

        # Notifications of changes in the kernel.
        self._watches = HostWatch(), ForeignChangeWatch()
        self._route_changes = RouteChanges()
        self._route_check = RouteCheck()
        self._tunnel_packets: TunnelPackets = {}
        """Sample WireGuard packets to peers. The routes to their endpoints are watched, to detect routing loops."""
        self._descriptors: tuple[int, ...] = ()

        # What applies the setup, and checks that it works.
        self._reconciler = HostReconciler(state_dir, self._log_sysctl)
        self._acls = AclTables(self._reconciler.tables)
        self._connection_logs = ConnectionLogs(self._log_recording_error)
        self._counters = CounterCheck()
        self._conntrack = ConntrackTable(partial(self._log_sysctl, is_repair=False), self._log_conntrack_error)
        self._neighbour_probes = NeighbourProbes(self._log_probe_error)
        self._lans = LanMonitor(self._neighbour_probes)
        self._direct_access = DirectAccessCheck()
        self._preemption = {4: RulePreemption(), 6: RulePreemption()}
        """By IP version. Keeps smegmesh's policy routing rules ahead of the catch-all rule of another VPN."""

        # When to reconcile, and the last result.
        self._leftover_interfaces = mesh_interfaces()
        """The interfaces that an earlier daemon has left, until the first reconciliation."""
        self._startup_ends = runtime.now() + STARTUP_SECONDS
        self._exit_grace_ends = self._startup_ends
        """Until then, `status` does not complain that the kill switch has no exit node to send traffic to."""
        self._reconciled_inputs: tuple[object, ...] = ()
        self._device_route_due_at = 0.0
        self._times = CheckTimes()
        self._outcome: Outcome | None = None
        self._problems_by_code: dict[str, Problem] = {}
        self._commands = PendingCommands(self._meshes)
        self._predictions: deque[m.RoutePredicted] = deque(maxlen=_MAX_PREDICTIONS)
        self._is_released = False

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        match message:
            case m.Request():
                self._commands.waiting.append((message, now))
                self._times.check_by(now)
            case m.RoutePredicted():
                self._predictions.append(message)
            case m.Readable():
                changed = [*(each.take_changed() for each in self._watches), self._route_changes.take_changed(now)]
                if any(changed):
                    self._times.check_after_pause(now)
            case m.InterfaceReady() | m.ForwardingNeeded():
                # The interface may be a new one, or have got its addresses.
                self._times.check_by(now)
            case m.FilterWanted():
                self._acls.update(message)
            case m.ConnectionLogWanted():
                self._connection_logs.wanted[message.mesh] = message.chains
            case m.ConnectionsAsked():
                self._connection_logs.read(message, done=self.post)
            case m.ConnectionsRead():  # From the thread that lists the table.
                return [message]
            case m.ConfinementWanted():
                self._confinement.update(message)
            case m.MeshStopped():
                self._confinement.update(message)
                self._acls.update(message)
                self._connection_logs.wanted.pop(message.mesh, None)
                self._lans.site_routers.pop(message.mesh, None)
                self._lans.inherited_marks.pop(message.mesh, None)
            case m.RoutesChanged():
                self._lans.site_routers[message.mesh] = message.site_routers
                self._lans.inherited_marks[message.mesh] = message.inherited_marks
            case m.DevicesServed():
                self._device_route_due_at = now + NEW_DEVICE_SECONDS
            case m.SleptOrMoved():
                self._counters.reset()

        had_kill_switch = self._meshes.has_kill_switch
        self._meshes.handle(message)
        if self._meshes.has_kill_switch and not had_kill_switch:
            self._exit_grace_ends = max(self._exit_grace_ends, now + ROUTE_TIMEOUT)
        if isinstance(message, m.FactsChanged) and self._meshes.tunnel_packets() != self._tunnel_packets:
            self._times.check_by(now + RETRY_AFTER)
        return []

    def act(self, schedule: Schedule) -> list[Outbox]:
        """Reconcile if an input has changed or a check is due. Then run the monitors, and report the state."""
        if self._is_released:
            return []
        is_due = schedule.is_due(self._times.next_at)
        out = self._acls.load(check_all=is_due)
        if self._awaits_meshes(schedule):
            self._times.next_at = None
        elif is_due or self._has_new_inputs(schedule):
            outcome = self._reconcile()
            interval = interval_after(outcome, self._acls.has_owned_table())
            self._times.record_check(schedule.now, self.runtime.now(), interval)
        elif self._outcome is not None and self._connection_logs.is_outdated:
            self._ensure_connection_logs(self._outcome)

        if self._outcome is not None:
            self._route_check.act(self._outcome.layout, self._tunnel_packets, schedule)
            if (reconcile_at := self._route_check.needs_layout_at) is not None:
                self._times.check_after_pause(reconcile_at)
            schedule.wake_at(self._times.next_at)
            self._counters.act(schedule)
            self._conntrack.check(is_in_use=self._outcome.plan.packet_path is not None, now=schedule.now)
            self._lans.act(schedule)
        self._update_watched_descriptors(schedule)

        out += self._state_messages()
        self._update_problems(schedule)
        if self._outcome is not None:
            out += self._commands.act(self._outcome, schedule)

        # One in each turn, so that a flood of `why` does not delay reconciling.
        if self._predictions:
            out.append(self._verify(self._predictions.popleft()))
        if self._predictions:
            schedule.wake_at(schedule.now)
        return out

    def problems(self) -> Iterable[Problem]:
        checks = (self._route_check, self._counters, self._conntrack, self._direct_access)
        found = [*self._problems_by_code.values(), *(problem for check in checks for problem in check.problems)]
        return [*found, *self._lans.problems(), *filter(None, [self._reconciler.damage])]

    def release(self) -> None:
        """Undo the host's setup, unless a mesh interface still exists and so still receives packets."""
        if not self._is_released and not mesh_interfaces() & self._meshes.interfaces:
            self._acls.wanted.clear()
            self._connection_logs.wanted.clear()
            self._confinement.requests.clear()
            self._meshes.settings = replace(self._meshes.settings, answers_containers=False)
            for problem in self._reconcile().exit_problems():
                self.runtime.log("warning", "the host's settings were not fully restored", problem=str(problem))
        self._is_released = True

    def close(self) -> None:
        for watch in self._watches:
            watch.close()
        self._route_changes.close()
        self._reconciler.close()
        self._connection_logs.close()
        self._neighbour_probes.close()

    def _verify(self, predicted: m.RoutePredicted) -> m.Reply:
        try:
            offline = self._outcome.layout.offline if self._outcome is not None else []
            trace = verify_with_kernel(predicted.trace, self._meshes.settings.routes, offline)
            return m.Reply(predicted.request_id, trace)
        except (OSError, LocalError) as error:
            reason = str(error)
        except Exception as failure:
            # The check only reads, so it is safe to go on. A query must not restart this actor.
            self.runtime.failed(self.name, failure)
            reason = f"{type(failure).__name__}; the log of smeg-node has the details"
        return m.Reply(predicted.request_id, problem=Problem("internal", reason))

    def _update_watched_descriptors(self, schedule: Schedule) -> None:
        of_watches = (descriptor for watch in self._watches for descriptor in watch.descriptors)
        descriptors = (*of_watches, *self._route_changes.descriptors(schedule))
        if descriptors != self._descriptors:
            self._descriptors = descriptors
            self.address.watch(descriptors)

    def _awaits_meshes(self, schedule: Schedule) -> bool:
        """Whether to delay reconciling after a restart. Without all meshes, it would remove routes that are in use."""
        is_urgent = self._commands.waiting or self._meshes.has_kill_switch != self._reconciled_kill_switch
        if is_urgent or not self._leftover_interfaces:
            return False
        knows_all_meshes = self._meshes.has_inputs_for(self._leftover_interfaces & mesh_interfaces())
        return not knows_all_meshes and not schedule.is_due(self._startup_ends)

    def _has_new_inputs(self, schedule: Schedule) -> bool:
        if self._meshes.has_new_device and schedule.now < self._device_route_due_at:
            schedule.wake_at(self._device_route_due_at)
            return False
        return self._current_inputs() != self._reconciled_inputs

    def _current_inputs(self) -> tuple[object, ...]:
        """An opaque snapshot of what the plan depends on, which is only compared to detect changes."""
        meshes = self._meshes
        owns_table = self._acls.has_owned_table()
        of_meshes = meshes.settings, meshes.on_host(), meshes.has_kill_switch, meshes.gossip_ports, meshes.dns
        return *of_meshes, owns_table, self._confinement.addresses

    def _reconcile(self) -> Outcome:
        existing = mesh_interfaces()
        self._leftover_interfaces = set()
        self._tunnel_packets = self._meshes.tunnel_packets()
        self._outcome = self._plan_and_apply(existing)
        self._reconciled_inputs = self._current_inputs()
        self._ensure_connection_logs(self._outcome)
        self._counters.host_checked(self._outcome)
        self._lans.set_layout(self._outcome.layout)
        self._check_direct_access(self._outcome.layout)
        self._acls.remove_unused(self._meshes.interfaces - existing)
        if self._meshes.has_kill_switch and not self._reconciled_kill_switch:
            self.runtime.log("info", "the kill switch is on")
        self._reconciled_kill_switch = self._meshes.has_kill_switch
        return self._outcome

    def _plan_and_apply(self, existing_interfaces: Container[str]) -> Outcome:
        meshes = self._meshes
        facts = self._refresh_host_state()
        self._confinement.forget_gone_meshes(facts.mesh_addresses)
        present = [mesh for mesh in meshes.on_host() if mesh.interface in existing_interfaces]
        inputs = meshes.settings, present, facts, meshes.has_kill_switch
        compute = partial(plan_host, *inputs, has_rules=self._acls.has_owned_table(), gossip_ports=meshes.gossip_ports)
        compute = partial(compute, confined=self._confinement.addresses)
        layout, plan = compute()

        def plan_without_nftables() -> HostPlan:
            _, unfiltered_plan = compute(is_filtered=False)
            return unfiltered_plan

        opens_firewalls = meshes.settings.opens_firewalls
        applied = self._reconciler.apply(plan, plan_without_nftables, facts, meshes.interfaces, opens_firewalls)
        before = self._outcome.applied.firewall_failures if self._outcome is not None else ()
        for failure in set(applied.firewall_failures) - set(before):
            self.runtime.log("warning", "another program's firewall was not changed", problem=failure)
        return Outcome(layout, plan, applied, meshes.dns.problem)

    def _ensure_connection_logs(self, outcome: Outcome) -> None:
        is_on = self._meshes.settings.records_connections
        self._connection_logs.ensure(is_on, outcome.layout.facts.mesh_addresses, outcome.applied.table_error)

    def _check_direct_access(self, layout: Layout) -> None:
        """Check the routed subnets of each mesh, except those that the certificate or `exportRoutes` forbid there."""
        before = self._direct_access.unreadable
        subnets = layout.routed_subnets
        allowed = {mesh.interface: [each for each in subnets if each not in mesh.forbidden] for mesh in layout.meshes}
        self._direct_access.check(allowed)
        for error in set(self._direct_access.unreadable) - set(before):
            self.runtime.log("warning", "another program's firewall cannot be read", problem=error)

    def _refresh_host_state(self) -> HostFacts:
        """Read the kernel's state, choose the routes to watch, and find other VPNs' catch-all rules (`diversion`)."""
        endpoints = (ip_network(packet.destination) for packets in self._tunnel_packets.values() for packet in packets)
        networks = [*monitored_networks(self._meshes.on_host()), *endpoints]
        facts = self._reconciler.refresh_facts(networks)
        self._route_changes.set_networks([*networks, *map(ip_network, facts.resolvers)])

        preempted_priority = {}
        for family, rules in facts.foreign_rules.items():
            priority = self._preemption[family].update(rules.diversion, self.runtime.now())
            if priority is not None:
                preempted_priority[family] = priority

        # The test for stateless address rewriting (1:1 NAT) runs `nft`, so a host without a mesh skips it.
        can_rewrite = bool(self._meshes.on_host()) and self._reconciler.tables.can_rewrite_packets()
        return replace(facts, preempted_priority=preempted_priority, can_rewrite_packets=can_rewrite)

    def _log_sysctl(self, name: str, before: str, value: str, is_repair: bool) -> None:
        setting = f"net.{name.replace('/', '.')}"
        level = "warning" if is_repair else "info"
        event = "repaired an overridden sysctl" if is_repair else "changed a sysctl"
        self.runtime.log(level, event, setting=setting, found=before, value=value)

    def _log_conntrack_error(self, error: str) -> None:
        self.runtime.log("info", "the conntrack table keeps its small limit", problem=error)

    def _log_recording_error(self, error: str) -> None:
        self.runtime.log("warning", "the connection log has failed", problem=error)

    def _log_probe_error(self, error: str) -> None:
        self.runtime.log("warning", "a failure of the LAN would go unnoticed", problem=error)

    def _state_messages(self) -> Iterator[Outbox]:
        if self._outcome is not None:
            yield from (report for report, _problems in self._outcome.offers)
            yield from self._outcome.for_devices
            is_held = not self._outcome.applied.table_error and TABLE in self._reconciler.tables.owned
            yield from self._confinement.answers(self._outcome.layout.confined, is_held)
            yield self._outcome.denied_to_exit_users
            yield self._outcome.ipv4_routed
            yield from self._outcome.ipv4_checks
            yield m.LansChecked(
                self._lans.own_addresses, {**self._lans.impairments(), **self._counters.services.impairments}
            )
            yield m.ContainerBridges(self._outcome.layout.facts.container_bridges)
            if not self._outcome.applied.routing_problems:
                meshes = (each for each in self._outcome.layout.meshes if self._meshes.has_inputs_for([each.interface]))
                yield from (m.MeshSetUp(mesh.id, self.kind.value) for mesh in meshes)
        yield m.ExitDegraded(self.kind.value, _NO_INTERNET_REASON if self._counters.uplink.is_down else "")

    def _update_problems(self, schedule: Schedule) -> None:
        """Keep the first problem of each code. Blocked traffic is not reported while an exit node may still appear."""
        problems = self._outcome.problems if self._outcome is not None else ()
        self._problems_by_code = {problem.code: problem for problem in reversed(problems)}

        devices_blocked = self._outcome.blocked_devices_problem if self._outcome is not None else None
        awaits_first_exit = self._meshes.has_kill_switch and not self._meshes.last_exit
        for blocked in filter(None, (self._meshes.blocked_problem(), devices_blocked)):
            if awaits_first_exit and schedule.now < self._exit_grace_ends:
                schedule.wake_at(self._exit_grace_ends)
            else:
                self._problems_by_code[blocked.code] = blocked
