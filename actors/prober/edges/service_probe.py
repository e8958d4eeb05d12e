"""Makes one attempt of a service address's health check, on a non-blocking socket: a TCP connect, and perhaps a GET.

It connects to this host's own mesh address, where users arrive. On loopback, Docker's proxy would accept connections
for a dead container.
"""

from __future__ import annotations

import errno
import os
import select
import socket

from actors.prober.service_monitor import CHECK_TIMEOUT, NO_ADDRESS
from smeg import messages as m
from smeg.edges.system.http_messages import HttpError, HttpRequest

MAX_RESPONSE_BYTES = 64 * 1024
"""A response is read to its end, but no further than this. Closing earlier makes some servers log an error."""
_HTTP_PORT = 80


class ServiceProbe:
    """One attempt of a health check (`actors.prober.service_monitor.Probe`). `fault` is the result if the attempt
    ended now, and is empty for a healthy service."""

    def __init__(self, check: m.ServiceCheck) -> None:
        self._check = check
        self._socket: socket.socket | None = None
        self._request: HttpRequest | None = None
        """Set once the socket is connected."""
        self._received_bytes = 0
        self._has_status = False
        self.fault = self._describe(f"got no connection within {CHECK_TIMEOUT:.0f} s")
        try:
            self._connect()
        except OSError as error:
            self._fail(error)

    def poll(self) -> bool:
        try:
            if self._socket is not None and self._request is None:
                self._finish_connecting(self._socket)
            if self._socket is not None and self._request is not None:
                self._read_response(self._socket, self._request)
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

        if not self._check.path:
            self.fault = ""
            self.close()
            return
        self.fault = self._describe(f"got no HTTP status within {CHECK_TIMEOUT:.0f} s")
        self._request = _request(self._check)
        # The request is far smaller than the buffer of a new socket.
        sock.sendall(self._request.data)

    def _read_response(self, sock: socket.socket, request: HttpRequest) -> None:
        if not self._has_status:
            self._read_status(sock, request)
        while self._has_status and self._receive(sock):
            pass
        self.close()

    def _read_status(self, sock: socket.socket, request: HttpRequest) -> None:
        try:
            # A script may send only a status line, so the end of the stream also ends the head.
            status = request.read_response(lambda: self._receive(sock) or b"\r\n").status_code
        except HttpError:
            if self._received_bytes:
                self.fault = self._describe("got no valid HTTP status and headers")
            else:
                self.fault = self._describe("got no answer before the connection was closed")
            return
        self._has_status = True
        self.fault = "" if status < 400 else self._describe(f"got the HTTP status {status}")

    def _receive(self, sock: socket.socket) -> bytes:
        if self._received_bytes >= MAX_RESPONSE_BYTES:
            return b""
        data = sock.recv(MAX_RESPONSE_BYTES)
        self._received_bytes += len(data)
        return data

    def _fail(self, error: OSError) -> None:
        # A reset after the status does not change the result.
        if not self._has_status:
            self.fault = self._describe(f"failed: {error.strerror}")
        self.close()

    def _describe(self, seen: str) -> str:
        return f"its check of port {self._check.port} {seen}"


def _request(check: m.ServiceCheck) -> HttpRequest:
    host = check.host if check.port == _HTTP_PORT else f"{check.host}:{check.port}"
    return HttpRequest("GET", check.path, {"Host": host, "User-Agent": "smegmesh-check", "Connection": "close"})
