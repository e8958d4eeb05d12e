"""Defines the result of a run: a pass or fail verdict for each expectation, the executed events, and observations."""

from collections.abc import Mapping
from dataclasses import dataclass

from scenarios.runner.observations import Observations
from scenarios.runner.time_series import TimeSeries


@dataclass(frozen=True, slots=True)
class Verdict:
    line: int
    about: str
    """The expectation, such as `eventually: converged`, or the name of an event that could not be executed."""
    held: bool
    at: float
    """When the verdict was reached, in seconds since the end of setup."""
    what: str
    """How the expectation was met, or why it failed."""
    since: float = 0.0
    """For an `eventually` expectation: when its timeout started."""

    @property
    def when(self) -> str:
        """`always`, `eventually` or `at-end`; `run` if the run was aborted; empty for an event that failed."""
        word, colon, _ = self.about.partition(": ")
        return word if colon and word in ("always", "eventually", "at-end", "run") else ""


@dataclass(frozen=True, slots=True)
class ExecutedEvent:
    at: float
    index: int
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
    """The messages and bytes that each host has sent since the end of setup."""
    observations: Observations
    marks: tuple[str, ...]
    """A running digest of the event trace, after each full second and at the end."""
    series: TimeSeries

    @property
    def held(self) -> bool:
        return all(verdict.held for verdict in self.verdicts)

    @property
    def trace(self) -> str:
        """The digest of the whole run. Empty on the real testbed, which is not deterministic."""
        return self.marks[-1] if self.marks else ""
