"""Waits, or repeats a check, until a deadline."""

import time
from collections.abc import Iterator

_MAX_SIGNAL_DELAY = 0.1
_SHORTEST_PAUSE = 0.02


def poll_until(deadline: float, interval: float = 0.1) -> Iterator[None]:
    """Yields at once, and then every `interval` seconds until the monotonic time `deadline` has passed."""
    yield
    while time.monotonic() < deadline:
        time.sleep(interval)
        yield


def poll_for(seconds: float, interval: float = 0.1) -> Iterator[None]:
    return poll_until(time.monotonic() + seconds, interval)


def poll_with_backoff(seconds: float) -> Iterator[float]:
    """Yields the seconds that have passed: at once, and then after a tenth of them again, until `seconds` are over."""
    start = time.monotonic()
    yield 0.0
    while (elapsed := time.monotonic() - start) < seconds:
        time.sleep(max(elapsed / 10, _SHORTEST_PAUSE))
        yield time.monotonic() - start


def interruptible_sleep(seconds: float) -> None:
    """Sleep in short steps. Python handles a signal that arrives just before `time.sleep` blocks only afterwards."""
    deadline = time.monotonic() + seconds
    while (remaining := deadline - time.monotonic()) > 0:
        time.sleep(min(remaining, _MAX_SIGNAL_DELAY))
