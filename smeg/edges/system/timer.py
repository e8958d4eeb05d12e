"""A timer of the kernel that can be polled like a socket: timerfd_create(2). Python has it only from version 3.13.

Like the monotonic clock, the timer stands still while the host is suspended.
"""

from __future__ import annotations

import ctypes
import os
import time
from math import ceil

_LIBC = ctypes.CDLL(None, use_errno=True)
_Setting = ctypes.c_long * 4
"""`struct itimerspec`: the interval and the first wait, each in seconds and nanoseconds."""


class Timer:
    """Any thread may set it without waking the one that polls it. The methods raise `OSError`."""

    def __init__(self) -> None:
        self.descriptor = _checked(_LIBC.timerfd_create(time.CLOCK_MONOTONIC, os.O_CLOEXEC))
        """Readable from the end of the wait until the next `set`."""

    def set(self, seconds: float) -> None:
        """Begin to wait for this time, instead of the one before."""
        # A wait of 0 would turn the timer off.
        wait = divmod(max(1, ceil(seconds * 10**9)), 10**9)
        _checked(_LIBC.timerfd_settime(self.descriptor, 0, _Setting(0, 0, *wait), None))


def suspended_seconds() -> float:
    """The time for which this host has been suspended since its boot."""
    # In this order, a delay between the two readings cannot look like a suspension.
    return time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()


def _checked(result: int) -> int:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result
