"""Plays a script on a stage: carries out the timeline, and comes to a verdict for each expectation.

This is the same for every world. Time passes in steps of `STEP`. When the next event is due, `HostChooser` finds its
hosts, and the event becomes acts in a queue: one for each turn of a host, and one with `undo` for the end of a fault.
The stage carries out each act, and `GroundTruth` records it. `Checks.failure` says whether a check passes now.
"""

from __future__ import annotations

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
from scenarios.script import actions as a
from scenarios.script.expectations import CUMULATIVE_CHECKS
from scenarios.script.model import Event, Expectation, Script, When
from scenarios.script.verb import LastingFault
from smeg.errors import LocalError
from smeg.replacing import replace

STEP = 0.1
"""Seconds between two polls of the checks under `after` and `eventually`."""
CHECK_INTERVAL = 1.0
"""Seconds between two polls of the checks under `always`."""
CONDITION_TIMEOUT = 300.0
"""Seconds that an event waits at most for its `after`."""
FINAL_GRACE = 3.0
"""Seconds that a check still has at the end, because messages may be in flight."""
PROGRESS_INTERVAL = 10.0
"""Seconds between two lines of progress when nothing happens."""
Progress = Callable[[float, str], None]
"""Gets the time and a line of text."""


class ScenarioRunner:
    def __init__(
        self,
        script: Script,
        stage: Testbed,
        nodes: int,
        seed: int,
        progress: Progress = lambda now, words: None,
        patience: float = 1.0,
        enough: Callable[[Verdict], bool] = lambda verdict: False,
    ) -> None:
        """`patience` stretches all time limits, but not the events. `enough`: whether a verdict ends the run. Then
        expectations without a verdict get none."""
        self._script = script
        self._ends_run = enough
        self._aborted = False
        self._stage = stage
        self._report = progress
        self._patience = patience
        self._truth = GroundTruth(script, nodes, patience)
        self._observations = Observations(self._truth, stage)
        chooser = HostChooser(script, self._truth, stage, seed)
        self._checks = Checks(script, self._truth, stage, self._observations, chooser, patience)
        self._series = TimeSeries(self._truth, stage)
        self._upcoming = deque(enumerate(script.timeline))
        """The events that have not happened yet, each with its index in the timeline."""
        self._queue: list[tuple[float, int, ResolvedAction, int]] = []
        self._order = count()
        self._newest_fault: dict[tuple[type[a.Action], str], int] = {}
        """The last event of each kind of fault that ends by itself, by kind and host. The host is empty if the fault is
        one of the whole network."""
        self._ends_at: dict[int, float] = {}
        """By event: when its last part was done, or will be."""
        self._played: list[ExecutedEvent] = []
        self._verdicts: dict[int, Verdict] = {}
        """By index in the list of expectations."""
        self._impossible: list[Verdict] = []
        """Verdicts about events that could not be carried out."""
        self._last_event_ends_at = 0.0
        self._last_act_at = 0.0
        self._waits_since: float | None = None
        """Since when the next event has been waiting for its `after`."""
        self._condition_met_at: float | None = None
        """When that check passed."""
        self._sent_at_start: dict[str, tuple[int, int]] = {}
        """By host: messages and bytes."""

    def play(self) -> RunResult:
        """Play the whole script. Raises `LocalError` if the world itself fails."""
        stage = self._stage
        self._report(0.0, f"{len(self._truth.hosts)} hosts start")
        stage.set_up(self._observations)
        self._checks.begin()
        self._series.begin()
        self._sent_at_start = stage.sent()
        self._report(0.0, "all is at rest")
        self._check_always()
        check_at, progress_at = CHECK_INTERVAL, PROGRESS_INTERVAL
        while not self._is_over():
            stage.run(STEP)
            self._truth.expire_certificates(stage.now)
            self._run_due_acts()
            while self._upcoming and self._is_due(self._upcoming[0][1]):
                self._begin_event(*self._upcoming.popleft())
            if self._waits_since is not None and stage.now > self._waits_since + CONDITION_TIMEOUT * self._patience:
                self._give_up()
            self._check_eventually()
            if stage.now >= check_at - STEP / 2:
                check_at += CHECK_INTERVAL
                self._check_always()
                self._series.sample()
            if stage.now >= progress_at:
                progress_at = stage.now + PROGRESS_INTERVAL
                self._report(stage.now, "")
        if not self._aborted:
            self._check_at_end()
        return self._finish()

    @property
    def began(self) -> bool:
        """Whether the meshes were formed and idle, so that the timeline could begin."""
        return bool(self._sent_at_start)

    def aborted(self, why: str) -> RunResult:
        """The result of the run until the world failed. This failure is part of it."""
        line = self._played[-1].line if self._played else 1
        self._impossible.append(Verdict(line, "run: goes on to its end", False, round(self._stage.now, 6), why))
        return self._finish()

    # The timeline.

    def _is_over(self) -> bool:
        if self._aborted:
            return True
        if self._upcoming or self._queue or any(self._pending()):
            return False
        return self._stage.now >= self._last_act_at + self._script.lasts

    def _is_due(self, event: Event) -> bool:
        now = self._stage.now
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
        now, action = self._stage.now, event.action
        hosts = self._checks.chooser.hosts(action.selection) if action.selection is not None else ()
        self._report(now, f"{event.name}: {_describe(event, hosts)}")
        self._checks.chooser.subjects[index] = hosts
        self._played.append(ExecutedEvent(round(now, 6), index, event.line, event.name, hosts))
        self._ends_at[index] = self._last_event_ends_at = now
        turns = [(host,) for host in hosts] if action.stagger and hosts else [hosts]
        acts = [(now + number * action.stagger, self._act(action, turn)) for number, turn in enumerate(turns)]
        why = self._obstacle(index, event, hosts, acts[0][1])
        if why:
            self._fail_event(event, why)
            return
        for at, act in acts:
            self._plan(at, act, index)
        self._run_due_acts()

    def _obstacle(self, index: int, event: Event, hosts: tuple[str, ...], act: ResolvedAction) -> str:
        """Why an event cannot be carried out. Empty if it can."""
        now, action = self._stage.now, event.action
        by_founder = isinstance(action, a.Rules) and action.hosts == a.FOUNDER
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
            case a.NatRebind() if without := [host for host in hosts if not self._truth.groups[host].nat]:
                return f"{', '.join(without)}: not behind a NAT"
            case a.Traffic() if not act.pairs:
                return "there is no host now that could receive packets"
            case a.Partition() if sum(bool(side) for side in act.sides) < 2:
                return "all hosts are on one side now"
            case a.Leave(mesh=mesh) | a.Evict(mesh=mesh) if not self._truth.have_been_in(mesh, hosts):
                return "none of these hosts is a member"
            case a.Join(mesh=mesh) if self._truth.are_in(mesh, hosts):
                return "all of these hosts are members already"
        return ""

    def _act(self, action: a.Action, hosts: tuple[str, ...]) -> ResolvedAction:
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
            case a.Restart():
                return ResolvedAction(a.Stop(action.hosts), hosts)
        return ResolvedAction(action, hosts)

    def _plan(self, at: float, act: ResolvedAction, event: int) -> None:
        action = self._script.timeline[event].action
        parts = [(at, act)]
        match action:
            case a.Restart(hosts, _, away):
                parts.append((at + away, ResolvedAction(a.Start(hosts), act.hosts)))
            case a.Flap():
                parts += [(at + after, replace(act, undo=is_up)) for after, is_up in _link_changes(action)]
        # An event is over with its last part. The end of a fault does not count as one, because the fault takes effect
        # at once.
        self._ends_at[event] = max(self._ends_at[event], parts[-1][0])
        self._last_event_ends_at = max(self._last_event_ends_at, self._ends_at[event])
        if action.duration and not isinstance(action, a.Flap):
            parts.append((at + action.duration, replace(act, undo=True)))
        for when, part in parts:
            heapq.heappush(self._queue, (when, next(self._order), part, event))

    def _run_due_acts(self) -> None:
        while self._queue and self._queue[0][0] <= self._stage.now + STEP / 2:
            _, _, act, event = heapq.heappop(self._queue)
            self._do(act, event)

    def _do(self, act: ResolvedAction, event: int) -> None:
        self._last_act_at = self._stage.now
        if isinstance(act.action, LastingFault):
            kind, whole = type(act.action), ("",)
            if act.undo:
                # A fault that began later goes on.
                mine = [host for host in act.hosts or whole if self._newest_fault[kind, host] == event]
                if not mine:
                    return
                act = replace(act, hosts=tuple(mine) if act.hosts else ())
            else:
                self._newest_fault.update(dict.fromkeys([(kind, host) for host in act.hosts or whole], event))
        try:
            if not isinstance(act.action, a.Traffic):
                self._stage.do(act)
            elif act.undo:
                self._stage.traffic.end(event)
            else:
                self._stage.traffic.begin(event, act.pairs, act.action.each)
        except LocalError as error:
            self._fail_event(self._script.timeline[event], error.problem.message)
            return
        self._truth.apply(act, self._stage.now)
        self._series.done(act, event, self._stage.now)

    def _fail_event(self, event: Event, why: str) -> None:
        now = self._stage.now
        self._report(now, f"{event.name} is impossible: {why}")
        self._impossible.append(Verdict(event.line, event.name, False, round(now, 6), f"this was impossible: {why}"))

    def _give_up(self) -> None:
        """End the timeline, because the check that the next event waits for does not pass."""
        _, first = self._upcoming[0]
        wrong = self._checks.failure(first.after) if first.after is not None else "its time did not come"
        within = f"within {CONDITION_TIMEOUT * self._patience:g} s"
        self._fail_event(first, f"the check under `after` did not pass {within}: {wrong}")
        self._upcoming.clear()
        self._waits_since = None

    # Expectations.

    def _pending(self) -> Iterator[tuple[int, Expectation, int]]:
        """The expectations under `eventually` that have no verdict yet, with the events from which their time
        counts."""
        for index, one in enumerate(self._script.expect):
            if one.when is When.EVENTUALLY and index not in self._verdicts:
                yield index, one, self._script.index_of(one.after)

    def _check_eventually(self) -> None:
        now = self._stage.now
        for index, one, event in list(self._pending()):
            if event not in self._ends_at:
                if not self._upcoming:
                    self._record_verdict(index, one, False, "the event from which its time counts did not happen")
                continue
            since = self._ends_at[event]
            if now < since:
                continue
            wrong = self._checks.failure(one.check, event)
            if not wrong:
                self._record_verdict(index, one, True, f"after {max(0.0, now - since):.1f} s", since)
            elif now >= since + one.within * self._patience - STEP / 2:
                self._record_verdict(index, one, False, f"after {now - since:.1f} s: {wrong}", since)

    def _check_always(self) -> None:
        self._checks.sample()
        for index, one in enumerate(self._script.expect):
            if one.when is When.ALWAYS and index not in self._verdicts:
                wrong = self._checks.failure(one.check)
                if wrong:
                    self._record_verdict(index, one, False, wrong)

    def _check_at_end(self) -> None:
        left = {index: one for index, one in enumerate(self._script.expect) if index not in self._verdicts}
        end = self._stage.now + FINAL_GRACE * self._patience - STEP / 2
        while left:
            wrong = {index: self._checks.failure(one.check) for index, one in left.items()}
            late = self._stage.now >= end
            for index in list(left):
                if late or not wrong[index] or isinstance(left[index].check, CUMULATIVE_CHECKS):
                    self._record_verdict(index, left.pop(index), not wrong[index], wrong[index] or "it held")
            if left:
                self._stage.run(STEP)
                self._truth.expire_certificates(self._stage.now)

    def _record_verdict(self, index: int, one: Expectation, held: bool, what: str, since: float = 0.0) -> None:
        now = self._stage.now
        verdict = Verdict(one.line, one.about, held, round(now, 6), what, round(since, 6))
        self._verdicts[index] = verdict
        self._aborted = self._aborted or self._ends_run(verdict)
        if not held:
            self._report(now, f"{one.text} does not hold: {what}")
        elif one.when is When.EVENTUALLY:
            self._report(now, f"{one.text}: {what}")

    def _finish(self) -> RunResult:
        verdicts = [self._verdicts[index] for index in sorted(self._verdicts)]
        sent = {
            host: (messages - self._sent_at_start[host][0], volume - self._sent_at_start[host][1])
            for host, (messages, volume) in self._stage.sent().items()
        }
        self._series.end()
        return RunResult(
            round(self._stage.now, 6),
            (*verdicts, *self._impossible),
            tuple(self._played),
            self._truth.hosts,
            sent,
            self._observations,
            self._stage.marks(),
            self._series,
        )


def _link_changes(flap: a.Flap) -> Iterator[tuple[float, bool]]:
    """The seconds after which the link changes, and whether it is up then. It is down at first, and up at the end."""
    after, is_up = float(flap.down), True
    while after < flap.lasts:
        yield after, is_up
        after, is_up = after + (flap.up if is_up else flap.down), not is_up
    yield flap.lasts, True


def _describe(event: Event, hosts: tuple[str, ...]) -> str:
    verb = a.WORDS[type(event.action)]
    subjects = ", ".join(hosts[:4]) + (f" and {len(hosts) - 4} more" if len(hosts) > 4 else "")
    return f"{verb} {subjects}" if subjects and not isinstance(event.action, a.Heal) else verb
