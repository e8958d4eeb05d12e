"""The result of a run: a verdict for each expectation, what was done, and what was observed."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from scenarios.runner.observations import Observations
from scenarios.runner.time_series import TimeSeries


@dataclass(frozen=True, slots=True)
class Verdict:
    line: int
    """The line in the script."""
    about: str
    held: bool
    at: float
    """When the verdict was certain, in seconds since the meshes were formed and idle."""
    what: str
    """How the expectation was met, or what was wrong."""
    since: float = 0.0
    """For an expectation under `eventually`: the moment from which its time counts."""

    @property
    def when(self) -> str:
        """`always`, `eventually` or `at-end`. It is `run` if the run could not go on, and empty if an event was
        impossible."""
        word, colon, _ = self.about.partition(": ")
        return word if colon and word in ("always", "eventually", "at-end", "run") else ""


@dataclass(frozen=True, slots=True)
class ExecutedEvent:
    at: float
    index: int
    """In the timeline."""
    line: int
    name: str
    hosts: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class RunResult:
    seconds: float
    verdicts: tuple[Verdict, ...]
    events: tuple[ExecutedEvent, ...]
    hosts: tuple[str, ...]
    sent: Mapping[str, tuple[int, int]]
    """The messages and bytes that each host has sent since the meshes were formed and idle."""
    observations: Observations
    marks: tuple[str, ...]
    """For each full second and for the end, a digest of everything that had happened by then."""
    series: TimeSeries

    @property
    def held(self) -> bool:
        return all(verdict.held for verdict in self.verdicts)

    @property
    def trace(self) -> str:
        """The digest of the whole run. Empty in a world where no two runs are equal."""
        return self.marks[-1] if self.marks else ""
