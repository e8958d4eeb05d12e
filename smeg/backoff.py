"""How long to wait after a failure before the next attempt: twice as long after each one, up to a limit."""

from __future__ import annotations

from math import inf
from random import Random

FIRST_WAIT = 0.5
LONGEST_WAIT = 30.0
RESET_AFTER = 60.0


class Backoff:
    """All times in seconds. `first` and `longest` are the limits of the wait. After `calm` seconds without a failure it
    begins with `first` again.

    With `random`, up to half of each wait is left out, so that not all nodes try again at the same moment.
    """

    def __init__(
        self,
        random: Random | None = None,
        first: float = FIRST_WAIT,
        longest: float = LONGEST_WAIT,
        calm: float = RESET_AFTER,
    ) -> None:
        self._random = random
        self._first = first
        self._longest = longest
        self._calm = calm
        self._wait = 0.0
        self._last = -inf
        self.total = 0
        """All failures so far."""

    def failed(self, now: float) -> float:
        """Count a failure. Returns how long to wait before the next attempt."""
        if now - self._last > self._calm:
            self.succeeded()
        self._last = now
        self._wait = min(self._longest, 2 * self._wait or self._first)
        self.total += 1
        return self._wait * (self._random.uniform(0.5, 1.0) if self._random is not None else 1.0)

    def succeeded(self) -> None:
        """Begin with the shortest wait again."""
        self._wait = 0.0
