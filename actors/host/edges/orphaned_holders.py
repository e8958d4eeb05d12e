"""Finds and signals *orphans*: holders (`table_holder.py`) that have outlived their daemon, or its Host actor.

An orphan ends by itself, unless it hangs. Only it can change its copies of the tables, which may block traffic.
"""

import errno
import os
import signal
from pathlib import Path

from actors.host.edges import table_holder
from actors.host.packet_path import EXIT_CHAINS
from smeg.edges.system.other_process import OtherProcess
from smeg.model.host_setup.nft_text import TABLE

_EXIT_SECONDS = 5.0
_LIFT_ATTEMPTS = 50
_SECONDS_PER_LIFT = 0.1
NO_NFTABLES = (errno.EPERM, errno.EPROTONOSUPPORT, errno.EINVAL, errno.EOPNOTSUPP)
"""The kernel has no nftables, or this process may not use it."""


def find_orphans(own_holder: int | None = None) -> dict[OtherProcess, set[str]]:
    """The orphans in this network namespace, with the tables of which they have a copy. Raises `OSError`."""
    try:
        names = table_holder.table_handles()
    except OSError as error:
        if error.errno in NO_NFTABLES:
            return {}
        raise

    orphans: dict[OtherProcess, set[str]] = {}
    for table, pid in map(table_holder.parse_copy_name, names):
        process = OtherProcess.find(pid) if pid and pid != own_holder else None
        if process is not None and _is_orphan(pid):
            orphans.setdefault(process, set()).add(table)
    return orphans


def kill_orphan(orphan: OtherProcess) -> None:
    """Raises `OSError`."""
    try:
        has_ended = orphan.signal_and_wait(signal.SIGKILL, _EXIT_SECONDS)
    except PermissionError:
        has_ended = False
    if not has_ended:
        raise OSError(f"process {orphan.pid}, which holds the tables of an earlier daemon, cannot be killed")


def lift_in_orphan(orphan: OtherProcess) -> bool:
    """Have the exit chains deleted from an orphan's copy. Returns whether they are gone. Raises `OSError`."""
    copy = table_holder.copy_name(TABLE, orphan.pid)
    for _ in range(_LIFT_ATTEMPTS):
        if table_holder.chains_of(copy).isdisjoint(EXIT_CHAINS):
            return True
        orphan.signal_and_wait(table_holder.LIFT_SIGNAL, _SECONDS_PER_LIFT)
    return False


def _is_orphan(pid: int) -> bool:
    """False for the holder of another running daemon, and for a PID that comes from another PID namespace."""
    try:
        command = Path(f"/proc/{pid}/cmdline").read_bytes()
        status = Path(f"/proc/{pid}/status").read_bytes()
    except FileNotFoundError, ProcessLookupError:
        return False
    _, is_holder, arguments = command.partition(os.fsencode(f"/{Path(table_holder.__file__).name}\0"))
    if not is_holder:
        return False
    daemon = arguments.partition(b"\0")[0]
    parent = status.partition(b"\nPPid:")[2].split()[0]
    return parent != daemon or int(parent) == os.getpid()
