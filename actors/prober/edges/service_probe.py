"""Makes one attempt of a service address's health check, on a non-blocking socket: a TCP connect, and perhaps a GET.

It connects to this host's own mesh address, where users arrive. On loopback, Docker's proxy would accept connections
for a dead container.
"""

from __future__ import annotations

import errno
import os
import re
import select
import socket

from actors.prober.service_monitor import CHECK_TIMEOUT, NO_ADDRESS
from smeg import messages as m

MAX_RESPONSE_BYTES = 64 * 1024
"""A response is read to its end, but no further than this. Closing earlier makes some servers log an error."""
_STATUS_LINE = re.compile(rb"HTTP/1\.[01] (\d{3})\b")
_HTTP_PORT = 80


class ServiceProbe:
    """One attempt of a health check (`actors.prober.service_monitor.Probe`). `fault` is the result if the attempt
    ended now, and is empty for a healthy service."""

    def __init__(self, check: m.ServiceCheck) -> None:
        self._check = check
        self._socket: socket.socket | None = None
        self._is_connected = False
        self._response = b""
        self.fault = self._describe(f"got no connection within {CHECK_TIMEOUT:.0f} s")
        try:
            self._connect()
        except OSError as error:
            self._fail(error)

    def poll(self) -> bool:
        try:
            if self._socket is not None and not self._is_connected:
                self._finish_connecting(self._socket)
            if self._socket is not None and self._is_connected:
                self._read_response(self._socket)
        except BlockingIOError:
            pass  # The rest of the response has not arrived yet.
        except OSError as error:
            self._fail(error)
        return self._socket is None

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _connect(self) -> None:
        target = str(self._check.target)
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            # If the host lacked the address, an unbound socket would connect by the default route.
            self._socket.bind((target, 0))
        except OSError as error:
            if error.errno != errno.EADDRNOTAVAIL:
                raise
            self.fault = NO_ADDRESS
            self.close()
            return
        code = self._socket.connect_ex((target, self._check.port))
        if code not in (0, errno.EINPROGRESS):
            raise OSError(code, os.strerror(code))

    def _finish_connecting(self, sock: socket.socket) -> None:
        poller = select.poll()
        poller.register(sock, select.POLLOUT)
        if not poller.poll(0):
            return
        if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        if sock.getsockname() == (str(self._check.target), self._check.port):
            # The kernel chose the service's port as the source, so it was free, and the socket has reached itself.
            raise OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))

        self._is_connected = True
        if not self._check.path:
            self.fault = ""
            self.close()
            return
        self.fault = self._describe(f"got no HTTP status within {CHECK_TIMEOUT:.0f} s")
        # The request is far smaller than the buffer of a new socket.
        sock.sendall(_request(self._check))

    def _read_response(self, sock: socket.socket) -> None:
        while len(self._response) < MAX_RESPONSE_BYTES:
            received = sock.recv(MAX_RESPONSE_BYTES)
            if not received:
                break
            self._response += received
            if status := _final_status(self._response):
                self.fault = "" if 200 <= status < 400 else self._describe(f"got the HTTP status {status}")
        if _final_status(self._response) is None:
            if self._response:
                self.fault = self._describe("got an answer without an HTTP status")
            else:
                self.fault = self._describe("got no answer before the connection was closed")
        self.close()

    def _fail(self, error: OSError) -> None:
        # A reset after the status does not change the result.
        if _final_status(self._response) is None:
            self.fault = self._describe(f"failed: {error.strerror}")
        self.close()

    def _describe(self, seen: str) -> str:
        return f"its check of port {self._check.port} {seen}"


def _request(check: m.ServiceCheck) -> bytes:
    host = check.host if check.port == _HTTP_PORT else f"{check.host}:{check.port}"
    lines = (f"GET {check.path} HTTP/1.1", f"Host: {host}", "User-Agent: smegmesh-check", "Connection: close")
    return "".join(f"{line}\r\n" for line in (*lines, "")).encode()


def _final_status(response: bytes) -> int | None:
    """The status of the response, after any interim ones (1xx). None if it has none so far."""
    for head in response.split(b"\r\n\r\n"):
        line = _STATUS_LINE.match(head)
        if line is None:
            return None
        if int(line[1]) >= 200:
            return int(line[1])
    return None
