"""Minimises a failing run. It removes events by delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating
Failure-Inducing Input", 2002), and greedily removes groups, meshes and hosts.

The caller supplies the function that runs a script, and a limit on the number of runs.
"""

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
from smeg.util.replacing import replace

OTHER_SEEDS = 8
"""The number of further seeds to try with fewer hosts, because another size changes all random choices."""
Attempt = Callable[[Run, Collection[str]], Outcome]
"""Executes a run to its end, or until one of these checks fails."""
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
    """Keeps the smallest run so far that fails like the original, and tries at most `tries` smaller candidates."""

    def __init__(
        self, run: Run, outcome: Outcome, attempt: Attempt, tries: int, progress: Progress = lambda text: None
    ) -> None:
        self._attempt = attempt
        self._tries = tries
        self._progress = progress
        self._runs = 0
        self._target_kinds = frozenset([*outcome.failures][:1])
        """The kind of the first failure, which a candidate must reproduce. Later failures may be consequences."""
        self._original_kinds = frozenset(outcome.failures)
        # With fixed numbers of hosts instead of shares, the names and the random choices stay the same.
        self._best = replace(run, script=r.resized(run.script, run.script.counts(run.nodes)))
        self._outcome = outcome
        self._tried: set[tuple[str, int]] = set()

    def shrink(self) -> ShrinkResult:
        """Shrink until no candidate fails, the limit on runs is reached, or the user presses Ctrl-C."""
        interrupted = False
        try:
            self._search()
        except KeyboardInterrupt:
            interrupted = True
        return ShrinkResult(self._best, self._outcome, self._runs, self._runs >= self._tries, interrupted)

    def _search(self) -> None:
        self._try_seeds(r.only_checks(self._best.script, self._target_kinds, self._outcome.lines))
        smaller = True
        # Remove hosts first. This makes each run cheaper, and does not shorten the time in which the run has to fail.
        self._remove_hosts()
        while smaller and self._runs < self._tries:
            before = self._best
            self._remove_events()
            self._remove_meshes_and_groups()
            self._remove_hosts()
            smaller = self._best != before
        self._minimise_seed()

    def _adopt_if_failing(self, script: Script, seed: int) -> bool:
        """Run a candidate, and make it the best one so far if it fails like the original. Returns whether it did."""
        try:
            text = write(script)
            if (text, seed) in self._tried or self._runs >= self._tries:
                return False
            self._tried.add((text, seed))
            parsed = parse(text, f"{script.name}.yaml")
            if not r.leaves_no_new_fault(self._best.script, parsed):
                return False
            run = replace(self._best, script=parsed, nodes=parsed.nodes, seed=seed)
            parsed.counts(run.nodes)  # Raises if the group sizes do not add up.
            self._runs += 1
            outcome = self._attempt(run, self._target_kinds)
        except LocalError:
            # A script that cannot be parsed or run is no candidate.
            return False

        fails_alike = bool(self._target_kinds & outcome.failures.keys())
        new_kinds = outcome.failures.keys() - self._original_kinds
        has_new_impossible_event = any(kind.endswith(IMPOSSIBLE_EVENT) for kind in new_kinds)
        if not fails_alike or has_new_impossible_event:
            return False
        self._best = run
        self._outcome = outcome
        self._progress(
            f"{self._runs} runs: {run.nodes} hosts, {len(parsed.timeline)} events, seed {seed}: "
            f"{next(iter(outcome.failures))}"
        )
        return True

    def _try_seeds(self, script: Script | None, other_seeds: int = 0) -> bool:
        """Like `_adopt_if_failing`, with the current seed and then the seeds 1 to `other_seeds`."""
        if script is None:
            return False
        seeds = dict.fromkeys([self._best.seed, *range(1, other_seeds + 1)])
        return any(self._adopt_if_failing(script, seed) for seed in seeds)

    def _remove_events(self) -> None:
        """ddmin: try to remove chunks of the timeline, with decreasing chunk size."""
        parts = 2
        while self._best.script.timeline and self._runs < self._tries:
            count = len(self._best.script.timeline)
            parts = min(parts, count)
            candidates = (r.without_events(self._best.script, set(chunk)) for chunk in _chunks(count, parts))
            if any(self._try_seeds(candidate) for candidate in candidates):
                parts = max(2, parts - 1)
            elif parts >= count:
                return
            else:
                parts *= 2

    def _remove_meshes_and_groups(self) -> None:
        for mesh in reversed(list(self._best.script.meshes)):
            self._try_seeds(r.without_mesh(self._best.script, mesh))
        for group in reversed(self._best.script.hosts):
            if any(group.name == one.name for one in self._best.script.hosts):
                self._try_seeds(r.without_group(self._best.script, group.name))

    def _remove_hosts(self) -> None:
        for group in sorted(self._best.script.hosts, key=lambda group: -int(group.count)):
            for fewer in _smaller_sizes(int(group.count)):
                script = r.resized(self._best.script, {group.name: fewer})
                if script.nodes >= MIN_NODES and self._try_seeds(script, OTHER_SEEDS):
                    break

    def _minimise_seed(self) -> None:
        for seed in range(1, min(self._best.seed, OTHER_SEEDS + 1)):
            if self._adopt_if_failing(self._best.script, seed):
                return


def _smaller_sizes(size: int) -> Iterator[int]:
    """Smaller sizes, the smallest first. Each step at least halves the distance to `size`."""
    step = size - 1
    while step > 0:
        yield size - step
        step //= 2


def _chunks(count: int, parts: int) -> Iterator[range]:
    """Split `range(count)` into chunks. The last comes first, because late events are the least likely to matter."""
    edges = [count * number // parts for number in range(parts + 1)]
    for number in reversed(range(parts)):
        yield range(edges[number], edges[number + 1])


def header_comment(shrunk: ShrinkResult, first: Run, path: Path) -> list[str]:
    """The comment lines for a shrunk script: how it was shrunk, how it fails, and how to reproduce that."""
    run = shrunk.run
    before = f"{first.nodes} hosts, {len(first.script.timeline)} events, seed {first.seed}"
    if shrunk.interrupted:
        ended = " (interrupted)"
    elif shrunk.exhausted:
        ended = " (the limit)"
    else:
        ended = ""
    lines = [
        f"Shrunk from {before}, in {shrunk.runs} runs{ended}.",
        "It fails:",
        *(f"  {text}"[:110] for text in shrunk.outcome.failures.values()),
        f"Again: {again(path, run.nodes, run.seed, patience=run.patience)}",
    ]
    return [line.replace("\n", " ") for line in lines]
