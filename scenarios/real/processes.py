"""Signals and reaps processes in a host's namespaces. Each is the child of an `nsenter`, which stops itself when its
child is stopped, and so needs its own SIGCONT."""

import os
import signal
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path


class Process:
    """A process in a host. It exits with the host's namespaces at the latest."""

    def __init__(self, entered: subprocess.Popen[bytes], argv: Sequence[str], log: Path) -> None:
        self.argv = tuple(argv)
        self.log = log
        """The file with its output. It can be read from outside the host, for as long as the host exists."""
        self._nsenter = entered
        self._stalled = False
        self._guard: subprocess.Popen[bytes] | None = None
        # If the command has already exited, fall back to the PID of `nsenter`, which has exited too.
        self.pid = child_of(entered) or entered.pid
        """The PID on the machine. `inside_pid` is the one in the host's PID namespace."""

    @property
    def inside_pid(self) -> int:
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(next(line for line in status.splitlines() if line.startswith("NSpid:")).split()[-1])

    @property
    def running(self) -> bool:
        if not self._stalled:
            _continue_if_stopped(self._nsenter)  # A stopped `nsenter` would hide the exit of its child.
        return self._nsenter.poll() is None

    def kill9(self) -> None:
        """Send SIGKILL, and wait until the process is gone."""
        self._signal(signal.SIGKILL)
        self._release_guard()
        wait_for_all([self._nsenter])

    def terminate(self) -> None:
        self._signal(signal.SIGTERM)

    def interrupt(self) -> None:
        self._signal(signal.SIGINT)

    def stall(self) -> None:
        """Stop the process with SIGSTOP until `resume`."""
        if self._guard is None and self._nsenter.poll() is None:
            self._stalled = True
            # If this Python process is killed, the guard continues `nsenter`, so that the child is reaped.
            argv = ["sh", "-c", f"cat; kill -CONT {self._nsenter.pid}"]
            self._guard = subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True)
            self._signal(signal.SIGSTOP)

    def resume(self) -> None:
        if self._stalled:
            self._signal(signal.SIGCONT)
            self._release_guard()

    def _release_guard(self) -> None:
        self._stalled = False
        if self._guard is not None:
            self._guard.communicate()
            self._guard = None
        _continue_if_stopped(self._nsenter)

    def wait(self, timeout: float) -> int:
        """The exit status, negative for a signal. Raises `subprocess.TimeoutExpired` after `timeout` seconds."""
        return self._nsenter.wait(timeout)

    def _signal(self, number: signal.Signals) -> None:
        if self._nsenter.poll() is None:
            try:
                os.kill(self.pid, number)
            except ProcessLookupError:
                wait_for_all([self._nsenter])


def read_proc(path: str) -> str:
    try:
        return Path(path).read_text().strip()
    except OSError:
        return ""


def children(pid: int) -> list[int]:
    """The PIDs of a process's children. Empty if the process has exited."""
    return [int(child) for child in read_proc(f"/proc/{pid}/task/{pid}/children").split()]


def child_of(process: subprocess.Popen[bytes]) -> int | None:
    """Wait for the PID of the child that `nsenter` or `unshare` forks. None if the parent has exited."""
    while process.poll() is None:
        if forked := children(process.pid):
            return forked[0]
        time.sleep(0.001)
    return None


def _continue_if_stopped(entered: subprocess.Popen[bytes]) -> None:
    """Send SIGCONT to `nsenter` if it has stopped itself, because it reaps nothing while it is stopped."""
    if entered.poll() is None and read_proc(f"/proc/{entered.pid}/stat").rpartition(") ")[2].startswith("T"):
        with suppress(ProcessLookupError):
            os.kill(entered.pid, signal.SIGCONT)


def wait_for_all(processes: Sequence[subprocess.Popen[bytes]]) -> None:
    """Wait until all these processes have exited. A PID namespace lasts until all its processes are reaped."""
    remaining = list(processes)
    while remaining:
        for process in remaining:
            _continue_if_stopped(process)
        with suppress(subprocess.TimeoutExpired):
            remaining[0].wait(0.05)
        remaining = [process for process in remaining if process.poll() is None]
