"""Makes one attempt of a service address's health check, on non-blocking sockets: a TCP connection, or an HTTP GET.

It connects to this host's own mesh address, where users arrive. At 127.0.0.1, Docker's proxy would accept connections
for a dead container. The steps are generators that yield whenever they would block.
"""

import errno
import os
import re
import select
import socket
import time
from collections.abc import Callable, Generator
from contextlib import suppress
from functools import cache
from math import inf
from typing import TYPE_CHECKING
from urllib.parse import urlsplit, urlunsplit

from actors.prober.service_monitor import CHECK_TIMEOUT, NO_ADDRESS
from smeg import messages as m
from smeg.edges.system.http_messages import HttpError, HttpRequest, header_value
from smeg.model.settings.health_checks import HTTPS_PORT
from smeg.util.replacing import replace

if TYPE_CHECKING:
    import ssl

MAX_RESPONSE_BYTES = 64 * 1024
"""A response is read to its end, but no further than this. Closing earlier makes some servers log an error."""
MAX_REDIRECTS = 3
LOOPBACK_SECONDS = 0.15
"""The wait for a connection from loopback. If Docker forwards the port, the kernel drops it without an error."""
_LOOPBACK = "127.0.0.1"
_REQUEST_TARGET = re.compile(r"/[!-~]{0,2047}")
_HTTP_PORT = 80
type _Steps[Result] = Generator[None, None, Result]


class ServiceProbe:
    """One attempt of a health check (`actors.prober.service_monitor.Probe`). `fault` is the result if the attempt
    ended now, and is empty for a healthy service. With `must_react`, an accepted connection alone is no success."""

    def __init__(self, check: m.ServiceCheck, must_react: bool) -> None:
        self._check = check
        """A redirect replaces it."""
        self._must_react = must_react
        self._received_bytes = 0
        self.fault, self.is_waiting = "", False
        self._steps = self._attempt()
        self.poll()

    def poll(self) -> bool:
        for _ in self._steps:
            return False
        return True

    def close(self) -> None:
        self._steps.close()

    def _attempt(self) -> _Steps[None]:
        try:
            yield from self._get_with_redirects() if self._check.path else self._await_reaction()
        except OSError as error:
            if error.errno == errno.EADDRNOTAVAIL:
                self.fault, self.is_waiting = NO_ADDRESS, False
            else:
                # OpenSSL's `reason` is its message without the place in the source code.
                self._set_fault(f"failed: {getattr(error, 'reason', None) or error.strerror or error}")

    def _await_reaction(self) -> _Steps[None]:
        try:
            # MariaDB and fail2ban block an address whose connections end without a login, but never loopback.
            sock = yield from self._connect(_LOOPBACK, LOOPBACK_SECONDS)
        except OSError:
            sock = yield from self._connect(str(self._check.target))

        with sock:
            if self._must_react:
                self._set_timeout_fault("reaction")
            else:
                self._set_success()
            # The kernel accepts for a hung process too, but only a running one greets, or closes in return.
            with suppress(OSError):  # A reset is a reaction.
                sock.shutdown(socket.SHUT_WR)
                yield from _when_ready(lambda: sock.recv(MAX_RESPONSE_BYTES))
            self._set_success()

    def _get_with_redirects(self) -> _Steps[None]:
        for _ in range(1 + MAX_REDIRECTS):
            location = yield from self._get()
            redirected = _redirected(self._check, location)
            if redirected is None:
                return
            self._check = redirected

    def _get(self) -> _Steps[str]:
        """Returns the location to which the server redirects, or nothing."""
        sock = yield from self._connect(str(self._check.target))
        try:
            if self._check.uses_tls:
                self._set_timeout_fault("TLS handshake")
                sock = _tls_context().wrap_socket(sock, server_hostname=self._check.host, do_handshake_on_connect=False)
                yield from _when_ready(sock.do_handshake)
            return (yield from self._exchange(sock))
        finally:
            sock.close()

    def _exchange(self, sock: socket.socket) -> _Steps[str]:
        self._set_timeout_fault("HTTP status")
        self._received_bytes = 0
        request = _request(self._check)
        sock.sendall(request.data)  # It is far smaller than the buffer of a new socket.
        try:
            # A script may send only a status line, so the end of the stream also ends the head.
            response = yield from _when_ready(lambda: request.read_response(lambda: self._receive(sock) or b"\r\n"))
        except HttpError:
            if self._received_bytes:
                self._set_fault("got no valid HTTP status and headers")
            else:
                self._set_fault("got no answer before the connection was closed")
            return ""

        if response.status_code >= 400:
            self._set_fault(f"got the HTTP status {response.status_code}")
        else:
            self._set_success()
        with suppress(OSError):  # A reset after the status does not change the result.
            while (yield from _when_ready(lambda: self._receive(sock))):
                pass
        return header_value(response, "Location") if 300 <= response.status_code < 400 else ""

    def _connect(self, source: str, seconds: float = inf) -> _Steps[socket.socket]:
        self._set_timeout_fault("connection")
        target = str(self._check.target), self._check.port
        with socket.socket() as test:
            test.bind((target[0], 0))  # If the host lacked the address, the connection would take the default route.

        sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            sock.bind((source, 0))
            with suppress(BlockingIOError):
                sock.connect(target)
            yield from _until_connected(sock, time.monotonic() + seconds)
            if sock.getsockname() == target:
                # The kernel chose the service's port as the source, so it was free, and the socket has reached itself.
                raise OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))
        except BaseException:
            sock.close()
            raise
        return sock

    def _receive(self, sock: socket.socket) -> bytes:
        if self._received_bytes >= MAX_RESPONSE_BYTES:
            return b""
        data = sock.recv(MAX_RESPONSE_BYTES)
        self._received_bytes += len(data)
        return data

    def _set_timeout_fault(self, awaited: str) -> None:
        self._set_fault(f"got no {awaited} within {CHECK_TIMEOUT:.0f} s")
        self.is_waiting = True

    def _set_fault(self, seen: str) -> None:
        self.fault = f"its check of port {self._check.port} {seen}"
        self.is_waiting = False

    def _set_success(self) -> None:
        self.fault, self.is_waiting = "", False


def _until_connected(sock: socket.socket, deadline: float) -> _Steps[None]:
    poller = select.poll()
    poller.register(sock, select.POLLOUT)
    while not poller.poll(0):
        if time.monotonic() >= deadline:
            raise TimeoutError
        yield
    if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        raise OSError(code, os.strerror(code))


def _when_ready[Result](operation: Callable[[], Result]) -> _Steps[Result]:
    import ssl  # Not at the top: it costs memory, and most daemons provide no service.

    while True:
        with suppress(BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            return operation()
        yield


@cache
def _tls_context() -> ssl.SSLContext:
    """It verifies no certificate: the server is on this host, and the check sends no secret."""
    import ssl

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def _request(check: m.ServiceCheck) -> HttpRequest:
    default_port = HTTPS_PORT if check.uses_tls else _HTTP_PORT
    host = check.host if check.port == default_port else f"{check.host}:{check.port}"
    return HttpRequest("GET", check.path, {"Host": host, "User-Agent": "smegmesh-check", "Connection": "close"})


def _redirected(check: m.ServiceCheck, location: str) -> m.ServiceCheck | None:
    """The check of `location`, if that is HTTPS at the service's name and one of its ports."""
    try:
        url = urlsplit(location)
        port = HTTPS_PORT if url.port is None else url.port
    except ValueError:
        return None
    path = urlunsplit(("", "", url.path or "/", url.query, ""))
    is_service = url.hostname == check.host.lower() and any(port in each for each in check.served_ports)
    if url.scheme == "https" and is_service and _REQUEST_TARGET.fullmatch(path):
        return replace(check, port=port, path=path, uses_tls=True)
    return None
