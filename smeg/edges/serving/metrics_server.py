"""Serves the metrics page by HTTP/1.1 at one address. There is only `GET /metrics`, with one request per connection.

The server never waits. Its owner makes the page when `serve` returns that a client wants it. At a loopback address,
only requests to a loopback name are answered. Otherwise a web page could make a browser read the metrics (DNS
rebinding).
"""

from __future__ import annotations

import re
from http import HTTPStatus
from ipaddress import ip_address

from smeg.answers.metrics.exposition import CONTENT_TYPE
from smeg.edges.serving.tcp_server import Address, Connection, TcpServer
from smeg.problems.daemon import METRICS_UNUSABLE

MAX_CONNECTIONS = 16
"""One more connection ends the oldest."""
CONNECTION_TIMEOUT = 10.0
"""Seconds that a connection may last in total."""
MAX_REQUEST_BYTES = 8 * 1024
_END_OF_HEAD = b"\r\n\r\n"
_HOST = re.compile(r"\[(?P<v6>[0-9a-fA-F:.]+)\](:[0-9]*)?|(?P<name>[^:\[\]]+)(:[0-9]*)?")


class MetricsServer(TcpServer):
    """Raises `LocalError`: `metrics-unusable`."""

    def __init__(self, address: Address, port: int) -> None:
        try:
            super().__init__(address, port, MAX_CONNECTIONS, CONNECTION_TIMEOUT)
        except OSError as error:
            message = f"cannot serve metrics at {address} port {port}: {error.strerror}"
            raise METRICS_UNUSABLE.error(message) from error
        self._loopback = address.is_loopback

    def serve(self, now: float) -> bool:
        """Read and write as much as is possible now. Returns whether a client waits for the page."""
        self._poll(self._check_request, lambda source: True, now)
        return any(map(_awaits_page, self.connections))

    def answer(self, page: str | None) -> None:
        """Send the page to all clients that wait for it. If there is none, they get an error."""
        for connection in filter(_awaits_page, self.connections):
            if page is None:
                _respond(connection, HTTPStatus.SERVICE_UNAVAILABLE, "the daemon is not ready\n")
            else:
                _respond(connection, HTTPStatus.OK, page)
            self._write(connection)

    def _check_request(self, connection: Connection) -> None:
        """Refuse a request that is not for the page."""
        head, complete, _ = connection.unread.partition(_END_OF_HEAD)
        first, *fields = head.decode("latin-1").split("\r\n")
        words = first.split(" ")
        if len(connection.unread) > MAX_REQUEST_BYTES:
            _respond(connection, HTTPStatus.BAD_REQUEST, "the request is too long\n")
        elif not complete:
            return
        elif len(words) != 3 or not words[2].startswith("HTTP/1."):
            _respond(connection, HTTPStatus.BAD_REQUEST, "this is not an HTTP/1.1 request\n")
        elif words[0] not in ("GET", "HEAD"):
            _respond(connection, HTTPStatus.METHOD_NOT_ALLOWED, "only GET\n")
        elif self._loopback and not _is_loopback(fields):
            _respond(connection, HTTPStatus.FORBIDDEN, "use the name localhost, or the address itself\n")
        elif words[1].partition("?")[0] != "/metrics":
            _respond(connection, HTTPStatus.NOT_FOUND, "there is only /metrics\n")


def _awaits_page(connection: Connection) -> bool:
    return _END_OF_HEAD in connection.unread and not connection.ended


def _respond(connection: Connection, status: HTTPStatus, text: str) -> None:
    content = text.encode()
    kind = CONTENT_TYPE if status is HTTPStatus.OK else "text/plain; charset=utf-8"
    head = f"HTTP/1.1 {status.value} {status.phrase}\r\nContent-Type: {kind}\r\nContent-Length: {len(content)}\r\n"
    extra = "Allow: GET, HEAD\r\n" if status is HTTPStatus.METHOD_NOT_ALLOWED else ""
    connection.unsent += f"{head}{extra}Connection: close\r\n\r\n".encode()
    connection.unsent += b"" if connection.unread.startswith(b"HEAD ") else content
    connection.ended = True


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
