"""Measures how long this host has been suspended: CLOCK_BOOTTIME counts that time, and CLOCK_MONOTONIC does not."""

from __future__ import annotations

import time


def suspended_seconds() -> float:
    """The time for which this host has been suspended since its boot."""
    # In this order, a delay between the two readings cannot look like a suspension.
    return time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()
