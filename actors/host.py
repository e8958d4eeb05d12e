"""The actor that owns everything on this host beside the WireGuard interfaces: tables of nftables, IPv4 addresses and
routes, routing rules, forwarding, and the openings in other firewalls.

1. `HostMeshes` collects the settings, and the routes that the routing table has chosen.
2. `_check` reads the host's own networks, makes a plan (`smeg/host/plan.py`), and has `HostKeeper` apply it.
3. `Outcome` judges the result. The problems go to `status` and to the command that waits. `OffersChecked` tells the
   routing table which shares and exits it may advertise.
4. `_check` runs again when an input changes, when `HostWatch` reports a change of the host, and every `CHECK_EVERY`.
5. A plan that was applied may still not work beside other programs. So `RouteCheck` asks the kernel where packets go,
   and `CounterCheck` reads counters that show where packets vanish.

The Rules actor makes the table for the rules of each mesh, and this actor loads and restores it, too.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from ipaddress import IPv4Network, IPv6Network, ip_network
from math import inf
from pathlib import Path

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.commands.catalogue import find
from smeg.commands.exits import EXIT_OFFER, EXIT_USE
from smeg.commands.shares import SHARE
from smeg.core import Message
from smeg.edges.host_setup.counter_check import CounterCheck
from smeg.edges.host_setup.keeper import HostKeeper, was_kept_in
from smeg.edges.host_setup.route_check import RouteChanges, RouteCheck
from smeg.edges.host_setup.tables import instead_of_rules
from smeg.edges.system.host_watch import HostWatch
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.errors import Problem
from smeg.host.diversions import Overtaking
from smeg.host.expected_routes import networks_that_matter
from smeg.host.ipv6_rules import OWN_RULE
from smeg.host.meshes import HostMeshes
from smeg.host.misrouting import TunnelPackets
from smeg.host.outcome import Outcome
from smeg.host.plan import plan_host
from smeg.model.enforced_rules import Instead
from smeg.model.host_plan import HostFacts, HostSettings
from smeg.model.ipv4 import mapped
from smeg.model.load_sharing import DEFAULT
from smeg.model.shared_here import read_network
from smeg.problems.host import HOST_NOT_SET_UP
from smeg.replacing import replace
from smeg.schedule import Schedule

STARTUP = 10.0
"""Seconds after the start in which the meshes and their exits are still being found."""
ROUTE_TIMEOUT = 2.0
"""Seconds for which `exit use` and `share` wait for the routing table."""
OFFER_TIMEOUT = 7.0
"""Seconds for which `exit offer` waits until the offer is checked."""
CHECK_EVERY = 30.0
PLAIN_CHECK_SECONDS = 120.0
"""Instead of `CHECK_EVERY` on a host that has only its tunnels: no IPv4, shares, exits or rules."""
RETRY_AFTER = 5.0
"""Seconds until the next check, if something could not be set up."""
PAUSE_FACTOR = 20.0
"""The pause after a check for the changes of other programs, as a multiple of the time that it took. They may change
the host all the time."""
LONGEST_PAUSE = 1.0
"""In seconds. The pause is longer only if a check takes more than a quarter of this."""
_NO_INTERNET = "its users get no answer from the internet"
_STILL_BUSY = HOST_NOT_SET_UP.problem("the setting is saved, but this host is not set up for it yet", "pending")


class HostActor(Actor):
    """`folder` is the state folder."""

    kind = ActorKind.HOST

    def __init__(self, runtime: Runtime, settings: HostSettings, folder: Path) -> None:
        super().__init__(runtime)
        self._kept_in = was_kept_in(folder)
        self._meshes = HostMeshes(settings, self._kept_in)
        self._watch = HostWatch()
        self._route_changes = RouteChanges()
        self._route_check = RouteCheck()
        self._tunnels: TunnelPackets = {}
        self._descriptors: tuple[int, ...] = ()
        self._keeper = HostKeeper(folder, self._log_setting)
        self._counters = CounterCheck()
        self._overtaking = {4: Overtaking(), 6: Overtaking()}
        self._inherited = mesh_interfaces()
        """The interfaces that an earlier daemon has left, until the first check."""
        self._startup_ends = runtime.now() + STARTUP
        self._inputs: object = None
        """The inputs of the last check."""
        self._check_at = inf
        self._paused_until = -inf
        self._outcome: Outcome | None = None
        self._filters: dict[str, m.FilterWanted] = {}
        self._new_filters: set[str] = set()
        self._without_table: set[str] = set()
        """The interfaces that are gone, and whose table for the rules was removed."""
        self._problems: dict[str, Problem] = {}
        """By code."""
        self._waiting: list[tuple[m.Request, float]] = []
        """The commands that wait for a reply, and when they came."""
        self._is_released = False

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Request():
                self._waiting.append((message, now))
                self._check_at = now
            case m.Readable() if any([self._watch.has_changed(), self._route_changes.has_changed(now)]):
                self._check_at = min(self._check_at, max(now, self._paused_until))
            case m.InterfaceReady() | m.ForwardingNeeded():
                # The interface may be a new one, or have got its addresses.
                self._check_at = now
            case m.FilterWanted(mesh):
                self._filters[mesh] = message
                self._new_filters.add(mesh)
            case m.MeshStopped(mesh):
                self._filters.pop(mesh, None)
        self._meshes.handle(message)
        if isinstance(message, m.MembersChanged) and self._meshes.tunnel_packets() != self._tunnels:
            self._check_at = min(self._check_at, now + RETRY_AFTER)
        return []

    def act(self, schedule: Schedule) -> Iterator[Message]:
        if self._is_released:
            return
        is_due = schedule.is_due(self._check_at)
        yield from self._load_filters(self._filters.keys() if is_due else self._new_filters)
        if self._awaits_meshes(schedule):
            self._check_at = inf
        elif is_due or self._present_inputs() != self._inputs:
            self._check()
            self._schedule_check(schedule, is_due)
        if self._outcome is not None:
            self._route_check.act(self._outcome.layout, self._tunnels, schedule)
            self._check_at = min(self._check_at, max(self._route_check.needs_layout_at, self._paused_until))
            schedule.wake_at(self._check_at)
            self._counters.act(schedule)
        self._listen(schedule)
        yield from self._report(schedule)
        yield from self._reply(schedule)

    def problems(self) -> Iterable[Problem]:
        return [*self._problems.values(), *self._route_check.problems, *self._counters.problems]

    def release(self) -> None:
        """While an interface is left, packets of members still arrive, and everything stays."""
        if not self._is_released and not mesh_interfaces() & self._meshes.interfaces:
            self._filters.clear()
            self._check()
            for problem in self._outcome.exit_problems() if self._outcome is not None else ():
                self.runtime.log("warning", "the host is not left as it should be", problem=str(problem))
        self._is_released = True

    def close(self) -> None:
        self.address.watch(())
        self._watch.close()
        self._route_changes.close()
        self._keeper.close()

    def _listen(self, schedule: Schedule) -> None:
        descriptors = (*self._watch.descriptors, *self._route_changes.descriptors(schedule))
        if descriptors != self._descriptors:
            self._descriptors = descriptors
            self.address.watch(descriptors)

    # Setting up the host.

    def _awaits_meshes(self, schedule: Schedule) -> bool:
        """Packets still use the routes and tables of an earlier daemon. A plan without its meshes would end that."""
        inherited = self._inherited & mesh_interfaces() if self._inherited else ()
        if self._waiting or self._meshes.keeps_in != self._kept_in or self._meshes.knows(inherited):
            return False
        return not schedule.is_due(self._startup_ends)

    def _present_inputs(self) -> object:
        meshes = self._meshes
        return meshes.settings, meshes.on_host(), meshes.keeps_in, meshes.gossip_ports, meshes.dns, self._has_rules()

    def _has_rules(self) -> bool:
        return any(each.filter is not None and each.filter.is_held for each in self._filters.values())

    def _check(self) -> None:
        """Set up what is missing, and remove what is no longer needed."""
        meshes, existing = self._meshes, mesh_interfaces()
        self._inherited = set()
        self._inputs = self._present_inputs()
        facts = self._read_facts()
        present = [mesh for mesh in meshes.on_host() if mesh.interface in existing]
        make = partial(
            plan_host, meshes.settings, present, facts, meshes.keeps_in, self._has_rules(), meshes.gossip_ports
        )
        layout, plan = make()
        opens_firewalls = meshes.settings.opens_firewalls
        applied = self._keeper.apply(plan, lambda: make(False)[1], facts, meshes.interfaces, opens_firewalls)
        before = self._outcome.applied.firewall_failures if self._outcome is not None else ()
        for failure in set(applied.firewall_failures) - set(before):
            self.runtime.log("warning", "another program's firewall was not changed", problem=failure)
        self._outcome = Outcome(layout, plan, applied, meshes.dns.problem)
        self._counters.host_checked(self._outcome)
        unused = meshes.interfaces - existing - {each.interface for each in self._filters.values()}
        self._without_table &= unused
        self._without_table |= {
            each for each in unused - self._without_table if not self._keeper.tables.remove_rules(each)
        }
        if meshes.keeps_in and not self._kept_in:
            self.runtime.log("info", "internet traffic is kept inside the mesh from now on")
        self._kept_in = meshes.keeps_in

    def _read_facts(self) -> HostFacts:
        self._tunnels = self._meshes.tunnel_packets()
        endpoints = (ip_network(packet.destination) for packets in self._tunnels.values() for packet in packets)
        networks = [*networks_that_matter(self._meshes.on_host()), *endpoints]
        facts, overtaken = self._keeper.read(networks), {}
        self._route_changes.follow([*networks, *map(ip_network, facts.resolvers)])
        for family, rules in facts.other_rules.items():
            if (priority := self._overtaking[family].follow(rules.diversion, self.runtime.now())) is not None:
                overtaken[family] = priority
        can_rewrite = bool(self._meshes.settings.shared.ipv4) and self._keeper.tables.can_rewrite_packets()
        return replace(facts, overtaken=overtaken, can_rewrite_packets=can_rewrite)

    def _schedule_check(self, schedule: Schedule, was_due: bool) -> None:
        ended = self.runtime.now()
        cost = ended - schedule.now
        self._paused_until = ended + min(PAUSE_FACTOR * cost, max(LONGEST_PAUSE, 4 * cost))
        has_failed = self._outcome is not None and self._outcome.applied.is_worth_retrying
        regular = ended + (RETRY_AFTER if has_failed else PLAIN_CHECK_SECONDS if self._is_plain() else CHECK_EVERY)
        self._check_at = regular if was_due else min(self._check_at, regular)
        schedule.wake_at(self._check_at)

    def _is_plain(self) -> bool:
        assert self._outcome is not None, "the host was checked"
        plan = self._outcome.plan
        rules = [rule for rule in plan.rules if rule.priority != OWN_RULE]
        return not (plan.keeps_in or plan.routes or rules or plan.sysctls or plan.openings or self._has_rules())

    def _load_filters(self, meshes: Iterable[str]) -> Iterator[Message]:
        """Load the tables with the rules of these meshes, where they differ from those in the kernel."""
        for wanted in [self._filters[mesh] for mesh in meshes if mesh in self._filters]:
            error = self._keeper.tables.ensure_rules(wanted.interface, wanted.filter, wanted.former_interface)
            yield m.InterfaceGuarded(wanted.mesh, wanted.interface)
            if wanted.filter is not None:
                instead = instead_of_rules(wanted.interface) if error else Instead.OPEN
                yield m.FilterLoaded(wanted.mesh, wanted.number, wanted.version, error, instead)
        self._new_filters.clear()

    def _log_setting(self, name: str, before: str, value: str, is_repair: bool) -> None:
        setting = f"net.{name.replace('/', '.')}"
        if is_repair:
            self.runtime.log("warning", "repaired an overridden sysctl", setting=setting, found=before, value=value)
        else:
            self.runtime.log("info", "changed a sysctl", setting=setting, found=before, value=value)

    # Telling the others.

    def _report(self, schedule: Schedule) -> Iterator[Message]:
        """Report the offers that were checked, and collect the problems."""
        problems: dict[str, Problem] = {}
        blocks = [self._meshes.blocked_problem()]
        if self._outcome is not None:
            blocks.append(self._outcome.devices_blocked)
            yield from (checked for checked, _ in self._outcome.offers)
            yield from self._outcome.for_devices
            yield self._outcome.closed_to_users
            problems = {problem.code: problem for problem in reversed(self._outcome.problems)}
        yield m.ExitImpaired(self.kind.value, _NO_INTERNET if self._counters.internet.is_lasting else "")
        for blocked in filter(None, blocks):
            if self._meshes.last_exit or not self._meshes.keeps_in or schedule.now >= self._startup_ends:
                problems[blocked.code] = blocked
            else:
                schedule.wake_at(self._startup_ends)
        self._problems = problems

    def _reply(self, schedule: Schedule) -> Iterator[Message]:
        """Answer the commands that have changed the settings. By now the host follows them, unless the reply says
        otherwise."""
        for request, since in list(self._waiting):
            problem, timeout = self._result(request)
            if not timeout or schedule.is_due(since + timeout):
                self._waiting.remove((request, since))
                yield m.Reply(request.ticket, None if problem else request.result, problem)

    def _result(self, request: m.Request) -> tuple[Problem | None, float]:
        """The problem of a command, and for how many seconds after its arrival a better result may still come."""
        outcome, offer = self._outcome, _offer_in(request)
        assert outcome is not None, "every command leads to a check"
        if find(request.command, request.arguments) is EXIT_USE:
            problem = next(outcome.exit_problems(), None)
            return problem, ROUTE_TIMEOUT if problem is None and self._meshes.awaits_exit() else 0.0
        if offer not in self._meshes.settings.routes.offers or not outcome.layout.meshes:
            return None, 0.0
        results = [failed.get(offer) for checked, failed in outcome.offers if offer in checked.checked]
        if results:
            return results[0] if all(results) else None, 0.0
        # A share that the certificate does not allow, or that has no route, is never checked. The command finds that.
        return (_STILL_BUSY, OFFER_TIMEOUT) if offer == DEFAULT else (None, ROUTE_TIMEOUT)


def _offer_in(request: m.Request) -> IPv6Network | None:
    """The network that a command offers to members. An IPv4 network is a mapped prefix."""
    command = find(request.command, request.arguments)
    if command is SHARE:
        network = read_network(str(request.arguments["network"]))
        return mapped(network) if isinstance(network, IPv4Network) else network
    return DEFAULT if command is EXIT_OFFER and request.arguments["offer"] else None
