"""Names that `scenarios.planned_runs` had in a release, for programs that still import them (`smeg/moved.txt`).

smegmesh itself describes a run by `Run` alone.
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
    """The options of `smeg-scenario run`."""

    world: str
    nodes: int | None
    seeds: Iterable[int]
    report: Path | None
    patience: float


@dataclass(frozen=True, slots=True)
class Origin:
    """Everything that determines a run."""

    source: str
    """The file of the script."""
    text: str
    world: str
    nodes: int
    seed: int
    patience: float = 1.0

    def record_in(self, folder: Path) -> Path:
        """The path of the run's record in this folder."""
        return folder / f"{Path(self.source).stem}-{self.world}-{self.nodes}-{self.seed}.json"


@dataclass(frozen=True, slots=True)
class Planned:
    """A run that can be played, and the file for its record."""

    run: Run
    origin: Origin
    record: Path | None

    @property
    def again(self) -> str:
        """The line that tells how to repeat the run."""
        origin = self.origin
        return f"again: {again(origin.source, origin.nodes, origin.seed, origin.world, origin.patience)}"


def plan(script: Script, origin: Origin, record: Path | None) -> Planned:
    """Raises `LocalError` if the script cannot be played with that many hosts."""
    run = Run(script, origin.nodes, origin.seed, origin.world, origin.patience)
    check_size(run)
    return Planned(run.recorded_in(record) if record is not None else run, origin, record)


def plan_all(files: Sequence[str], *values: Any, **named: Any) -> list[list[Run]] | list[list[Planned]]:
    """The same as `plan_runs`. Releases 1 and 2 took one `Asked` instead of the options, and returned `Planned`."""
    asked = values[0] if values else named.get("asked")
    if not isinstance(asked, Asked):
        return plan_runs(files, *values, **named)
    scripts = plan_runs(files, asked.world, asked.nodes, asked.seeds, asked.report, asked.patience)
    return [[Planned(run, _origin_of(run), run.record) for run in runs] for runs in scripts]


def _origin_of(run: Run) -> Origin:
    return Origin(run.script.source, run.script.text, run.world, run.nodes, run.seed, run.patience)
