"""Finds out whether packets go through a slow version of wireguard-go."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable

from smeg.edges.system.listeners import listener_at
from smeg.edges.wireguard.programs import FIRST_FAST_VERSION, Version, choose_program, socket_path, version

_VERSION = re.compile(r"(\d{1,9})\.(\d{1,9})\.(\d{1,9})")


def slow_version(program: str, reported: Iterable[str]) -> tuple[str, bool]:
    """Returns two values. The first is the oldest version that the daemon has reported for its interfaces, or that
    would run a new interface, if it is slow, and otherwise empty. The second is whether a faster version is installed:
    a process keeps running when its program is replaced or the daemon restarts."""
    newest = version(choose_program(program))
    running = [(int(found[1]), int(found[2]), int(found[3])) for found in map(_VERSION.fullmatch, reported) if found]
    oldest = min(running, default=newest)
    if oldest is None or oldest >= FIRST_FAST_VERSION:
        return "", False
    return version_text(oldest), newest is not None and newest >= FIRST_FAST_VERSION


def version_text(found: Version | None) -> str:
    return ".".join(map(str, found or ()))


def running_version(interface: str) -> Version | None:
    """The version of the wireguard-go that runs an interface. None for an interface of the kernel, and if this
    user may not look at the process.

    Only the daemon may call this: it runs a program of the daemon's choice, which has to stay in the daemon's sandbox.
    """
    try:
        pid, user = listener_at(socket_path(interface))
        # The process has chosen its program itself, so that program must not run with more rights than the process.
        other_user = user if user.uid != os.geteuid() else None
        with open(f"/proc/{pid}/exe", "rb") as program:
            return version(f"/proc/self/fd/{program.fileno()}", other_user, [program.fileno()])
    except OSError:
        return None
