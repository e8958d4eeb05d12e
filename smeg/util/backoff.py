"""Computes exponential backoff between retries, with optional jitter."""

from collections.abc import Hashable
from math import inf
from random import Random

FIRST_WAIT = 0.5
LONGEST_WAIT = 30.0
RESET_AFTER = 60.0
_MAX_EXPONENT = 64
"""Every wait has reached its limit by then, and a float cannot overflow."""


def exponential_wait(first: float, longest: float, earlier_failures: int, factor: float = 2.0) -> float:
    """For a caller that counts the failures itself."""
    return min(longest, first * factor ** min(earlier_failures, _MAX_EXPONENT))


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
        self._failures_in_a_row = 0
        self._last_failure = -inf
        self.total = 0
        """The number of failures so far."""

    @property
    def next_wait(self) -> float:
        """The next result of `failed`, without jitter and reset."""
        return exponential_wait(self._first, self._longest, self._failures_in_a_row)

    def failed(self, now: float) -> float:
        """Count a failure. Returns how long to wait before the next attempt."""
        if now - self._last_failure > self._reset_after:
            self.succeeded()
        self._last_failure = now
        wait = self.next_wait
        self._failures_in_a_row += 1
        self.total += 1
        return wait * (self._random.uniform(0.5, 1.0) if self._random is not None else 1.0)

    def succeeded(self) -> None:
        self._failures_in_a_row = 0


class Backoffs[Key: Hashable]:
    """An exponential backoff for each key, such as a member. Only `reset` shortens its waits again."""

    def __init__(self, first: float, longest: float) -> None:
        self._first = first
        self._longest = longest
        self._waits: dict[Key, tuple[float, int]] = {}
        """The end of each key's last wait, and the number of its waits."""

    def until(self, key: Key) -> float:
        """When the key's wait is over. `-inf` if there is none."""
        ends_at, _ = self._waits.get(key, (-inf, 0))
        return ends_at

    def extend(self, key: Key, now: float) -> None:
        """Begin the next, longer wait."""
        _, count = self._waits.get(key, (-inf, 0))
        self._waits[key] = now + exponential_wait(self._first, self._longest, count), count + 1

    def reset(self, *keys: Key) -> None:
        for key in keys:
            self._waits.pop(key, None)
