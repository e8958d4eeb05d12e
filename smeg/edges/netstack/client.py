"""Connects and pings through the Unix socket of a daemon with userspace networking."""

from __future__ import annotations

import errno
import socket
import time
from functools import partial

from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.proxy_requests import PING, PING_TEST, REFUSED, WANTS_TCP, read_head
from smeg.edges.system.sockets import closed_on_error


def read_exactly(connection: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        if not (chunk := connection.recv(count - len(data))):
            raise OSError(errno.ECONNRESET, "The connection was closed")
        data += chunk
    return data


def connect_in_mesh(
    path: str, to: Endpoint, seconds: float, method: str = "CONNECT", is_probe: bool = False
) -> socket.socket:
    """A probe carries no data, and is not retried. Raises `OSError`, of the same class as a direct connection would."""
    with socket.socket(socket.AF_UNIX) as daemon:
        daemon.settimeout(seconds)
        daemon.connect(path)
        header = "" if is_probe else f"{WANTS_TCP}\r\n"
        daemon.sendall(f"{method} {to} HTTP/1.1\r\n{header}\r\n".encode(errors="replace"))
        # The daemon passes the connection as a socket. For a probe it passes none, and answers on this one.
        first_byte, passed, _, _ = socket.recv_fds(daemon, bufsize=1, maxfds=1)
        connection = socket.socket(fileno=passed[0] if passed else daemon.detach())

    with closed_on_error(connection):
        connection.settimeout(seconds)
        already_read = b"" if passed else first_byte
        head = read_head(partial(read_exactly, connection), already_read)
        status_line = head.decode().splitlines()[0]
        _, status, reason = status_line.split(" ", 2)
        if status != "200":
            raise OSError(_error_number(status, reason), reason)
    return connection


def _error_number(status: str, reason: str) -> int:
    if reason == REFUSED:
        return errno.ECONNREFUSED
    if status == "504":  # Gateway Timeout.
        return errno.ETIMEDOUT
    return errno.EHOSTUNREACH


def ping_in_mesh(path: str, address: str, seconds: float, is_self_test: bool) -> float:
    """The RTT in seconds, including the way through the daemon. Raises `OSError`."""
    began = time.monotonic()
    method = PING_TEST if is_self_test else PING
    connect_in_mesh(path, Endpoint(address, 1), seconds, method, is_probe=True).close()
    return time.monotonic() - began
