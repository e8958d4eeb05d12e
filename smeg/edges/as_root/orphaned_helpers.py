"""Ends the root helpers that have outlived their daemons for too long.

A helper ends a moment after its daemon. A helper that hangs would keep its lock and its rights, and could go on with
old work at any time. Helpers are recognized by what the kernel says in /proc, where the daemon's user writes nothing.
"""

from __future__ import annotations

import os
import signal
from pathlib import Path

from smeg.edges.as_root.serving import HELPER_END_SECONDS, PROCESS_NAME
from smeg.edges.system.daemon_user import User
from smeg.edges.system.other_process import OtherProcess

_WAIT_SECONDS = HELPER_END_SECONDS + 1.0


def kill_orphaned_helpers(daemon: User) -> None:
    """Needs root. The helpers of running daemons stay."""
    for pid in (int(name) for name in os.listdir("/proc") if name.isdecimal()):
        if _is_leftover(pid, daemon) and (helper := OtherProcess.find(pid)) is not None:
            # A helper that can go on kills its hooks before it ends.
            has_ended = helper.end(signal.SIGCONT, _WAIT_SECONDS)
            # For a moment, a new child of a helper and the helper of a starting daemon look like leftovers, too.
            if not has_ended and _is_leftover(pid, daemon):
                helper.end(signal.SIGKILL, _WAIT_SECONDS)


def _is_leftover(pid: int, daemon: User) -> bool:
    """Whether the process is a root helper whose parent is no longer a daemon."""
    process = Path("/proc", str(pid))
    try:
        if (process / "comm").read_bytes() != f"{PROCESS_NAME}\n".encode():
            return False
        return (
            _number(process, b"Uid") == 0
            # By a link, any user can give the helper's name to a setuid program.
            and (process / "exe").readlink().name.startswith("python")
            # A container has its own daemon, with another user.
            and (process / "ns/pid").readlink() == Path("/proc/self/ns/pid").readlink()
            and _number(Path("/proc", str(_number(process, b"PPid"))), b"Uid") != daemon.uid
        )
    except (FileNotFoundError, ProcessLookupError, PermissionError):
        # The process has ended, or has rights that a helper of this service cannot have.
        return False


def _number(process: Path, field: bytes) -> int:
    """The first number in a field of proc_pid_status(5)."""
    return int((process / "status").read_bytes().partition(b"\n" + field + b":")[2].split()[0])
