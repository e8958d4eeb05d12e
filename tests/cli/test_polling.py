"""A sleep lasts as long as requested, unless the user interrupts it."""

import subprocess
import sys
import time

import pytest

from smeg.client.polling import interruptible_sleep
from tests.cli.commands import LONG, ROOT

# A signal that another thread receives does not wake the main thread, like one that arrives just before the system
# call. With this switch interval, the other thread runs only once the main thread sleeps.
INTERRUPTED_SLEEP = """
import signal, sys, threading
from smeg.client.polling import interruptible_sleep

sys.setswitchinterval(1000)
ready = threading.Event()
threading.Thread(target=lambda: ready.wait() and signal.raise_signal(signal.SIGINT)).start()
try:
    ready.set()
    interruptible_sleep(3600)
except KeyboardInterrupt:
    print("interrupted")
"""


def test_a_signal_that_misses_the_system_call_still_ends_the_sleep():
    assert (
        subprocess.check_output([sys.executable, "-c", INTERRUPTED_SLEEP], cwd=ROOT, timeout=LONG) == b"interrupted\n"
    )


@pytest.mark.parametrize("seconds", [0, 0.15])
def test_a_sleep_does_not_end_early(seconds):
    deadline = time.monotonic() + seconds
    interruptible_sleep(seconds)
    assert time.monotonic() >= deadline
