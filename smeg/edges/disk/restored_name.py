"""Reads and writes `name` in the state folder: this node's name from before it was restored on another host.

The daemon uses it if the configuration sets no name. The file is not written if the new host has the same name.
"""

import os
import socket
from pathlib import Path

from smeg.config.configuration import defaults
from smeg.edges.disk.loader import load, remove, save, single_line
from smeg.edges.disk.state_files import RESTORED_NAME
from smeg.model.storage.damage import Damage
from smeg.util.dns_labels import is_label

FILE = RESTORED_NAME.name


def write_restored_name(folder: Path, name: str) -> None:
    """Raises `LocalError` (`store-failed`)."""
    if not name:
        return
    # The default name comes from the host name alone. `root` and `environ` only choose the default folders.
    default_name = defaults(socket.gethostname(), root=True, environ=os.environ).name
    if name != default_name:
        save(folder, RESTORED_NAME, _parse, f"{name}\n".encode())


def load_restored_name(folder: Path) -> tuple[str | None, Damage | None]:
    return load(folder, RESTORED_NAME, _parse)


def remove_restored_name(folder: Path) -> None:
    """Raises `LocalError` (`store-failed`)."""
    remove(folder, RESTORED_NAME, _parse)


def _parse(data: bytes) -> str:
    if not is_label(name := single_line(data).strip()):
        raise ValueError("it contains no valid name")
    return name
