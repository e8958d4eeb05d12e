"""Makes the clocks of a Python process wrong, as a file says.

The file contains `WALL RATE`: the seconds by which the wall clock is ahead, and the seconds that the monotonic clock
counts in a second.

This module is loaded by a `sitecustomize` before anything else. So it affects everything that asks Python for the time:
`time.time`, `time.monotonic` and their forms in nanoseconds. Timeouts within C libraries follow the true clock.
"""

from __future__ import annotations

import os
import time
from pathlib import Path

POLL_INTERVAL = 0.05
"""Seconds between two reads of the file."""
SITECUSTOMIZE = "from scenarios.real.clock_skew import install\n\ninstall({path!r})\n"


class SkewedClocks:
    def __init__(self, path: str) -> None:
        self._path = path
        self._true_wall, self._true_monotonic = time.time, time.monotonic
        self._ahead, self._rate = 0.0, 1.0
        self._since = self._counted = self._polled_at = self._true_monotonic()
        self._changed = -1

    def wall(self) -> float:
        self._poll()
        return self._true_wall() + self._ahead

    def monotonic(self) -> float:
        self._poll()
        return self._counted + (self._true_monotonic() - self._since) * self._rate

    def _poll(self) -> None:
        now = self._true_monotonic()
        if now < self._polled_at + POLL_INTERVAL:
            return
        self._polled_at = now
        try:
            changed = os.stat(self._path).st_mtime_ns
            if changed == self._changed:
                return
            ahead, rate = Path(self._path).read_text().split()
        except (OSError, ValueError):
            return
        # The monotonic clock never jumps. From now on it only runs at another rate.
        self._counted, self._since = self._counted + (now - self._since) * self._rate, now
        self._changed, self._ahead, self._rate = changed, float(ahead), float(rate)


def install(path: str) -> None:
    clocks = SkewedClocks(path)
    time.time, time.monotonic = clocks.wall, clocks.monotonic
    time.time_ns = lambda: round(clocks.wall() * 1e9)
    time.monotonic_ns = lambda: round(clocks.monotonic() * 1e9)
