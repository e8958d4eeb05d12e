"""Connects to a Unix socket, and identifies the process that listens on it: `SO_PEERCRED` in unix(7)."""

import socket
import struct
from pathlib import Path
from typing import NamedTuple

from smeg.edges.system.daemon_user import User
from smeg.edges.system.sockets import closed_on_error

_CREDENTIALS = struct.Struct("iII")


class Listener(NamedTuple):
    pid: int
    """0 if the process is in another PID namespace."""
    user: User


def listener_of(connection: socket.socket) -> Listener:
    pid, uid, gid = _CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
    return Listener(pid, User(uid, gid))


def connect_to(path: Path | str, timeout: float = 1.0) -> socket.socket:
    """Raises `OSError`."""
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    with closed_on_error(connection):
        connection.settimeout(timeout)
        connection.connect(str(path))
    return connection


def listener_at(path: Path) -> Listener:
    """Raises `OSError`."""
    with connect_to(path) as connection:
        return listener_of(connection)
