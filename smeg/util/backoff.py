"""Computes exponential backoff between retries, with optional jitter."""

from __future__ import annotations

from math import inf
from random import Random

FIRST_WAIT = 0.5
LONGEST_WAIT = 30.0
RESET_AFTER = 60.0


class Backoff:
    """The wait doubles from `first` to `longest`, and is reset after `reset_after` seconds without a failure. With
    `random`, jitter shortens each wait by up to half, so that nodes do not retry in step. All times are in seconds."""

    def __init__(
        self,
        random: Random | None = None,
        first: float = FIRST_WAIT,
        longest: float = LONGEST_WAIT,
        reset_after: float = RESET_AFTER,
    ) -> None:
        self._random = random
        self._first = first
        self._longest = longest
        self._reset_after = reset_after
        self._wait = 0.0
        self._last_failure = -inf
        self.total = 0
        """The number of failures so far."""

    def failed(self, now: float) -> float:
        """Count a failure. Returns how long to wait before the next attempt."""
        if now - self._last_failure > self._reset_after:
            self.succeeded()
        self._last_failure = now
        self._wait = min(self._longest, 2 * self._wait or self._first)
        self.total += 1
        return self._wait * (self._random.uniform(0.5, 1.0) if self._random is not None else 1.0)

    def succeeded(self) -> None:
        self._wait = 0.0
