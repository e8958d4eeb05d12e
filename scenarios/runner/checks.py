"""Evaluates the checks of a script, by comparing the daemons' views and packet paths with the ground truth.

Each check returns a description of its failure, or an empty string if it passes.
"""

from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping, Set
from dataclasses import dataclass, field
from itertools import groupby
from math import comb

from scenarios.runner.ground_truth import GroundTruth
from scenarios.runner.host_chooser import HostChooser
from scenarios.runner.observations import Observations
from scenarios.runner.testbed import PacketPath, Testbed
from scenarios.runner.traffic_checks import Measured, TrafficChecks
from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script.model import Script
from scenarios.script.verb import VisibleChange

MAX_PAIRS = 100
"""The number of host pairs that a packet check samples."""
MAX_NAMED = 3
"""The number of hosts or pairs that a failure message lists."""
NO_MATCHING_HOST = "no host matches at this moment"
NO_OBSERVER = "no host is up that could know it"
"""A host does not count if its link is cut, or if it was paused a moment ago."""
HOST_CHANGES = (VisibleChange.HOSTS_GONE, VisibleChange.HOSTS_BACK, VisibleChange.HOSTS_CUT_OFF)
"""Changes that only the members of the affected hosts' mesh can observe."""
FALSE_ALARM_RATE = 1e-4
"""The accepted probability that a fair random distribution exceeds `max_bin_load`."""
Pair = tuple[str, str]


@dataclass(slots=True)
class Checks:
    """Evaluates checks during one run. It keeps the baselines and samples that some of them compare with."""

    script: Script
    truth: GroundTruth
    testbed: Testbed
    observations: Observations
    chooser: HostChooser
    patience: float = 1.0
    """The factor by which all time limits are multiplied."""
    addresses: dict[str, dict[str, str]] = field(default_factory=dict)
    """The mesh addresses at the start, by host and mesh."""
    _pairs: dict[int, tuple[tuple[tuple[str, ...], ...], list[Pair]]] = field(default_factory=dict)
    """By `id` of a check: its senders and receivers, and the pairs sampled from them."""
    _sent: deque[tuple[float, Mapping[str, tuple[int, int]]]] = field(default_factory=deque)
    """A sliding window of (time, send counters by host) that covers at least `RATE_WINDOW` seconds."""
    _peak_rate: tuple[float, str] = (0.0, "")
    """The highest rate so far in messages a second, and the host that sent at this rate."""
    _traffic: TrafficChecks = field(init=False)

    def __post_init__(self) -> None:
        self._traffic = TrafficChecks(self.truth, self.testbed, self.chooser, self.patience)

    def begin(self) -> None:
        """Record the baseline counters and addresses. Call this when setup is complete."""
        self._sent.append((self.testbed.now, self.testbed.sent()))
        if self.script.uses(e.SameAddress):
            self._remember_addresses()

    def _remember_addresses(self) -> None:
        for host in self.truth.hosts:
            self.addresses[host] = self._own_addresses(host)
        # Hosts that are off have addresses, too. The running members know them.
        for mesh in self.script.meshes:
            views = (self.testbed.members(host, mesh) for host in self.truth.running_members(mesh))
            for host, address in next(views, {}).items():
                self.addresses[host].setdefault(mesh, address)

    def failure(self, check: e.Check, event: int | None = None, since: float = 0.0) -> str:
        """Describe why a check fails. Empty if it passes. A `known-by-all` that names no event refers to the timeline
        index `event`, or by default to the latest event. Loss and latency count from the time `since`."""
        match check:
            case e.Converged():
                return self._converged(check)
            case e.KnownByAll():
                if event is None:
                    event = max(self.chooser.subjects, default=None)
                return self._known_by_all(check, event)
            case e.Reachable():
                return self._reachable(check)
            case e.Unreachable():
                return self._unreachable(check)
            case e.ByPath():
                return self._by_path(check)
            case e.OneLeader():
                return self._one_leader(self.script.mesh(check.mesh))
            case e.NoLiveNodePruned():
                mesh = self.script.mesh(check.mesh)
                return _summary([text for of, text in self.observations.false_deaths if of == mesh])
            case e.NoLoop():
                return _summary([f"{' '.join(path)} at {at:.2f} s" for at, path in self.observations.loops])
            case e.SharesWithin():
                return self._load_is_balanced(check)
            case e.LeadsThrough():
                return self._leads_through(check)
            case e.ServedBy():
                return self._served_by(check)
            case e.SameAddress():
                return self._same_address(check)
            case e.NoInterfaceLeft(hosts):
                found = [(host, self.testbed.interfaces(host)) for host in self.chooser.stable_hosts(hosts)]
                failures = [f"{host} has {count} of them" for host, count in found if count]
                return _summary(failures) if found else NO_MATCHING_HOST
            case e.Bounded():
                return self._bounded(check)
            case e.Told(problem, hosts):
                chosen = self.chooser.stable_hosts(hosts)
                missing = [host for host in chosen if (host, problem) not in self.observations.problems]
                if missing:
                    return f"{_names(missing)} did not report {problem}"
                return "" if chosen else NO_MATCHING_HOST
            case e.Hidden() | e.Dropped() | e.Kept():
                return self._hidden_dropped_or_kept(check)
            case e.RelayedBy() | e.NotRelayedBy():
                return self._relayed_by(check)
            case e.Outage() | e.ShownPathWorks() | e.PacketLoss() | e.Latency() | e.RelayChanges():
                measurement = self._traffic.measure(check, since)
                return "" if measurement.holds else measurement.what

    def describe_pass(self, check: e.Check, how: str, since: float = 0.0) -> str:
        """`how`, followed by the check's number if it measures something."""
        return f"{how}: {self._traffic.measure(check, since).what}" if isinstance(check, Measured) else how

    # Members.

    def _converged(self, check: e.Converged) -> str:
        mesh = self.script.mesh(check.mesh)
        failures = []
        chosen = set(self.chooser.stable_hosts(check.hosts))
        running = self.truth.running_members(mesh)
        hosts = [host for host in running if host in chosen and not self.truth.is_cut_off(host)]
        if not hosts:
            return f"none of these hosts is up and in {mesh}, with a link that is not cut"
        for _, side in groupby(sorted(hosts, key=self._side), self._side):
            failures += self._disagreements(mesh, list(side))
        return _summary(failures)

    def _side(self, host: str) -> int:
        return self.truth.sides.get(host, -1)

    def _disagreements(self, mesh: str, hosts: list[str]) -> list[str]:
        """Describe how the views of mutually reachable hosts differ from each other or from the ground truth."""
        failures: list[str] = []
        digests: set[object] = set()
        silent = self.truth.expected_dead(mesh, hosts[0])
        # Dead ephemeral members may be hidden or dropped.
        removable = silent & self.truth.ephemeral[mesh]
        undecided = (self.truth.uncertain() - silent) | removable  # May be considered dead or alive.
        silent -= removable
        for host in hosts:
            view = self.testbed.daemon_view(host, mesh)
            if view is None:
                failures.append(f"{host} is not in {mesh}")
                continue
            digests.add(view.digest)
            if view.silent - undecided != silent:
                failures.append(f"{host} {_difference('think {} dead', view.silent - undecided, silent)}")
        if len(digests) > 1:
            failures.append(f"they know {len(digests)} different things")
        if not failures:
            members = self.testbed.members(hosts[0], mesh).keys() - removable
            expected = self.truth.members[mesh] - removable
            if members != expected and not self.truth.sides:
                failures.append(f"{hosts[0]} {_difference('have {} as a member', members, expected)}")
        return failures

    def _hidden_dropped_or_kept(self, check: e.Hidden | e.Dropped | e.Kept) -> str:
        mesh = self.script.mesh(check.mesh)
        subjects = self.chooser.stable_hosts(check.hosts)
        observers = self._observers(mesh)
        if not subjects:
            return NO_MATCHING_HOST
        if not observers:
            return NO_OBSERVER

        failures = []
        for host in observers:
            if isinstance(check, e.Hidden):
                gone = (one for one in subjects if not self.truth.can_send(one) or not self.truth.same_side(host, one))
                verb = "lists"
                wrong = [one for one in gone if self.testbed.is_member(host, mesh, one)]
            else:
                should_have_record = isinstance(check, e.Kept)
                verb = "lacks" if should_have_record else "has"
                wrong = [one for one in subjects if self.testbed.has_record(host, mesh, one) is not should_have_record]
            if wrong:
                failures.append(f"{host} {verb} {_names(wrong)}")
        return _summary(failures)

    def _observers(self, mesh: str) -> list[str]:
        """The running members whose view of the mesh should be up to date."""
        return [host for host in self.truth.running_members(mesh) if self.truth.has_valid_view(host, self.testbed.now)]

    def _known_by_all(self, check: e.KnownByAll, event: int | None) -> str:
        mesh = self.script.mesh(check.mesh)
        index = self.script.index_of(check.event) if check.event else event
        if index is None or index not in self.chooser.subjects:
            return f"{check.event or 'the event'} has not happened yet"

        action = self.script.timeline[index].action
        subjects = self.chooser.subjects[index]
        if action.visible_change in HOST_CHANGES and not self.truth.members[mesh] & {*subjects}:
            return f"none of the hosts of this event is in {mesh}"
        undone = self._undone(index, action, subjects)
        if undone:
            return undone

        hosts = self._observers(mesh)
        if not hosts:
            return NO_OBSERVER
        failures = [(host, missed) for host, missed in self._unnoticed(hosts, mesh, action, subjects) if missed]
        informed_share = (len(hosts) - len(failures)) / len(hosts)
        if informed_share >= check.at_least:
            return ""
        texts = [f"{host} has not noticed it for {_names(missed)}" for host, missed in failures[:MAX_NAMED]]
        return _summary(texts, len(failures))

    def _undone(self, index: int, action: a.Action, subjects: tuple[str, ...]) -> str:
        """Describe how a later event has reverted this one, so that members cannot observe it. Empty if none has."""
        if action.visible_change is VisibleChange.HOSTS_GONE:
            back = [host for host in subjects if self.truth.running(host)]
            return f"{_names(back)} came back" if back else ""

        if action.visible_change is VisibleChange.HOSTS_BACK:
            taken_down: set[str] = set()
            for number, hosts in self.chooser.subjects.items():
                if number > index and self.script.timeline[number].action.visible_change is VisibleChange.HOSTS_GONE:
                    taken_down.update(hosts)
            gone = [host for host in subjects if not self.truth.running(host) and host in taken_down]
            return f"{_names(gone)} went again" if gone else ""

        partition_ended = isinstance(action, a.Partition) and not self.truth.sides
        isolation_ended = isinstance(action, a.Isolate) and not self.truth.outbound_blocked.issuperset(subjects)
        return "it is healed" if partition_ended or isolation_ended else ""

    def _unnoticed(
        self, hosts: list[str], mesh: str, action: a.Action, subjects: tuple[str, ...]
    ) -> Iterator[tuple[str, Set[str]]]:
        """Yield each host with the event's hosts (`subjects`) whose new state it has not learned yet."""
        if action.visible_change is VisibleChange.MEMBERSHIP:
            is_join = isinstance(action, a.Join)
            for host in hosts:
                outdated = {one for one in subjects if self.testbed.is_member(host, mesh, one) is not is_join}
                yield host, outdated - {host}
            return

        affected = self.truth.members[mesh] & set(subjects) if subjects else self.truth.members[mesh]
        one_of_each_side = {self._side(host): host for host in hosts}
        dead = {side: affected & self.truth.expected_dead(mesh, host) for side, host in one_of_each_side.items()}
        certain = {side: (affected - self.truth.uncertain()) | dead[side] for side in dead}
        for host in hosts:
            view = self.testbed.daemon_view(host, mesh)
            if view is None:
                yield host, {host}
                continue
            side = self._side(host)
            considered_dead = view.silent & certain[side]
            misjudged = considered_dead ^ dead[side]
            yield host, misjudged - {host}

    def _one_leader(self, mesh: str) -> str:
        leaders_by_side: dict[int, Counter[str]] = {}
        for host in self.truth.running_members(mesh):
            if self.truth.has_valid_view(host, self.testbed.now):
                view = self.testbed.daemon_view(host, mesh)
                leader = view.leader if view is not None and view.leader is not None else "nobody"
                votes = leaders_by_side.setdefault(self._side(host), Counter())
                votes[leader] += 1

        members = self.truth.members[mesh]
        failures = [] if leaders_by_side else [NO_OBSERVER]
        for side, leaders in leaders_by_side.items():
            (leader, _), *others = leaders.most_common()
            if others:
                factions = (f"{count} follow {name}" for name, count in leaders.most_common(MAX_NAMED))
                failures.append(" and ".join(factions))
            elif leader not in members or not self.truth.can_send(leader) or self._side(leader) != side:
                failures.append(f"all follow {leader}")
        return _summary(failures)

    def _own_addresses(self, host: str) -> dict[str, str]:
        found = {mesh: self.testbed.members(host, mesh).get(host) for mesh in self.script.meshes}
        return {mesh: address for mesh, address in found.items() if address is not None}

    def _same_address(self, check: e.SameAddress) -> str:
        """A host that has left a mesh, or has only just restarted, need not have an address there."""
        failures = []
        compared = 0
        for host in filter(self.truth.running, self.chooser.stable_hosts(check.hosts)):
            current = self._own_addresses(host)
            for mesh, before in self.addresses[host].items():
                if host not in self.truth.members[mesh]:
                    continue
                if mesh not in current and not self.truth.is_settled(host, self.testbed.now):
                    continue
                compared += 1
                address = current.get(mesh, "none")
                if address != before:
                    failures.append(f"{host} had {before} in {mesh} and now has {address}")
        return _summary(failures) if compared else "none of these hosts is up, a member, and had an address"

    def _bounded(self, check: e.Bounded) -> str:
        failures = []
        memory = self.testbed.largest_memory()
        deepest = self.testbed.deepest_queue()
        if deepest > check.queue:
            failures.append(f"{deepest} messages waited for one actor")
        if memory is not None and memory > check.memory:
            failures.append(f"a daemon took {memory:.0f} MiB")
        rate, busiest = self._peak_rate
        if check.rate and rate > check.rate:
            failures.append(f"{busiest} sent {rate:.1f} messages a second")
        return _summary(failures)

    def sample(self) -> None:
        """Record the paths, relays and message rates that the script's checks need. Call this regularly."""
        if self.script.uses(e.ShownPathWorks):
            self._traffic.sample_paths()
        if self.script.uses(e.RelayChanges):
            self._traffic.sample_relays()
        limits_rate = any(isinstance(one, e.Bounded) and one.rate for _, one in self.script.actions_and_checks())
        if limits_rate:
            self._sample_peak_rate()

    def _sample_peak_rate(self) -> None:
        now = self.testbed.now
        sent = self.testbed.sent()
        while len(self._sent) > 1 and self._sent[1][0] <= now - e.RATE_WINDOW:
            self._sent.popleft()
        since, before = self._sent[0]
        if now > self._sent[-1][0]:
            self._sent.append((now, sent))
        if now < since + e.RATE_WINDOW:
            return

        sent_in_window = []
        for host, (messages, _) in sent.items():
            messages_before, _ = before.get(host, (0, 0))
            sent_in_window.append((messages - messages_before, host))
        peak, busiest = max(sent_in_window)
        self._peak_rate = max(self._peak_rate, (peak / (now - since), busiest))

    # Packets.

    def pairs(self, senders: tuple[str, ...], receivers: tuple[str, ...]) -> list[Pair]:
        """All pairs of two different hosts, or a seeded random sample if there are more than `MAX_PAIRS`."""
        count = len(senders) * len(receivers)
        if count <= MAX_PAIRS * 4:
            every = [(one, other) for one in senders for other in receivers if one != other]
            return every if len(every) <= MAX_PAIRS else self.chooser.sample(every, MAX_PAIRS)
        drawn = self.chooser.sample(range(count), MAX_PAIRS)
        found = ((senders[at // len(receivers)], receivers[at % len(receivers)]) for at in drawn)
        return [(one, other) for one, other in found if one != other]

    def _stable_pairs(self, check: e.Check, senders: tuple[str, ...], receivers: tuple[str, ...]) -> list[Pair]:
        """Like `pairs`, but a check keeps its sample for as long as it selects the same hosts."""
        selected, known = self._pairs.get(id(check), ((), []))
        if selected != (senders, receivers):
            known = self.pairs(senders, receivers)
            self._pairs[id(check)] = ((senders, receivers), known)
        return known

    def _running_pairs(self, check: e.Reachable | e.ByPath) -> list[Pair]:
        senders = tuple(filter(self.truth.running, self.chooser.stable_hosts(check.hosts)))
        receivers = tuple(filter(self.truth.running, self.chooser.stable_hosts(check.to)))
        return self._stable_pairs(check, senders, receivers)

    def _by_path(self, check: e.ByPath) -> str:
        failures = []
        pairs = self._running_pairs(check)
        for (sender, to), traced in zip(pairs, self.testbed.traceroutes(pairs), strict=True):
            shown = self.testbed.path(sender, to)
            # Only the hosts themselves know whether a path without a relay uses UDP or TCP.
            transport = "tcp" if shown == "tcp" else "direct"
            path = "relay" if len(traced.hosts) > 2 else transport
            if not traced.arrived:
                failures.append(_describe_loss((sender, to), traced))
            elif path != check.path:
                failures.append(f"{sender} to {to} goes by {' '.join(traced.hosts)}")
            elif shown != path:
                failures.append(f"{sender} to {to} is shown as {shown}")
        return _summary(failures) if pairs else "no two of these hosts are running"

    def _relayed_by(self, check: e.RelayedBy | e.NotRelayedBy) -> str:
        running = filter(self.truth.running, self.chooser.stable_hosts(check.hosts))
        clients = [host for host in running if self.truth.groups[host].role == "client"]
        peers = self.chooser.stable_hosts(check.peers)
        failures = []
        for client in clients:
            relay = self.testbed.relay(client)
            if relay is None:
                failures.append(f"{client} has no relay")
            elif (relay in peers) != isinstance(check, e.RelayedBy):
                failures.append(f"{client} has the relay {relay}")
        return _summary(failures) if clients and peers else NO_MATCHING_HOST

    def _reachable(self, check: e.Reachable) -> str:
        pairs = self._running_pairs(check)
        paths = zip(pairs, self.testbed.ping_pairs(pairs), strict=True)
        failures = [_describe_loss(pair, path) for pair, path in paths if not path.arrived]
        return _summary(failures) if pairs else "no two of these hosts are running"

    def _unreachable(self, check: e.Unreachable) -> str:
        pairs = self._stable_pairs(check, self.chooser.stable_hosts(check.hosts), self.chooser.stable_hosts(check.to))
        paths = zip(pairs, self.testbed.ping_pairs(pairs), strict=True)
        failures = [f"{one} reaches {to} by {' '.join(path.hosts)}" for (one, to), path in paths if path.arrived]
        return _summary(failures) if pairs else NO_MATCHING_HOST

    def _load_is_balanced(self, check: e.SharesWithin) -> str:
        over = [host for host in self.chooser.stable_hosts(check.over) if self.truth.running(host)]
        pairs = self._stable_pairs(check, self.chooser.stable_hosts(check.hosts), self.chooser.stable_hosts(check.to))
        passed: Counter[str] = Counter(dict.fromkeys(over, 0))
        senders = set()
        for path in self.testbed.traceroutes(pairs):
            senders.add(path.hosts[0])
            passed.update(host for host in path.hosts[1:-1] if host in passed)
        mean = sum(passed.values()) / max(1, len(over))
        if not mean:
            return "no packet passes any of them"
        busiest, peak = passed.most_common(1)[0]
        # A host sends all traffic that leaves its mesh over one path, so the senders are the independent draws.
        random_factor = max_bin_load(len(senders), len(over)) * len(over) / len(senders)
        limit = max(check.factor, random_factor)
        return f"{busiest} has {peak / mean:.2f} times the average" if peak / mean > limit else ""

    def _leads_through(self, check: e.LeadsThrough) -> str:
        over = set(self.chooser.stable_hosts(check.over))
        chosen = self.chooser.stable_hosts(check.hosts)
        senders = [sender for sender in chosen if self.truth.running(sender) and sender not in over]
        failures = [] if senders else ["none of the senders is up"]
        for sender, path in zip(senders, self.testbed.trace_to_prefix(senders, check.prefix), strict=True):
            if not path.arrived or path.hosts[-1] not in over:
                failures.append(f"packets from {sender} end at {path.hosts[-1]}: {path.end}")
        return _summary(failures)

    def _served_by(self, check: e.ServedBy) -> str:
        providers = self.chooser.stable_hosts(check.providers)
        senders = [host for host in self.chooser.stable_hosts(check.hosts) if self.truth.running(host)]
        failures = [] if senders else ["none of the senders is up"]
        for sender, path in zip(senders, self.testbed.connect_to_service(senders), strict=True):
            if not path.arrived:
                failures.append(f"{sender} gets no answer: {path.end}")
            elif path.hosts[-1] not in providers:
                failures.append(f"{sender} is served by {path.hosts[-1]}")
        return _summary(failures)


def _describe_loss(pair: Pair, path: PacketPath) -> str:
    return f"{pair[0]} to {pair[1]}: {path.end}, by {' '.join(path.hosts)}"


def _difference(template: str, found: frozenset[str] | set[str], expected: frozenset[str] | set[str]) -> str:
    """Describe how `found` differs from `expected`. `template` is a phrase with {} for the names."""
    parts = []
    if surplus := found - expected:
        parts.append(f"should not {template.format(_names(surplus))}")
    if missing := expected - found:
        parts.append(f"should {template.format(_names(missing))}")
    return " and ".join(parts)


def _names(hosts: Iterable[str]) -> str:
    names = sorted(hosts)
    more = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
    return ", ".join(names[:MAX_NAMED]) + more


def _summary(failures: list[str], count: int = 0) -> str:
    """Join the first few failures into one line. `count` is the total, if `failures` is already truncated."""
    count = count or len(failures)
    more = f"; and {count - MAX_NAMED} more" if count > MAX_NAMED else ""
    return "; ".join(failures[:MAX_NAMED]) + more


def max_bin_load(draws: int, choices: int, probability: float = FALSE_ALARM_RATE) -> int:
    """Balls into bins: the load of the fullest of `choices` bins after `draws` uniform draws. A higher load is less
    likely than `probability`."""
    if choices < 2:
        return draws
    outcomes = 0
    for count in range(draws, -1, -1):
        # A union bound over all bins: it never underestimates the outcomes in which some bin is this full.
        outcomes += choices * comb(draws, count) * (choices - 1) ** (draws - count)
        if outcomes / choices**draws >= probability:
            return count
    return draws
