"""Collects the samples of a part whose rows are measured several times, and can fail one by one."""

from collections import defaultdict
from collections.abc import Callable, Iterator
from statistics import median
from subprocess import SubprocessError

from smeg.errors import LocalError


class Samples:
    """The samples of each row. A row with a failed sample shows no figure, because it would look too good."""

    def __init__(self) -> None:
        self._rows: dict[str, list[float]] = defaultdict(list)
        self._failures: dict[str, list[str]] = defaultdict(list)

    def take(self, row: str, measure: Callable[[], float]) -> None:
        try:
            self._rows[row].append(measure())
        except (TimeoutError, LocalError, SubprocessError) as error:
            self._failures[row].append(f"{row}: {error}")

    def medians(self, row: str, form: str) -> Iterator[tuple[str, str]]:
        """`form` shows one figure, like `{:.2f} s`."""
        return self._figure(row, row, median, form)

    def maxima(self, row: str, form: str) -> Iterator[tuple[str, str]]:
        return self._figure(row, f"{row}, worst of {len(self._rows[row])}", max, form)

    def check_complete(self) -> None:
        """Raises `LocalError` if a row could not be measured."""
        if self._failures:
            raise LocalError("not-measured", "; ".join(map("; ".join, self._failures.values())))

    def _figure(
        self, row: str, title: str, summary: Callable[[list[float]], float], form: str
    ) -> Iterator[tuple[str, str]]:
        if row not in self._failures:
            yield title, form.format(summary(self._rows[row]))
