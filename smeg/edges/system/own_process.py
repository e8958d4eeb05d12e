"""Reports the privileges and resource usage of this process, and raises its limit of open files."""

import contextlib
import os
import pwd
import resource
from pathlib import Path

from smeg.commands.node import DaemonPrivileges
from smeg.edges.system.daemon_user import CAPABILITIES, own_capabilities
from smeg.model.process_usage import ProcessUsage

OPEN_FILES = 65536
"""Enough for twice the gossip connection limit, because new connections may arrive before old ones are closed. libzmq
aborts the process if it runs out of file descriptors."""


def own_resource_usage() -> ProcessUsage:
    """The resident memory in bytes (0 if /proc cannot be read), and the CPU seconds since the start."""
    used = resource.getrusage(resource.RUSAGE_SELF)
    try:
        pages = int(Path("/proc/self/statm").read_text().split()[1])
    except OSError, ValueError, IndexError:
        pages = 0
    return ProcessUsage(pages * resource.getpagesize(), used.ru_utime + used.ru_stime)


def raise_open_file_limit() -> int:
    """Raise the soft limit (often 1,024) to `OPEN_FILES`, or as far as permitted. Returns the new limit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    target = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
    if soft != resource.RLIM_INFINITY and soft < target:
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (target, hard))
    soft = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return OPEN_FILES if soft == resource.RLIM_INFINITY else soft


def own_privileges(has_helper: bool, why_root: str | None) -> DaemonPrivileges:
    """`has_helper` says whether a separate process does the work that needs root. `why_root` is the reason why the
    daemon has stayed root although its service asks for another user."""
    try:
        user = pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        user = str(os.geteuid())
    capabilities = own_capabilities(CAPABILITIES)
    return DaemonPrivileges(user=user, capabilities=capabilities, helper=has_helper, why_root=why_root or "")
