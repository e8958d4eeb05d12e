"""Detects slow (outdated) versions of wireguard-go, both running and installed."""

import os
import re
from collections.abc import Iterable

from smeg.edges.system.listeners import listener_at
from smeg.edges.wireguard.programs import FIRST_BATCHING_VERSION, Version, choose_program, query_version, socket_path

_VERSION = re.compile(r"(\d{1,9})\.(\d{1,9})\.(\d{1,9})")


def slow_version(program: str, reported: Iterable[str]) -> tuple[str, bool]:
    """Returns `(version, restart_helps)`. The version is empty unless a slow one is in use.

    The oldest of the versions `reported` by running interfaces counts, or else that of the configured `program`.
    """
    newest_installed = query_version(choose_program(program))
    running = [(int(found[1]), int(found[2]), int(found[3])) for found in map(_VERSION.fullmatch, reported) if found]
    in_use = min(running, default=newest_installed)
    if in_use is None or in_use >= FIRST_BATCHING_VERSION:
        return "", False
    restart_helps = newest_installed is not None and newest_installed >= FIRST_BATCHING_VERSION
    return version_text(in_use), restart_helps


def version_text(found: Version | None) -> str:
    return ".".join(map(str, found or ()))


def running_version(interface: str) -> Version | None:
    """The version of the wireguard-go behind an interface. None for a kernel interface, or without permission.

    Only the daemon may call this: it runs a daemon-controlled binary, which must stay in the daemon's sandbox.
    """
    try:
        pid, user = listener_at(socket_path(interface))
        # The process controls its executable, so run that with no more privileges than the process has.
        other_user = user if user.uid != os.geteuid() else None
        with open(f"/proc/{pid}/exe", "rb") as program:
            return query_version(f"/proc/self/fd/{program.fileno()}", other_user, [program.fileno()])
    except OSError:
        return None
