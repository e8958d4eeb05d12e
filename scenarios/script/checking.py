"""Validates a parsed script as a whole: finds unknown names, inconsistent groups, meshes and bridges, actions that can
affect no host, and checks that can never fail or never pass."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial

from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script.model import Begins, Expectation, Group, Script, When
from scenarios.script.names import NameKind, references, selectors
from scenarios.script.selectors import EVERYONE, RESERVED, Rest
from scenarios.script.verb import VisibleChange

GONE_OR_BACK = "an event after which hosts are gone, back or new"
ONE_WORD_SELECTORS = ("everyone", "running", "down", "leader")
MAX_LISTED_LINES = 3
Report = Callable[[str, str], None]
"""Reports an error: what is wrong, and what was expected."""


@dataclass(frozen=True, slots=True)
class ScriptChecker:
    script: Script
    lines: Mapping[str, int]
    """The lines of meshes and bridges, by their keys in the script: `meshes.demo`, …"""
    add_mistake: Callable[[int, str, str, str], None]
    suggest: Callable[[str, Collection[str]], str]
    """Returns the hint for an unknown name: the most similar known name, or a list of all of them."""

    def check(self) -> None:
        for group in self.script.hosts:
            self._check_group(group, partial(self.add_mistake, group.line, f"hosts.{group.name}"))
        self._check_meshes()
        self._check_bridges()
        self._check_timeline()
        for expectation in self.script.expect:
            self._check_expectation(expectation)

    def _check_group(self, group: Group, report: Report) -> None:
        if group.name in RESERVED:
            report("means something else", "another name")
        if self._is_host(group.name):
            report("is a host of another group, too", "another name")
        if group.count == 0:
            report("has no hosts", "a count of at least 1")
        if group.begins is not Begins.OUTSIDE and not self.script.meshes_of(group):
            report("is in no mesh", "one that has it, or `begins: outside`")
        for barrier, is_behind in (("NAT", group.nat), ("firewall", group.firewall)):
            if is_behind and group.role == "peer":
                report(f"is a peer behind a {barrier}", "role: client, because others cannot connect to it")
        if not group.nat and (group.ports != "kept" or group.lan != "own"):
            report("describes its NAT but has none", "nat: yes")
        if group.nat and group.families == "ipv6":
            report("is behind a NAT and has no IPv4", "families: ipv4")

    def _check_meshes(self) -> None:
        peers = [group for group in self.script.hosts if group.role == "peer" and group.begins is Begins.MEMBER]
        for mesh, groups in self.script.meshes.items():
            report = partial(self.add_mistake, self.lines.get(f"meshes.{mesh}", 1), f"meshes.{mesh}")
            for name in groups:
                self._check_name("group", name, report)
            if not any(mesh in self.script.meshes_of(group) for group in peers):
                report("has no peer that is a member from the start", "a group of peers that can create it")

    def _check_bridges(self) -> None:
        for name, meshes in self.script.bridges.items():
            report = partial(self.add_mistake, self.lines[f"bridges.{name}"], f"bridges.{name}")
            self._check_name("group", name, report)
            if any(group.name == name and group.role == "client" for group in self.script.hosts):
                report("is a client", "a group of peers, because clients do not forward")
            if len(set(meshes)) < 2:
                report(f"is in {len(set(meshes))} meshes", "at least two")
            for mesh in meshes:
                self._check_name("mesh", mesh, report)

    def _check_timeline(self) -> None:
        earlier: list[str] = []
        last = 0.0
        for event, (begins, _) in zip(self.script.timeline, self.script.schedule(), strict=True):
            report = partial(self.add_mistake, event.line, a.WORDS[type(event.action)])
            if event.at is not None and event.at < last:
                report(f"is at {event.at:g} s, after one at {last:g} s", "events in order")
            self._check_names(event.action, earlier, report)
            self._check_action(event.action, report)
            if event.after is not None:
                self._check_condition(event.line, event.after, earlier)
            last = begins
            earlier.append(event.name)

    def _check_action(self, action: a.Action, report: Report) -> None:
        if mistake := action.mistake():
            report(*mistake)
        groups = self.script.possible_groups(EVERYONE if action.selection is None else action.selection)
        match action:
            case a.Advertise() | a.Withdraw() if not any(group.advertises for group in groups):
                if not self.script.uses(a.Serve):
                    report("needs hosts that advertise something", "hosts of a group with `advertises`, or `serve`")
            case a.NatRebind() if not any(group.nat for group in groups):
                report("needs hosts behind a NAT", "hosts of a group with `nat: yes`")
            case a.Join() if not any(group.begins is Begins.OUTSIDE for group in groups):
                if not self.script.uses(a.Leave, a.Evict):
                    report("needs hosts outside the mesh", "hosts of a group with `begins: outside`, or some that left")

    def _check_condition(self, line: int, check: e.Check, earlier: list[str]) -> None:
        """Validate the `after` condition of an event."""
        report = partial(self.add_mistake, line, "after")
        self._check_names(check, earlier, report)
        if isinstance(check, e.CUMULATIVE_CHECKS):
            mistake = f"{e.WORDS[type(check)]} cannot begin to hold: it holds until it fails"
            report(mistake, "a check that can start to hold")
        if isinstance(check, e.KnownByAll) and earlier:
            index = self.script.index_of(check.event) if check.event else len(earlier) - 1
            self._check_observable(line, check, index)

    def _check_expectation(self, expectation: Expectation) -> None:
        script = self.script
        check = expectation.check
        is_eventual = expectation.when is When.EVENTUALLY
        report = partial(self.add_mistake, expectation.line, e.WORDS[type(check)])
        events = [event.name for event in script.timeline]
        self._check_names(check, events, report)
        if expectation.after:
            self._check_event_name(expectation.after, events, report)

        needs_event = is_eventual or isinstance(check, e.KnownByAll)
        if needs_event and not events:
            report("has no event to count from", "a timeline with at least one event")
        if is_eventual and isinstance(check, e.CUMULATIVE_CHECKS):
            report("would always hold at once", "this check under `always` or `at-end`")

        last_event_at = max((begins for begins, _ in script.schedule()), default=0.0)
        lasts = last_event_at + script.lasts
        match check:
            case e.KnownByAll(event):
                self._check_observable(expectation.line, check, script.index_of(event or expectation.after))
            case _ if isinstance(check, e.TRAFFIC_CHECKS) and not script.uses(a.Traffic):
                report("has no packets to count", "`traffic` in the timeline")
            case e.PacketLoss(during=during) | e.Latency(during=during) if is_eventual and during >= expectation.within:
                report(f"needs {during:g} s of traffic after the event", "a longer `within`, or a shorter `during`")
            case e.RelayedBy(hosts) | e.NotRelayedBy(hosts) | e.RelayChanges(_, hosts):
                if not any(group.role == "client" for group in script.possible_groups(hosts)):
                    report("needs clients", "hosts of a group with `role: client`")
            case e.ServedBy() if not script.uses(a.Serve):
                report("has no service to connect to", "`serve` in the timeline")
            case e.Bounded(rate=rate) if rate and lasts < e.RATE_WINDOW:
                mistake = f"counts messages over {e.RATE_WINDOW:g} s, but the run may last only {lasts:g} s"
                report(mistake, "a longer `lasts`")
            case e.SharesWithin(factor=factor) if factor < 1:
                report(f"has the factor {factor:g}", "at least 1, because the busiest never has less than the average")

    def _check_observable(self, line: int, check: e.KnownByAll, index: int) -> None:
        """Report a `known-by-all` whose event changes nothing that the members of its mesh could observe."""
        if index < 0:
            return
        report = partial(self.add_mistake, line, "known-by-all")
        event = self.script.timeline[index]
        match event.action:
            case a.Isolate(receiving=True):
                report("hosts that receive nothing may be thought dead or alive", GONE_OR_BACK)
            case a.Join(mesh=mesh) | a.Leave(mesh=mesh) | a.Evict(mesh=mesh):
                checked = self.script.mesh(check.mesh)
                changed = self.script.mesh(mesh)
                if checked != changed:
                    report(f"is about {checked}, and {event.name} about {changed}", f"`mesh: {changed}`")
            case action if action.visible_change is VisibleChange.NONE:
                report(f"after {a.WORDS[type(action)]} no host is gone, back or new", GONE_OR_BACK)

    def _check_names(self, item: a.Action | e.Check, events: Collection[str], report: Report) -> None:
        if Rest() in selectors(item) and not isinstance(item, a.Partition):
            report("uses `rest`", "`rest` only as a side of a partition")
        for name in references(item, "event"):
            self._check_event_name(name, events, report)
        for kind in ("group or host", "group", "client", "mesh"):
            for name in references(item, kind):
                self._check_name(kind, name, report)

    def _check_name(self, kind: NameKind, name: str, report: Report) -> None:
        groups = [group.name for group in self.script.hosts]
        known: Collection[str]
        match kind:
            case "group or host":
                exists = name in groups or self._is_host(name)
                known = [*groups, *(f"{group}-1" for group in groups), *ONE_WORD_SELECTORS]
            case "client":
                exists = self._is_host(name, "client")
                known = [f"{group.name}-1" for group in self.script.hosts if group.role == "client"]
            case _:
                known = groups if kind == "group" else self.script.meshes
                exists = name in known
        if not exists:
            report(f"there is no {kind} {name}", self.suggest(name, known))

    def _check_event_name(self, name: str, events: Collection[str], report: Report) -> None:
        """Check that `name` is one of `events`, and that only one event has this name."""
        named = [event for event in events if event]
        lines = [str(event.line) for event in self.script.timeline if event.name == name]
        # An event with a misspelt verb and without `as` has an empty name. `name` may refer to that event.
        may_be_misspelt_event = name in a.VERBS and "" in events
        if name not in named and not may_be_misspelt_event:
            report(f"there is no event {name}", self.suggest(name, named) if named else "one that comes before it")
        elif name in named and len(lines) > 1:
            mistake = f"{name} may be any of the events in lines {', '.join(lines[:MAX_LISTED_LINES])}"
            report(mistake, "a name for the right one, by `as`")

    def _is_host(self, name: str, role: str = "") -> bool:
        """Whether a host with this role can have this name. The size of some groups depends on the size of the run."""
        group, _, number = name.rpartition("-")
        found = next((one for one in self.script.hosts if one.name == group), None)
        if found is None or role not in ("", found.role):
            return False
        if not number.isdecimal() or number.startswith("0"):
            return False
        return not isinstance(found.count, int) or int(number) <= found.count
