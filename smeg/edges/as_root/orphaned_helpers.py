"""Kills root helpers that have outlived their daemons.

A helper normally exits right after its daemon. One that hangs would keep its lock and its privileges, and could resume
stale work at any time. Helpers are identified only through /proc, which the daemon's user cannot forge.
"""

from __future__ import annotations

import os
import signal
from pathlib import Path

from smeg.edges.as_root.serving import HELPER_EXIT_SECONDS, PROCESS_NAME
from smeg.edges.system.daemon_user import User
from smeg.edges.system.other_process import OtherProcess

_WAIT_SECONDS = HELPER_EXIT_SECONDS + 1.0


def kill_orphaned_helpers(daemon: User) -> None:
    """Kill each helper whose parent no longer runs as the user `daemon`. Needs root."""
    for pid in (int(name) for name in os.listdir("/proc") if name.isdecimal()):
        if _is_orphaned(pid, daemon) and (helper := OtherProcess.find(pid)) is not None:
            # Resume a stopped helper first, so that it can kill its hooks and exit.
            has_exited = helper.signal_and_wait(signal.SIGCONT, _WAIT_SECONDS)
            # For a moment, a new child of a helper and the helper of a starting daemon look like orphans, too.
            if not has_exited and _is_orphaned(pid, daemon):
                helper.signal_and_wait(signal.SIGKILL, _WAIT_SECONDS)


def _is_orphaned(pid: int, daemon: User) -> bool:
    process = Path("/proc", str(pid))
    try:
        if (process / "comm").read_bytes() != f"{PROCESS_NAME}\n".encode():
            return False
        return (
            _status_field(process, b"Uid") == 0
            # With a symlink, any user can give the helper's name to a setuid program.
            and (process / "exe").readlink().name.startswith("python")
            # A container has its own daemon, with another user.
            and (process / "ns/pid").readlink() == Path("/proc/self/ns/pid").readlink()
            and _status_field(Path("/proc", str(_status_field(process, b"PPid"))), b"Uid") != daemon.uid
        )
    except (FileNotFoundError, ProcessLookupError, PermissionError):
        # The process has exited, or has privileges that a helper of this service cannot have.
        return False


def _status_field(process: Path, field: bytes) -> int:
    """The first number in a field of proc_pid_status(5)."""
    return int((process / "status").read_bytes().partition(b"\n" + field + b":")[2].split()[0])
