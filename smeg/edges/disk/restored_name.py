"""Reads and writes `name` in the state folder: this node's name from before it was restored on another host.

The daemon uses it if the configuration sets no name. The file is not written if the new host has the same name.
"""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from pathlib import Path

from smeg.config.configuration import defaults
from smeg.edges.disk.files import PRIVATE_FILE, write_file

FILE = "name"
_MAX_BYTES = 64


def write_restored_name(folder: Path, name: str) -> None:
    """Raises `LocalError` (`store-failed`)."""
    if name and name != defaults(socket.gethostname(), root=True, environ=os.environ).name:
        write_file(folder / FILE, f"{name}\n".encode(), PRIVATE_FILE)


def read_restored_name(folder: Path) -> str:
    """Empty if the file is missing or unreadable."""
    with suppress(OSError, UnicodeDecodeError), open(folder / FILE, "rb") as file:
        return file.read(_MAX_BYTES).decode().strip()
    return ""
