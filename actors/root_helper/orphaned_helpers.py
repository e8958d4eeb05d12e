"""Kills root helpers that have outlived their daemons.

A *helper* is the child process that keeps root's privileges for the unprivileged daemon. It normally exits right after
its daemon. One that hangs would keep its lock and its privileges, and could resume stale work at any time. Helpers are
identified only through /proc, which the daemon's user cannot forge.
"""

import os
import signal
from pathlib import Path

from actors.root_helper.serving import HELPER_EXIT_SECONDS, PROCESS_NAME
from smeg.edges.system.daemon_user import User
from smeg.edges.system.other_process import OtherProcess

_WAIT_SECONDS = HELPER_EXIT_SECONDS + 1.0


def kill_orphaned_helpers(daemon: User) -> None:
    """Kill each helper whose parent no longer runs as the user `daemon`. Needs root."""
    pids = [int(name) for name in os.listdir("/proc") if name.isdecimal()]
    for pid in pids:
        if not _is_orphaned(pid, daemon):
            continue
        helper = OtherProcess.find(pid)
        if helper is None:
            continue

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
        if _status_field(process, b"Uid") != 0:
            return False
        # With a symlink, any user can give the helper's name to a setuid program.
        if not (process / "exe").readlink().name.startswith("python"):
            return False
        # A container has its own daemon, with another user.
        if (process / "ns/pid").readlink() != Path("/proc/self/ns/pid").readlink():
            return False
        parent = Path("/proc", str(_status_field(process, b"PPid")))
        return _status_field(parent, b"Uid") != daemon.uid
    except FileNotFoundError, ProcessLookupError, PermissionError:
        # The process has exited, or has privileges that a helper of this service cannot have.
        return False


def _status_field(process: Path, field: bytes) -> int:
    """The first number in a field of proc_pid_status(5)."""
    status = (process / "status").read_bytes()
    _, _, after_name = status.partition(b"\n" + field + b":")
    return int(after_name.split()[0])
