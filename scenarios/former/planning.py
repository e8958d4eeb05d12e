"""Keeps the API that `scenarios.planned_runs` had in releases 1 and 2 working, on top of today's `Run`.

The import hook resolves the old names to this module (`smeg/moved.txt`), so they cannot be renamed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from scenarios.planned_runs import Run, check_size, plan_runs
from scenarios.script.files import again
from scenarios.script.model import Script


@dataclass(frozen=True, slots=True)
class Asked:
    """The options of `smeg-scenario run`. `patience` is the factor for all timeouts."""

    world: str
    nodes: int | None
    seeds: Iterable[int]
    report: Path | None
    patience: float


@dataclass(frozen=True, slots=True)
class Origin:
    """The parameters that determine a run."""

    source: str
    text: str
    world: str
    nodes: int
    seed: int
    patience: float = 1.0

    def record_in(self, folder: Path) -> Path:
        return folder / f"{Path(self.source).stem}-{self.world}-{self.nodes}-{self.seed}.json"


@dataclass(frozen=True, slots=True)
class Planned:
    """A validated run, and the file for its JSON record."""

    run: Run
    origin: Origin
    record: Path | None

    @property
    def again(self) -> str:
        """The output line with the command that repeats the run."""
        origin = self.origin
        return f"again: {again(origin.source, origin.nodes, origin.seed, origin.world, origin.patience)}"


def plan(script: Script, origin: Origin, record: Path | None) -> Planned:
    """Raises `LocalError` if the script cannot run with `origin.nodes` hosts."""
    run = Run(script, origin.nodes, origin.seed, origin.world, origin.patience)
    check_size(run)
    return Planned(run.recorded_in(record) if record is not None else run, origin, record)


def plan_all(files: Sequence[str], *args: Any, **kwargs: Any) -> list[list[Run]] | list[list[Planned]]:
    """Like `plan_runs`, but also accepts one `Asked` instead of the options, and then returns `Planned` objects."""
    asked = args[0] if args else kwargs.get("asked")
    if not isinstance(asked, Asked):
        return plan_runs(files, *args, **kwargs)
    scripts = plan_runs(files, asked.world, asked.nodes, asked.seeds, asked.report, asked.patience)
    return [[Planned(run, _origin_of(run), run.record) for run in runs] for runs in scripts]


def _origin_of(run: Run) -> Origin:
    return Origin(run.script.source, run.script.text, run.world, run.nodes, run.seed, run.patience)
