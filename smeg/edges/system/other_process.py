"""Signals and waits for a process that is not a child. PIDs are reused, so its start time is part of its identity.

`os.pidfd_open` would do this as well, but not every build of Python has it.
"""

import os
import signal
import time
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

_POLL_SECONDS = 0.02


class OtherProcess(Struct, frozen=True):
    pid: int
    _start_time: str

    @classmethod
    def find(cls, pid: int) -> OtherProcess | None:
        start_time = _start_time_of(pid)
        return None if start_time is None else cls(pid, start_time)

    @property
    def is_running(self) -> bool:
        return _start_time_of(self.pid) == self._start_time

    def signal_and_wait(self, signal_number: signal.Signals, seconds: float) -> bool:
        """Send a signal, and wait up to `seconds` for the process to exit. Returns whether it has exited."""
        if self.is_running:
            with suppress(ProcessLookupError):
                os.kill(self.pid, signal_number)
        deadline = time.monotonic() + seconds
        while self.is_running:
            if time.monotonic() > deadline:
                return False
            time.sleep(_POLL_SECONDS)
        return True


def is_busy(pid: int) -> bool:
    """Whether a thread of the process is running, or is waiting for the CPU (R) or the disk (D)."""
    with suppress(FileNotFoundError, ProcessLookupError):
        return any(_stat(thread)[:1] in (["R"], ["D"]) for thread in Path(f"/proc/{pid}/task").iterdir())
    return False


def _start_time_of(pid: int) -> str | None:
    """When a process started, in clock ticks since boot. None if it has ended, also as a zombie (Z)."""
    fields = _stat(Path(f"/proc/{pid}"))
    return fields[19] if fields and fields[0] not in "ZX" else None


def _stat(folder: Path) -> list[str]:
    """The fields of proc_pid_stat(5), from the state on. Empty if the process is gone."""
    try:
        # The name of the program, in parentheses, may itself contain spaces and parentheses.
        return (folder / "stat").read_text(errors="replace").rpartition(")")[2].split()
    except FileNotFoundError, ProcessLookupError:
        return []
