"""Manages wireguard-go's control sockets in /run/wireguard, in the root helper. The folder stays root's.

wireguard-go exits when the owner or mode of its socket changes, so the socket of a running process is left alone.
"""

import os
import signal
import socket
import stat
from contextlib import suppress

from smeg.edges.system.daemon_user import User
from smeg.edges.system.listeners import connect_to, listener_at
from smeg.edges.system.other_process import OtherProcess
from smeg.edges.wireguard.programs import SOCKET_FOLDER, STOP_SECONDS, socket_path


def bind(interface: str, user: User) -> int:
    """The descriptor of a new socket whose file belongs to the user."""
    path = socket_path(interface)
    SOCKET_FOLDER.mkdir(exist_ok=True)
    # wireguard-go watches the file of its socket, which needs search permission on the folder.
    SOCKET_FOLDER.chmod(SOCKET_FOLDER.stat().st_mode | stat.S_IXOTH)
    path.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as bound:
        bound.bind(str(path))
        path.chmod(0o600)
        os.chown(path, *user)
        return bound.detach()


def connect(interface: str) -> int:
    return connect_to(socket_path(interface)).detach()


def remove(interface: str) -> None:
    """Remove the socket file. If a root process listens there, terminate it first."""
    path = socket_path(interface)
    # A process that accepts no connection has exited, or exits when the file is removed.
    with suppress(FileNotFoundError, ConnectionError, BlockingIOError):
        listener = listener_at(path)
        process = OtherProcess.find(listener.pid) if listener.user.uid == 0 else None
        if process is not None and not process.signal_and_wait(signal.SIGTERM, STOP_SECONDS):
            process.signal_and_wait(signal.SIGKILL, STOP_SECONDS)
    path.unlink(missing_ok=True)
