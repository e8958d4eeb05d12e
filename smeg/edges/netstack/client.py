"""Connects and pings through the Unix socket of a daemon with userspace networking."""

import errno
import socket
import time
from http import HTTPStatus
from string import punctuation
from urllib.parse import quote

from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.proxy_requests import MAX_HEAD_BYTES, PING, PING_TEST, REFUSED, WANTS_TCP
from smeg.edges.system.http_messages import HttpRequest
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
    target = quote(str(to), safe=punctuation, errors="replace")
    headers = {"Host": target} if is_probe else {"Host": target, **WANTS_TCP}
    request = HttpRequest(method, target, headers, max_head_bytes=MAX_HEAD_BYTES)
    with socket.socket(socket.AF_UNIX) as daemon:
        daemon.settimeout(seconds)
        daemon.connect(path)
        daemon.sendall(request.data)
        # The daemon passes the connection as a socket. For a probe it passes none, and answers on this one.
        first_byte, passed, _, _ = socket.recv_fds(daemon, bufsize=1, maxfds=1)
        connection = socket.socket(fileno=passed[0] if passed else daemon.detach())

    with closed_on_error(connection):
        connection.settimeout(seconds)
        already_read = iter([] if passed else [first_byte])
        # Single bytes are read, because the server's own may follow the response at once.
        response = request.read_response(lambda: next(already_read, b"") or read_exactly(connection, 1))
        if response.status_code != HTTPStatus.OK:
            reason = response.reason.decode()
            raise OSError(_error_number(response.status_code, reason), reason)
    return connection


def _error_number(status: int, reason: str) -> int:
    if reason == REFUSED:
        return errno.ECONNREFUSED
    if status == HTTPStatus.GATEWAY_TIMEOUT:
        return errno.ETIMEDOUT
    return errno.EHOSTUNREACH


def ping_in_mesh(path: str, address: str, seconds: float, is_self_test: bool) -> float:
    """The RTT in seconds, including the way through the daemon. Raises `OSError`."""
    began = time.monotonic()
    method = PING_TEST if is_self_test else PING
    connect_in_mesh(path, Endpoint(address, 1), seconds, method, is_probe=True).close()
    return time.monotonic() - began
