"""Serves the metrics page by HTTP/1.1 at one address. There is only `GET /metrics`, with one request per connection.

The server never waits. Its owner makes the page when `serve` returns that a client wants it. At a loopback address,
only requests to a loopback name are answered. Otherwise a web page could make a browser read the metrics (DNS
rebinding).
"""

from __future__ import annotations

import re
import select
import socket
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address, ip_address

from smeg.answers.exposition import CONTENT_TYPE
from smeg.errors import LocalError

MAX_CONNECTIONS = 16
"""One more connection ends the oldest."""
CONNECTION_TIMEOUT = 10.0
"""seconds that a connection may last in total."""
MAX_REQUEST = 8 * 1024
"""bytes."""
_BACKLOG = 64
_HOST = re.compile(r"\[(?P<v6>[0-9a-fA-F:.]+)\](:[0-9]*)?|(?P<name>[^:\[\]]+)(:[0-9]*)?")
_REASONS = {200: "OK", 400: "Bad Request", 403: "Forbidden", 404: "Not Found", 405: "Method Not Allowed",
            503: "Service Unavailable"}  # fmt: skip


@dataclass(slots=True)
class _Connection:
    socket: socket.socket
    since: float
    unread: bytearray = field(default_factory=bytearray)
    unsent: bytearray = field(default_factory=bytearray)
    awaits_page: bool = False
    head: bool = False
    """Whether the client asked for the page without its content."""


class MetricsServer:
    """Listens from construction to `close`. With `port` 0 a free port is taken. Raises `LocalError`:
    `metrics-unusable`."""

    def __init__(self, address: IPv4Address | IPv6Address, port: int) -> None:
        self._loopback = address.is_loopback
        self._connections: dict[int, _Connection] = {}
        self._listener = _listen(address, port)
        self.port: int = self._listener.getsockname()[1]
        self.endpoint = f"[{address}]:{self.port}" if address.version == 6 else f"{address}:{self.port}"
        self._epoll = select.epoll()
        self._epoll.register(self._listener, select.EPOLLIN)

    @property
    def descriptor(self) -> int:
        """Readable when `serve` has something to do."""
        return self._epoll.fileno()

    def serve(self, now: float) -> bool:
        """Read and write as much as is possible now. Returns whether a client waits for the page."""
        for descriptor, events in self._epoll.poll(0):
            connection = self._connections.get(descriptor)
            if descriptor == self._listener.fileno():
                self._accept(now)
            elif connection is not None:
                if events & ~select.EPOLLOUT:
                    self._read(connection)
                if connection.unsent:
                    self._write(connection)
        return any(connection.awaits_page for connection in self._connections.values())

    def answer(self, page: str | None) -> None:
        """Send the page to all clients that wait for it. If there is none, they get an error."""
        for connection in [each for each in self._connections.values() if each.awaits_page]:
            if page is None:
                self._reply(connection, 503, "the daemon is not ready\n")
            else:
                self._reply(connection, 200, page)

    def next_deadline(self) -> float | None:
        return min((connection.since + CONNECTION_TIMEOUT for connection in self._connections.values()), default=None)

    def tick(self, now: float) -> None:
        """End connections that take too long."""
        for connection in [each for each in self._connections.values() if now >= each.since + CONNECTION_TIMEOUT]:
            self._disconnect(connection)

    def close(self) -> None:
        for connection in list(self._connections.values()):
            self._disconnect(connection)
        self._listener.close()
        self._epoll.close()

    def _accept(self, now: float) -> None:
        try:
            sock, _ = self._listener.accept()
        except OSError:
            # The client has gone again, or there is no file descriptor for it. In case it is the latter, end the oldest
            # connection.
            if self._connections:
                self._disconnect(min(self._connections.values(), key=lambda each: each.since))
            return
        sock.setblocking(False)
        if len(self._connections) >= MAX_CONNECTIONS:
            self._disconnect(min(self._connections.values(), key=lambda each: each.since))
        self._connections[sock.fileno()] = _Connection(sock, now)
        self._epoll.register(sock, select.EPOLLIN)

    def _read(self, connection: _Connection) -> None:
        try:
            data = connection.socket.recv(MAX_REQUEST)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data or connection.awaits_page or connection.unsent:
            # The client has gone, or sends more than one request.
            self._disconnect(connection)
            return
        connection.unread += data
        if b"\r\n\r\n" in connection.unread:
            self._handle_request(connection, bytes(connection.unread))
        elif len(connection.unread) > MAX_REQUEST:
            self._reply(connection, 400, "the request is too long\n")

    def _handle_request(self, connection: _Connection, request: bytes) -> None:
        first, *fields = request.partition(b"\r\n\r\n")[0].decode("latin-1").split("\r\n")
        words = first.split(" ")
        if len(words) != 3 or not words[2].startswith("HTTP/1."):
            self._reply(connection, 400, "this is not an HTTP/1.1 request\n")
        elif words[0] not in ("GET", "HEAD"):
            self._reply(connection, 405, "only GET\n")
        elif self._loopback and not _is_loopback(fields):
            self._reply(connection, 403, "use the name localhost, or the address itself\n")
        elif words[1].partition("?")[0] != "/metrics":
            self._reply(connection, 404, "there is only /metrics\n")
        else:
            connection.awaits_page, connection.head = True, words[0] == "HEAD"

    def _reply(self, connection: _Connection, status: int, text: str) -> None:
        connection.awaits_page = False
        content = text.encode()
        kind = CONTENT_TYPE if status == 200 else "text/plain; charset=utf-8"
        head = f"HTTP/1.1 {status} {_REASONS[status]}\r\nContent-Type: {kind}\r\nContent-Length: {len(content)}\r\n"
        extra = "Allow: GET, HEAD\r\n" if status == 405 else ""
        connection.unsent += f"{head}{extra}Connection: close\r\n\r\n".encode()
        connection.unsent += b"" if connection.head else content
        self._epoll.modify(connection.socket, select.EPOLLOUT)
        self._write(connection)

    def _write(self, connection: _Connection) -> None:
        try:
            del connection.unsent[: connection.socket.send(connection.unsent)]
        except BlockingIOError:
            return
        except OSError:
            connection.unsent.clear()
        if not connection.unsent:
            self._disconnect(connection)

    def _disconnect(self, connection: _Connection) -> None:
        del self._connections[connection.socket.fileno()]
        connection.socket.close()


def _is_loopback(fields: list[str]) -> bool:
    """Whether the request has a `Host` field, and every such field names a loopback address or localhost."""
    hosts = [value.strip() for name, _, value in (each.partition(":") for each in fields) if name.lower() == "host"]
    return bool(hosts) and all(map(_names_loopback, hosts))


def _names_loopback(host: str) -> bool:
    match = _HOST.fullmatch(host)
    if match is None:
        return False
    name = match["v6"] or match["name"]
    try:
        return ip_address(name).is_loopback
    except ValueError:
        return name.lower() == "localhost"


def _listen(address: IPv4Address | IPv6Address, port: int) -> socket.socket:
    family = socket.AF_INET6 if address.version == 6 else socket.AF_INET
    sock = socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((str(address), port))
        sock.listen(_BACKLOG)
    except OSError as error:
        sock.close()
        message = f"cannot serve metrics at {address} port {port}: {error.strerror}"
        raise LocalError("metrics-unusable", message, "choose another metricsListen") from error
    return sock
