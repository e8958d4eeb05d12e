"""Repeats a check until a deadline."""

from __future__ import annotations

import time
from collections.abc import Iterator


def poll_until(deadline: float, interval: float = 0.1) -> Iterator[None]:
    """Yields at once, and then every `interval` seconds until the monotonic time `deadline` has passed."""
    yield
    while time.monotonic() < deadline:
        time.sleep(interval)
        yield


def poll_for(seconds: float, interval: float = 0.1) -> Iterator[None]:
    return poll_until(time.monotonic() + seconds, interval)
