"""Finds out whether systemd-resolved runs, and whether the programs of this host use it."""

from __future__ import annotations

import shutil
import socket
from contextlib import suppress
from pathlib import Path

FOLDER = Path("/run/systemd/resolve")
"""The folder of resolved. It remains when resolved stops."""
SOCKET = FOLDER / "io.systemd.Resolve"
"""The socket on which resolved listens."""
PROGRAM = "resolvectl"


def has_program() -> bool:
    return shutil.which(PROGRAM) is not None


def listens(path: Path = SOCKET) -> bool:
    """Whether resolved runs."""
    with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as client:
        client.setblocking(False)
        client.connect(str(path))
        return True
    return False


def is_asked(configuration: Path = Path("/etc/resolv.conf"), path: Path = SOCKET) -> bool:
    """Whether the programs of this host use resolved, also for short names, and whether names can be registered there.

    They use it if /etc/resolv.conf is a link to the file that resolved maintains.
    """
    return configuration.resolve() == path.parent / "stub-resolv.conf" and has_program() and listens(path)
