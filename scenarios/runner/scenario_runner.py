"""Executes the timeline of a script on a testbed, and records a pass or fail verdict for each expectation.

Time advances in steps of `STEP`. When an event is due, `HostChooser` resolves its hosts, and the event is expanded into
queued actions: one per host if it is staggered, and one with `undo` for the end of a temporary fault. The testbed
applies each action, and `GroundTruth` records it. `Checks.failure` evaluates the expectations.
"""

import heapq
from collections import deque
from collections.abc import Callable, Iterator
from itertools import count, product

from scenarios.runner.checks import NO_MATCHING_HOST, Checks
from scenarios.runner.ground_truth import GroundTruth
from scenarios.runner.host_chooser import HostChooser
from scenarios.runner.observations import Observations
from scenarios.runner.results import ExecutedEvent, RunResult, Verdict
from scenarios.runner.testbed import ResolvedAction, Testbed
from scenarios.runner.time_series import TimeSeries
from scenarios.runner.traffic_checks import TOO_LITTLE_TRAFFIC
from scenarios.script import actions as a
from scenarios.script.expectations import CUMULATIVE_CHECKS
from scenarios.script.mesh_actions import FOUNDER
from scenarios.script.model import Event, Expectation, Script, When
from scenarios.script.selectors import EVERYONE
from scenarios.script.verb import LastingFault
from smeg.errors import LocalError
from smeg.util.replacing import replace

STEP = 0.1
"""Seconds between two polls of the checks under `after` and `eventually`."""
CHECK_INTERVAL = 1.0
"""Seconds between two polls of the checks under `always`."""
CONDITION_TIMEOUT = 300.0
"""Seconds that an event waits for its `after` condition."""
FINAL_GRACE = 3.0
"""Extra seconds for the checks at the end of the run, because messages may be in flight."""
PROGRESS_INTERVAL = 10.0
"""Seconds between two progress reports while no event happens."""
Progress = Callable[[float, str], None]
"""Receives the time and a line of text."""


class ScenarioRunner:
    """One run of a script: the position in its timeline, the queued actions, and the verdicts so far."""

    def __init__(
        self,
        script: Script,
        testbed: Testbed,
        nodes: int,
        seed: int,
        progress: Progress = lambda now, text: None,
        patience: float = 1.0,
        stop_when: Callable[[Verdict], bool] = lambda verdict: False,
    ) -> None:
        """`patience` multiplies all timeouts, but not the times of events. The run stops at the first verdict for which
        `stop_when` is true, and the remaining expectations get no verdict."""
        self._script = script
        self._stop_when = stop_when
        self._aborted = False
        self._testbed = testbed
        self._report = progress
        self._patience = patience
        self._truth = GroundTruth(script, nodes, patience)
        self._observations = Observations(self._truth, testbed)
        chooser = HostChooser(script, self._truth, testbed, seed)
        self._checks = Checks(script, self._truth, testbed, self._observations, chooser, patience)
        self._series = TimeSeries(self._truth, testbed)
        self._upcoming = deque(enumerate(script.timeline))
        """The events that have not happened yet, each with its index in the timeline."""
        self._queue: list[tuple[float, int, ResolvedAction, int]] = []
        """A heap of (due time, tie breaker, action, event index)."""
        self._order = count()
        self._newest_fault: dict[tuple[type[a.Action], str], int] = {}
        """By fault type and host: the index of the latest such event. Network-wide faults have the host ""."""
        self._ends_at: dict[int, float] = {}
        """By event index: the time of its last action, not counting the undoing of a fault."""
        self._executed: list[ExecutedEvent] = []
        self._verdicts: dict[int, Verdict] = {}
        """By index in the list of expectations."""
        self._event_failures: list[Verdict] = []
        """Failing verdicts for events that could not be executed."""
        self._last_event_ends_at = 0.0
        self._last_act_at = 0.0
        self._waits_since: float | None = None
        """Since when the next event has been waiting for its `after` condition."""
        self._condition_met_at: float | None = None
        self._sent_at_start: dict[str, tuple[int, int]] = {}

    def run(self) -> RunResult:
        """Run the whole script. Raises `LocalError` if the testbed or a daemon fails."""
        testbed = self._testbed
        self._report(0.0, f"{len(self._truth.hosts)} hosts start")
        testbed.set_up(self._observations)
        self._checks.begin()
        self._series.begin()
        self._sent_at_start = testbed.sent()
        self._report(0.0, "all is at rest")
        self._check_always()

        check_at = CHECK_INTERVAL
        progress_at = PROGRESS_INTERVAL
        while not self._is_over():
            testbed.run(STEP)
            self._truth.expire_certificates(testbed.now)
            self._run_due_acts()
            while self._upcoming and self._poll_due(self._upcoming[0][1]):
                self._begin_event(*self._upcoming.popleft())
            if self._waits_since is not None and testbed.now > self._waits_since + CONDITION_TIMEOUT * self._patience:
                self._abandon_timeline()

            self._check_eventually()
            if testbed.now >= check_at - STEP / 2:
                check_at += CHECK_INTERVAL
                self._check_always()
                self._series.sample()
            if testbed.now >= progress_at:
                progress_at = testbed.now + PROGRESS_INTERVAL
                self._report(testbed.now, "")

        if not self._aborted:
            self._check_at_end()
        return self._finish()

    @property
    def is_set_up(self) -> bool:
        """Whether the meshes were formed and idle, so that the timeline has started."""
        return bool(self._sent_at_start)

    def abort(self, why: str) -> RunResult:
        """Record that `run` failed for this reason, and return the partial result."""
        line = self._executed[-1].line if self._executed else 1
        self._event_failures.append(Verdict(line, "run: goes on to its end", False, round(self._testbed.now, 6), why))
        return self._finish()

    # The timeline.

    def _is_over(self) -> bool:
        if self._aborted:
            return True
        if self._upcoming or self._queue or any(self._pending()):
            return False
        return self._testbed.now >= self._last_act_at + self._script.lasts

    def _poll_due(self, event: Event) -> bool:
        """Whether the next event is due. Evaluates its `after` condition, and records when that is first met."""
        now = self._testbed.now
        if event.at is not None:
            return now >= event.at - STEP / 2
        if now < self._last_event_ends_at:
            return False
        if event.after is not None and self._condition_met_at is None:
            if self._waits_since is None:
                self._waits_since = now
            if self._checks.failure(event.after):
                return False
            self._condition_met_at = now
        since = self._last_event_ends_at if self._condition_met_at is None else self._condition_met_at
        return now >= since + event.wait - STEP / 2

    def _begin_event(self, index: int, event: Event) -> None:
        self._waits_since = self._condition_met_at = None
        now = self._testbed.now
        action = event.action
        hosts = self._checks.chooser.hosts(action.selection) if action.selection is not None else ()
        self._report(now, f"{event.name}: {_describe(event, hosts)}")
        self._checks.chooser.subjects[index] = hosts
        self._executed.append(ExecutedEvent(round(now, 6), index, event.line, event.name, hosts))
        self._ends_at[index] = self._last_event_ends_at = now

        batches = [(host,) for host in hosts] if action.stagger and hosts else [hosts]
        acts = [(now + number * action.stagger, self._resolve(action, batch)) for number, batch in enumerate(batches)]
        _, first_act = acts[0]
        why = self._why_impossible(index, event, hosts, first_act)
        if why:
            self._fail_event(event, why)
            return
        for at, act in acts:
            self._enqueue(at, act, index)
        self._run_due_acts()

    def _why_impossible(self, index: int, event: Event, hosts: tuple[str, ...], act: ResolvedAction) -> str:
        """The reason why an event cannot be executed. Empty if it can."""
        now = self._testbed.now
        action = event.action
        by_founder = isinstance(action, a.Rules) and action.hosts == FOUNDER
        if not hosts and action.selection is not None and not by_founder:
            return NO_MATCHING_HOST
        late = event.at is not None and now > event.at + CHECK_INTERVAL * self._patience
        if late and self._script.timeline[index - 1].at is None:
            return f"its time was {event.at:g} s, and the previous event lasted until {now:.1f} s"
        match action:
            case a.CopyState() if not act.original:
                return "no host has a state to copy at this moment"
            case a.CopyState() if act.original in hosts:
                return f"{act.original} would be a copy of itself"
            case a.NatRebind():
                without_nat = [host for host in hosts if not self._truth.groups[host].nat]
                if without_nat:
                    return f"{', '.join(without_nat)}: not behind a NAT"
            case a.Traffic() if not act.pairs:
                return "there is no host now that could receive packets"
            case a.Rules(only=only) if only != EVERYONE and not act.allowed:
                return NO_MATCHING_HOST
            case a.Recover() if len(hosts) > 1:
                return f"only one host can recover, not {len(hosts)}"
            case a.Partition() if sum(bool(side) for side in act.sides) < 2:
                return "all hosts are on one side now"
            case a.Leave(mesh=mesh) | a.Evict(mesh=mesh) if not self._truth.any_was_member(mesh, hosts):
                return "none of these hosts is a member"
            case a.Join(mesh=mesh) if self._truth.are_members(mesh, hosts):
                return "all of these hosts are members already"
        return ""

    def _resolve(self, action: a.Action, hosts: tuple[str, ...]) -> ResolvedAction:
        chooser = self._checks.chooser
        match action:
            case a.Partition(sides):
                return ResolvedAction(action, (), chooser.sides(sides))
            case a.Traffic(_, to):
                return ResolvedAction(action, hosts, pairs=tuple(self._checks.pairs(hosts, chooser.hosts(to))))
            case a.Block(_, to):
                pairs = tuple((one, other) for one, other in product(hosts, chooser.hosts(to)) if one != other)
                return ResolvedAction(action, hosts, pairs=pairs)
            case a.CopyState(_, of):
                return ResolvedAction(action, hosts, original=next(iter(chooser.hosts(of)), ""))
            case a.Rules(only=only) if only != EVERYONE:
                return ResolvedAction(action, hosts, allowed=chooser.hosts(only))
            case a.Recover(_, since):
                first_undone = self._executed[self._script.index_of(since)]
                return ResolvedAction(action, hosts, since=first_undone.at - STEP / 2)
            case a.Restart():
                return ResolvedAction(a.Stop(action.hosts), hosts)
        return ResolvedAction(action, hosts)

    def _enqueue(self, at: float, act: ResolvedAction, event: int) -> None:
        action = self._script.timeline[event].action
        parts = [(at, act)]
        match action:
            case a.Restart(hosts, _, away):
                parts.append((at + away, ResolvedAction(a.Start(hosts), act.hosts)))
            case a.Flap():
                parts += [(at + after, replace(act, undo=is_up)) for after, is_up in _link_changes(action)]
        # The next event waits for this one's last action. It does not wait until a temporary fault is undone.
        self._ends_at[event] = max(self._ends_at[event], parts[-1][0])
        self._last_event_ends_at = max(self._last_event_ends_at, self._ends_at[event])
        if action.duration and not isinstance(action, a.Flap):
            parts.append((at + action.duration, replace(act, undo=True)))
        for when, part in parts:
            heapq.heappush(self._queue, (when, next(self._order), part, event))

    def _run_due_acts(self) -> None:
        while self._queue and self._queue[0][0] <= self._testbed.now + STEP / 2:
            _, _, act, event = heapq.heappop(self._queue)
            self._apply(act, event)

    def _apply(self, act: ResolvedAction, event: int) -> None:
        self._last_act_at = self._testbed.now
        if isinstance(act.action, LastingFault):
            kind = type(act.action)
            targets = act.hosts or ("",)  # A network-wide fault has no hosts.
            if act.undo:
                # Do not undo a newer fault of the same type.
                owned = [host for host in targets if self._newest_fault[kind, host] == event]
                if not owned:
                    return
                act = replace(act, hosts=tuple(owned) if act.hosts else ())
            else:
                for host in targets:
                    self._newest_fault[kind, host] = event

        try:
            if not isinstance(act.action, a.Traffic):
                self._testbed.do(act)
            elif act.undo:
                self._testbed.traffic.end(event)
            else:
                self._testbed.traffic.begin(event, act.pairs, act.action.each)
        except LocalError as error:
            self._fail_event(self._script.timeline[event], error.problem.message)
            return
        self._truth.apply(act, self._testbed.now)
        self._series.done(act, event, self._testbed.now)

    def _fail_event(self, event: Event, why: str) -> None:
        now = self._testbed.now
        self._report(now, f"{event.name} is impossible: {why}")
        self._event_failures.append(
            Verdict(event.line, event.name, False, round(now, 6), f"this was impossible: {why}")
        )

    def _abandon_timeline(self) -> None:
        """Abandon the timeline, because the next event's `after` condition has timed out."""
        _, first = self._upcoming[0]
        failure = self._checks.failure(first.after) if first.after is not None else "its time did not come"
        within = f"within {CONDITION_TIMEOUT * self._patience:g} s"
        self._fail_event(first, f"the check under `after` did not pass {within}: {failure}")
        self._upcoming.clear()
        self._waits_since = None

    # Expectations.

    def _pending(self) -> Iterator[tuple[int, Expectation, int]]:
        """The undecided `eventually` expectations, each with its index and the event that starts its timeout."""
        for index, expectation in enumerate(self._script.expect):
            if expectation.when is When.EVENTUALLY and index not in self._verdicts:
                yield index, expectation, self._script.index_of(expectation.after)

    def _check_eventually(self) -> None:
        now = self._testbed.now
        for index, expectation, event in list(self._pending()):
            if event not in self._ends_at:
                if not self._upcoming:
                    self._record_verdict(
                        index, expectation, False, "the event from which its time counts did not happen"
                    )
                continue
            since = self._ends_at[event]
            if now < since:
                continue
            failure = self._checks.failure(expectation.check, event, since)
            if not failure:
                what = self._checks.describe_pass(expectation.check, f"after {max(0.0, now - since):.1f} s", since)
                self._record_verdict(index, expectation, True, what, since)
            elif now >= since + expectation.within * self._patience - STEP / 2:
                self._record_verdict(index, expectation, False, f"after {now - since:.1f} s: {failure}", since)

    def _check_always(self) -> None:
        self._checks.sample()
        for index, expectation in enumerate(self._script.expect):
            if expectation.when is When.ALWAYS and index not in self._verdicts:
                failure = self._checks.failure(expectation.check)
                # If the traffic never suffices, the check fails at the end.
                if failure and failure != TOO_LITTLE_TRAFFIC:
                    self._record_verdict(index, expectation, False, failure)

    def _check_at_end(self) -> None:
        undecided = {
            index: expectation for index, expectation in enumerate(self._script.expect) if index not in self._verdicts
        }
        end = self._testbed.now + FINAL_GRACE * self._patience - STEP / 2
        while undecided:
            failures = {index: self._checks.failure(expectation.check) for index, expectation in undecided.items()}
            is_grace_over = self._testbed.now >= end
            for index, failure in failures.items():
                check = undecided[index].check
                may_still_pass = not is_grace_over and not isinstance(check, CUMULATIVE_CHECKS)
                if failure and may_still_pass:
                    continue
                what = failure or self._checks.describe_pass(check, "it held")
                self._record_verdict(index, undecided.pop(index), not failure, what)

            if undecided:
                self._testbed.run(STEP)
                self._truth.expire_certificates(self._testbed.now)

    def _record_verdict(self, index: int, expectation: Expectation, held: bool, what: str, since: float = 0.0) -> None:
        now = self._testbed.now
        verdict = Verdict(expectation.line, expectation.about, held, round(now, 6), what, round(since, 6))
        self._verdicts[index] = verdict
        self._aborted = self._aborted or self._stop_when(verdict)
        if not held:
            self._report(now, f"{expectation.text} does not hold: {what}")
        elif expectation.when is When.EVENTUALLY:
            self._report(now, f"{expectation.text}: {what}")

    def _finish(self) -> RunResult:
        verdicts = [self._verdicts[index] for index in sorted(self._verdicts)]
        sent = {}
        for host, (messages, volume) in self._testbed.sent().items():
            messages_at_start, volume_at_start = self._sent_at_start[host]
            sent[host] = (messages - messages_at_start, volume - volume_at_start)
        self._series.end()
        return RunResult(
            round(self._testbed.now, 6),
            (*verdicts, *self._event_failures),
            tuple(self._executed),
            self._truth.hosts,
            sent,
            self._observations,
            self._testbed.marks(),
            self._series,
        )


def _link_changes(flap: a.Flap) -> Iterator[tuple[float, bool]]:
    """Yield the offset in seconds of each link change, and whether the link comes up. It starts down, and ends up."""
    after = float(flap.down)
    is_up = True
    while after < flap.lasts:
        yield after, is_up
        after = after + (flap.up if is_up else flap.down)
        is_up = not is_up
    yield flap.lasts, True


def _describe(event: Event, hosts: tuple[str, ...]) -> str:
    verb = a.WORDS[type(event.action)]
    if not hosts or isinstance(event.action, a.Heal):
        return verb
    more = f" and {len(hosts) - 4} more" if len(hosts) > 4 else ""
    return f"{verb} {', '.join(hosts[:4])}{more}"
