"""Measures this version and release 9 in turns, so that a change in the machine's speed affects both alike."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from statistics import median
from subprocess import SubprocessError

from smeg.errors import LocalError
from tests.measuring.release import compared, launcher
from tests.released.programs import Environment

RELEASE = 9
TODAY, BEFORE = "this version", f"release {RELEASE}"


def launchers(release: Environment, round_number: int) -> dict[str, Sequence[str]]:
    """The command that runs a program of each version. The versions go first in turns."""
    if round_number % 2:
        return {BEFORE: launcher(release), TODAY: ()}
    return {TODAY: (), BEFORE: launcher(release)}


class Samples:
    """The samples of each row. A row with a failed sample shows no figure, because it would look too good."""

    def __init__(self) -> None:
        self._rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: {TODAY: [], BEFORE: []})
        self._failures: dict[str, list[str]] = defaultdict(list)

    def take(self, row: str, version: str, measure: Callable[[], float]) -> None:
        try:
            self._rows[row][version].append(measure())
        except (TimeoutError, LocalError, SubprocessError) as error:
            self._failures[row].append(f"{row}, {version}: {error}")

    def medians(self, row: str, form: str) -> Iterator[tuple[str, str]]:
        """`form` shows one figure, like `{:.2f} s`."""
        return self._figure(row, row, median, form)

    def maxima(self, row: str, form: str) -> Iterator[tuple[str, str]]:
        return self._figure(row, f"{row}, worst of {len(self._rows[row][TODAY])}", max, form)

    def check_complete(self) -> None:
        """Raises `LocalError` if a row could not be measured."""
        if self._failures:
            raise LocalError("not-measured", "; ".join(map("; ".join, self._failures.values())))

    def _figure(
        self, row: str, title: str, summary: Callable[[list[float]], float], form: str
    ) -> Iterator[tuple[str, str]]:
        if row not in self._failures:
            samples = self._rows[row]
            yield title, compared(summary(samples[TODAY]), summary(samples[BEFORE]), form, RELEASE)
