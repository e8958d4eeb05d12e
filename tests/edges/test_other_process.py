"""A process that somebody else has started is not confused with any other, and its end is noticed."""

import os
import signal
import subprocess

from smeg.edges.system.other_process import OtherProcess
from smeg.util.replacing import replace


def test_it_ends_by_a_signal_that_it_obeys_and_by_one_that_it_cannot_ignore() -> None:
    # The name of a program can look like the rest of its line in /proc.
    script = "printf ') S 1 1' >/proc/self/comm; trap '' TERM; echo; while :; do sleep 0.01; done"
    with subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE) as stubborn:
        stubborn.stdout.readline()
        found = OtherProcess.find(stubborn.pid)
        assert found.is_running
        assert not found.signal_and_wait(signal.SIGTERM, 0.1)
        assert found.signal_and_wait(signal.SIGKILL, 10)
        # The process has ended, although its parent has not read its exit status yet.
        assert OtherProcess.find(stubborn.pid) is None
    assert stubborn.returncode == -signal.SIGKILL


def test_a_later_process_with_its_number_is_left_alone() -> None:
    this = OtherProcess.find(os.getpid())
    former = replace(this, _start_time="1")
    assert this.is_running
    assert not former.is_running
    assert former.signal_and_wait(signal.SIGKILL, 0)
