"""Finds the smallest run that fails in the same way as a given one. It removes events by delta debugging (Zeller and
Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002), then removes groups, meshes and hosts.

The function that plays a script is given by the caller. The search ends after a limited number of runs.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from pathlib import Path

from scenarios.runner.run_record import Run
from scenarios.script.files import again
from scenarios.script.model import MIN_NODES, Script
from scenarios.script.reading import parse
from scenarios.script.writing import write
from scenarios.searching import reductions as r
from scenarios.searching.attempt import IMPOSSIBLE_EVENT, Outcome
from smeg.errors import LocalError
from smeg.replacing import replace

OTHER_SEEDS = 8
"""Other seeds with which a smaller number of hosts is tried. With another number of hosts, the random choices are
different."""
Attempt = Callable[[Run, Collection[str]], Outcome]
"""Plays a run to its end, or until one of these checks has failed."""
Progress = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class ShrinkResult:
    run: Run
    outcome: Outcome
    """The outcome of the smallest run. It has the failure that was the first one in the original run."""
    runs: int
    exhausted: bool
    """Whether all permitted runs were used. With more runs, the script might become smaller."""
    interrupted: bool


class Shrinker:
    def __init__(
        self, run: Run, outcome: Outcome, play: Attempt, tries: int, progress: Progress = lambda words: None
    ) -> None:
        self._play = play
        self._tries = tries
        self._progress = progress
        self._runs = 0
        self._kinds = frozenset([*outcome.failures][:1])
        """The first failure of the original run. A smaller script must have it, too. Other failures may be consequences
        of it, or may be independent."""
        self._before = frozenset(outcome.failures)
        # With fixed numbers of hosts instead of shares, the names and the random choices stay the same.
        self._best = replace(run, script=r.resized(run.script, run.script.counts(run.nodes)))
        self._outcome = outcome
        self._tried: set[tuple[str, int]] = set()

    def shrink(self) -> ShrinkResult:
        """Make the script smaller until no smaller version fails, all permitted runs are used, or the user presses
        Ctrl-C."""
        interrupted = False
        try:
            self._search()
        except KeyboardInterrupt:
            interrupted = True
        return ShrinkResult(self._best, self._outcome, self._runs, self._runs >= self._tries, interrupted)

    def _search(self) -> None:
        self._try(r.only_checks(self._best.script, self._kinds, self._outcome.lines))
        smaller = True
        # Remove hosts first. This makes each run cheaper, and does not shorten the time in which the run has to fail.
        self._fewer_hosts()
        while smaller and self._runs < self._tries:
            before = self._best
            self._fewer_events()
            self._fewer_parts()
            self._fewer_hosts()
            smaller = self._best != before
        self._smaller_seed()

    def _fails(self, script: Script, seed: int) -> bool:
        """Whether this script fails like the original one. If it does, it becomes the best one so far."""
        try:
            text = write(script)
            if (text, seed) in self._tried or self._runs >= self._tries:
                return False
            self._tried.add((text, seed))
            read = parse(text, f"{script.name}.yaml")
            if not r.leaves_no_new_fault(self._best.script, read):
                return False
            run = replace(self._best, script=read, nodes=read.nodes, seed=seed)
            read.counts(run.nodes)
            self._runs += 1
            outcome = self._play(run, self._kinds)
        except LocalError:
            # A script that cannot be read or played is not a smaller version.
            return False
        new = outcome.failures.keys() - self._before
        if not self._kinds & outcome.failures.keys() or any(kind.endswith(IMPOSSIBLE_EVENT) for kind in new):
            return False
        self._best, self._outcome = run, outcome
        self._progress(
            f"{self._runs} runs: {run.nodes} hosts, {len(read.timeline)} events, seed {seed}: "
            f"{next(iter(outcome.failures))}"
        )
        return True

    def _try(self, script: Script | None, others: int = 0) -> bool:
        if script is None:
            return False
        seeds = dict.fromkeys([self._best.seed, *range(1, others + 1)])
        return any(self._fails(script, seed) for seed in seeds)

    def _fewer_events(self) -> None:
        """The algorithm ddmin: remove parts of the timeline, which become smaller and smaller."""
        parts = 2
        while (count := len(self._best.script.timeline)) and self._runs < self._tries:
            parts = min(parts, count)
            if any(self._try(r.without_events(self._best.script, set(part))) for part in _parts(count, parts)):
                parts = max(2, parts - 1)
            elif parts >= count:
                return
            else:
                parts *= 2

    def _fewer_parts(self) -> None:
        for mesh in reversed(list(self._best.script.meshes)):
            self._try(r.without_mesh(self._best.script, mesh))
        for group in reversed(self._best.script.hosts):
            if any(group.name == one.name for one in self._best.script.hosts):
                self._try(r.without_group(self._best.script, group.name))

    def _fewer_hosts(self) -> None:
        for group in sorted(self._best.script.hosts, key=lambda group: -int(group.count)):
            for fewer in _fewer(int(group.count)):
                script = r.resized(self._best.script, {group.name: fewer})
                if script.nodes >= MIN_NODES and self._try(script, OTHER_SEEDS):
                    break

    def _smaller_seed(self) -> None:
        for seed in range(1, min(self._best.seed, OTHER_SEEDS + 1)):
            if self._fails(self._best.script, seed):
                return


def _fewer(size: int) -> Iterator[int]:
    """Smaller sizes, the smallest first. Each step at least halves the distance to `size`."""
    step = size - 1
    while step > 0:
        yield size - step
        step //= 2


def _parts(count: int, parts: int) -> Iterator[range]:
    """`range(count)` in so many parts. The last part comes first, because late events are the least likely to be
    needed."""
    edges = [count * number // parts for number in range(parts + 1)]
    for number in reversed(range(parts)):
        yield range(edges[number], edges[number + 1])


def header_comment(shrunk: ShrinkResult, first: Run, path: Path) -> list[str]:
    """The comment for the file of a shrunk script, as lines: how it was shrunk, how it fails, and how to repeat
    this."""
    run = shrunk.run
    before = f"{first.nodes} hosts, {len(first.script.timeline)} events, seed {first.seed}"
    ended = " (interrupted)" if shrunk.interrupted else " (the limit)" if shrunk.exhausted else ""
    lines = [
        f"Shrunk from {before}, in {shrunk.runs} runs{ended}.",
        "It fails:",
        *(f"  {words}"[:110] for words in shrunk.outcome.failures.values()),
        f"Again: {again(path, run.nodes, run.seed, patience=run.patience)}",
    ]
    return [line.replace("\n", " ") for line in lines]
