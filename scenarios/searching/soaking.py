"""Runs the soak test: the random scripts of consecutive seeds, in the simulator, on a process pool.

Each failing script is saved together with its shrunk version. `SoakState` is saved in the same folder, so that a later
soak test can continue with the next seed.
"""

import multiprocessing
import os
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future, ProcessPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from threading import Thread
from typing import Annotated

import msgspec
import orjson
from msgspec import Meta, Struct

from scenarios.runner.run_record import Run, write_file
from scenarios.script.actions import VERBS
from scenarios.script.verb import Category
from scenarios.script.writing import write
from scenarios.searching.attempt import Outcome, attempt
from scenarios.searching.random_scripts import draw
from scenarios.searching.shrinking import Shrinker, header_comment
from smeg import __version__
from smeg.errors import LocalError

FORMAT_VERSION = 1
STATE_FILE = "soak.json"
MAX_KEPT = 100
"""The limit on saved failures. Later ones are only counted."""
QUEUED_PER_JOB = 2
PROGRESS_INTERVAL = 20.0

type _Count = Annotated[int, Meta(ge=0)]


class SoakState(Struct):
    """The totals of all soak tests that have used one folder."""

    first: _Count
    """The first seed."""
    following: _Count
    """The next seed."""
    seconds: Annotated[float, Meta(ge=0)] = 0.0
    """The total virtual time."""
    scripts: _Count = 0
    acts: dict[str, _Count] = msgspec.field(name="deeds", default_factory=dict)
    """By verb: how many hosts it affected."""
    failed: dict[str, dict[str, str]] = msgspec.field(default_factory=dict)
    """By seed: the kinds of failures, with a description of each."""
    unkept: _Count = 0
    """How many scripts failed after `MAX_KEPT` failures had been kept."""

    @property
    def hours(self) -> float:
        return self.seconds / 3600

    @property
    def faults(self) -> int:
        fault_verbs = {word for word, verb in VERBS.items() if verb.category is Category.FAULT}
        return sum(count for word, count in self.acts.items() if word in fault_verbs)

    def add(self, seed: int, outcome: Outcome) -> None:
        self.following = seed + 1
        self.seconds = round(self.seconds + outcome.seconds, 3)
        self.scripts += 1
        self.acts = dict(sorted((Counter(self.acts) + outcome.acts).items()))
        if outcome.failures and len(self.failed) >= MAX_KEPT:
            self.unkept += 1
        elif outcome.failures:
            self.failed[str(seed)] = outcome.failures


@dataclass(frozen=True, slots=True)
class SoakLimits:
    minutes: float
    """Wall-clock time."""
    hours: float
    """The limit of virtual time, including earlier soak tests with the same state. 0 means no limit."""
    jobs: int
    tries: int
    """Runs that may be used to shrink one failure."""


def run_random_script(seed: int) -> Outcome:
    script = draw(seed)
    return attempt(Run(script, script.nodes, seed, "simulated"))


def shrink_random_script(seed: int, tries: int) -> str:
    """The smallest version of a seed's script that still fails, as YAML text."""
    script = draw(seed)
    first = Run(script, script.nodes, seed, "simulated")
    shrunk = Shrinker(first, attempt(first), attempt, tries).shrink()
    return write(shrunk.run.script, header_comment(shrunk, first, Path(f"drawn-{seed}-shrunk.yaml")))


def soak(state: SoakState, limits: SoakLimits, keep: Path | None, progress: Callable[[str], None]) -> None:
    """Run scripts until a limit is reached. Updates `state` after each script, and saves it in the folder `keep` if
    that is given. Raises `LocalError` if the folder cannot be written."""
    deadline = time.monotonic() + limits.minutes * 60
    reported_at = time.monotonic()
    with ProcessPoolExecutor(limits.jobs, multiprocessing.get_context("spawn"), _exit_with_parent) as pool:
        try:
            for seed, outcome in _outcomes(pool, state, limits, deadline):
                state.add(seed, outcome)
                if outcome.failures:
                    progress(f"drawn-{seed} fails: {next(iter(outcome.failures.values()))}")
                    if keep is not None and str(seed) in state.failed:
                        shrunk = pool.submit(shrink_random_script, seed, limits.tries).result()
                        _save_failure(keep, seed, outcome, shrunk)
                if keep is not None:
                    save(state, keep)
                if time.monotonic() > reported_at + PROGRESS_INTERVAL:
                    reported_at = time.monotonic()
                    progress(f"{state.hours:.1f} virtual hours, {state.scripts} scripts, {len(state.failed)} failed")
        finally:
            pool.shutdown(cancel_futures=True)


def _exit_with_parent() -> None:
    """Make a worker exit with its parent. Otherwise it would wait for ever after the parent was killed."""
    parent = multiprocessing.parent_process()
    assert parent is not None, "it was started by one"

    def wait() -> None:
        parent.join()
        os._exit(1)

    Thread(target=wait, daemon=True).start()


def _outcomes(pool: Executor, state: SoakState, limits: SoakLimits, deadline: float) -> Iterator[tuple[int, Outcome]]:
    """The outcomes in the order of their seeds."""
    waiting: deque[tuple[int, Future[Outcome]]] = deque()
    seed = state.following
    while True:
        reached_hours = bool(limits.hours) and state.hours >= limits.hours
        if reached_hours:
            return
        while len(waiting) < limits.jobs * QUEUED_PER_JOB and time.monotonic() < deadline:
            waiting.append((seed, pool.submit(run_random_script, seed)))
            seed += 1
        if not waiting:
            return
        finished_seed, future = waiting.popleft()
        yield finished_seed, future.result()


def _save_failure(folder: Path, seed: int, outcome: Outcome, shrunk: str) -> None:
    comment = [f"It fails with --seed {seed}:", *(f"  {line}" for line in outcome.failures.values())]
    text = write(draw(seed), comment)
    write_file(folder / f"drawn-{seed}.yaml", text.encode())
    write_file(folder / f"drawn-{seed}-shrunk.yaml", shrunk.encode())


def save(state: SoakState, folder: Path) -> None:
    fields = {"form": FORMAT_VERSION, "version": __version__, **msgspec.to_builtins(state)}
    write_file(folder / STATE_FILE, orjson.dumps(fields, option=orjson.OPT_INDENT_2))


def load(folder: Path, first: int) -> SoakState:
    """Read the state in a folder, or start at the seed `first`. Raises `LocalError` if the file is invalid."""
    path = folder / STATE_FILE
    if not path.exists():
        return SoakState(first, first)
    try:
        fields = msgspec.convert(orjson.loads(path.read_bytes()), dict[str, object])
        if fields.get("form") != FORMAT_VERSION:
            raise ValueError("it has another form")
        return msgspec.convert(fields, SoakState)
    except (OSError, ValueError) as error:
        hint = "name another folder, or remove the file"
        raise LocalError("bad-account", f"{path} is not the report of a soak: {error}", hint) from error
