"""Programs that run in a host. Each is the child of an `nsenter`, which has to be continued and reaped with it."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path


class Process:
    """A program that runs in a host. It ends with its world at the latest."""

    def __init__(self, entered: subprocess.Popen[bytes], argv: Sequence[str], log: Path) -> None:
        self.argv = tuple(argv)
        self.log = log
        """The file with its output. It can be read from outside the host, for as long as the host exists."""
        self._entered = entered
        self._stalled = False
        self._guard: subprocess.Popen[bytes] | None = None
        # If the program ended at once, only the process is left that entered the namespace for it, and that has ended
        # too.
        self.pid = child_of(entered) or entered.pid
        """The process id on the machine. `inside_pid` is the one in the host."""

    @property
    def inside_pid(self) -> int:
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(next(line for line in status.splitlines() if line.startswith("NSpid:")).split()[-1])

    @property
    def running(self) -> bool:
        if not self._stalled:
            _wake(self._entered)
        return self._entered.poll() is None

    def kill9(self) -> None:
        """Kill the program, as a power cut would. Returns when it is gone."""
        self._signal(signal.SIGKILL)
        self._unguard()
        wait_for_all([self._entered])

    def terminate(self) -> None:
        """Ask the program to end. Returns at once."""
        self._signal(signal.SIGTERM)

    def interrupt(self) -> None:
        """Interrupt the program like Ctrl-C. Returns at once."""
        self._signal(signal.SIGINT)

    def stall(self) -> None:
        """Stop the program until `resume`."""
        if self._guard is None and self._entered.poll() is None:
            self._stalled = True
            # If the creator is killed, this guard continues the process that waits for the program, so that it reaps
            # the program.
            argv = ["sh", "-c", f"cat; kill -CONT {self._entered.pid}"]
            self._guard = subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True)
            self._signal(signal.SIGSTOP)

    def resume(self) -> None:
        if self._stalled:
            self._signal(signal.SIGCONT)
            self._unguard()

    def _unguard(self) -> None:
        self._stalled = False
        if self._guard is not None:
            self._guard.communicate()
            self._guard = None
        _wake(self._entered)

    def wait(self, timeout: float) -> int:
        """The exit status, negative for a signal. Raises `subprocess.TimeoutExpired` after `timeout` seconds."""
        return self._entered.wait(timeout)

    def _signal(self, number: signal.Signals) -> None:
        if self._entered.poll() is None:
            try:
                os.kill(self.pid, number)
            except ProcessLookupError:
                wait_for_all([self._entered])


def read_proc(path: str) -> str:
    try:
        return Path(path).read_text().strip()
    except OSError:
        return ""


def children(pid: int) -> list[int]:
    """The running children of a process. Empty if the process has ended."""
    return [int(child) for child in read_proc(f"/proc/{pid}/task/{pid}/children").split()]


def child_of(process: subprocess.Popen[bytes]) -> int | None:
    """The pid of the program that `nsenter` or `unshare` has forked into its namespaces. None if it has ended."""
    while process.poll() is None:
        if forked := children(process.pid):
            return forked[0]
        time.sleep(0.001)
    return None


def _wake(entered: subprocess.Popen[bytes]) -> None:
    """Continue `nsenter`. It stops itself when its child is stopped, and reaps nothing while it is stopped."""
    if entered.poll() is None and read_proc(f"/proc/{entered.pid}/stat").rpartition(") ")[2].startswith("T"):
        with suppress(ProcessLookupError):
            os.kill(entered.pid, signal.SIGCONT)


def wait_for_all(processes: Sequence[subprocess.Popen[bytes]]) -> None:
    """Wait until all of these processes have ended. A namespace ends only when all its processes have been reaped."""
    left = list(processes)
    while left:
        for process in left:
            _wake(process)
        with suppress(subprocess.TimeoutExpired):
            left[0].wait(0.05)
        left = [process for process in left if process.poll() is None]
