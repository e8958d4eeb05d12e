"""Skews the clocks of a Python process by patching the `time` module, under the control of a file.

The file contains `OFFSET RATE`: the seconds by which the wall clock is ahead, and the speed of the monotonic clock.

A `sitecustomize` loads this module first, so it affects all callers of `time.time`, `time.monotonic` and their
nanosecond variants. Timeouts within C libraries follow the true clock.
"""

import os
import time
from pathlib import Path

POLL_INTERVAL = 0.05
"""Seconds between two reads of the file."""
SITECUSTOMIZE = "from scenarios.real.clock_skew import install\n\ninstall({path!r})\n"


class SkewedClocks:
    def __init__(self, path: str) -> None:
        self._path = path
        self._true_wall = time.time
        self._true_monotonic = time.monotonic
        self._offset = 0.0
        self._rate = 1.0
        self._base_time = self._base_value = self._polled_at = self._true_monotonic()
        self._mtime = -1

    def wall(self) -> float:
        self._poll()
        return self._true_wall() + self._offset

    def monotonic(self) -> float:
        self._poll()
        return self._base_value + (self._true_monotonic() - self._base_time) * self._rate

    def _poll(self) -> None:
        now = self._true_monotonic()
        if now < self._polled_at + POLL_INTERVAL:
            return
        self._polled_at = now
        try:
            mtime = os.stat(self._path).st_mtime_ns
            if mtime == self._mtime:
                return
            offset, rate = Path(self._path).read_text().split()
        except OSError, ValueError:
            return
        # The monotonic clock never jumps. From now on it only runs at another rate.
        self._base_value = self._base_value + (now - self._base_time) * self._rate
        self._base_time = now
        self._mtime = mtime
        self._offset = float(offset)
        self._rate = float(rate)


def install(path: str) -> None:
    clocks = SkewedClocks(path)
    time.time = clocks.wall
    time.monotonic = clocks.monotonic
    time.time_ns = lambda: round(clocks.wall() * 1e9)
    time.monotonic_ns = lambda: round(clocks.monotonic() * 1e9)
