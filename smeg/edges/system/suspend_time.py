"""Measures how long this host has been suspended since boot: CLOCK_BOOTTIME counts that, unlike CLOCK_MONOTONIC."""

import time


def suspended_seconds() -> float:
    # In this order, a delay between the two readings cannot look like a suspension.
    return time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()
