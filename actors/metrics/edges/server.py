"""Serves Prometheus metrics over HTTP/1.1, without blocking: only `/metrics`, with one request per connection.

When `serve` reports a waiting client, the owner renders the page and calls `answer`. On a loopback address, the `Host`
header must be a loopback name, so that a web page cannot read the metrics by DNS rebinding.
"""

import re
from http import HTTPStatus
from ipaddress import ip_address

from smeg.edges.system.http_messages import HttpError, closing_response_head, header_value, parse_request
from smeg.edges.system.tcp_server import Address, Connection, TcpServer
from smeg.problems.daemon import METRICS_UNUSABLE

MAX_CONNECTIONS = 16
"""Beyond this, the oldest connection is closed."""
CONNECTION_TIMEOUT = 10.0
"""Seconds that a connection may last in total."""
MAX_REQUEST_BYTES = 8 * 1024
_NOT_HTTP_1 = "this is not an HTTP/1.1 request\n"
_HOST = re.compile(r"\[(?P<v6>[0-9a-fA-F:.]+)\](:[0-9]*)?|(?P<name>[^:\[\]]+)(:[0-9]*)?")


CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class MetricsServer(TcpServer):
    """Listens from construction until `close`. Raises `LocalError` (`metrics-unusable`)."""

    def __init__(self, address: Address, port: int) -> None:
        try:
            super().__init__(address, port, MAX_CONNECTIONS, CONNECTION_TIMEOUT)
        except OSError as error:
            message = f"cannot serve metrics at {address} port {port}: {error.strerror}"
            raise METRICS_UNUSABLE.error(message) from error
        self._is_on_loopback = address.is_loopback

    def serve(self, now: float) -> bool:
        """Read and write as much as is possible now. Returns whether a client waits for the page."""
        self._poll(self._handle_request, is_allowed=lambda source: True, now=now)
        return any(connection.pending_responses for connection in self.connections)

    def answer(self, page: str | None) -> None:
        """Send the page to all waiting clients, or status 503 if it is None."""
        for connection in [each for each in self.connections if each.pending_responses]:
            if page is None:
                _respond(connection, HTTPStatus.SERVICE_UNAVAILABLE, "the daemon is not ready\n")
            else:
                _respond(connection, HTTPStatus.OK, page)
            self._write(connection)

    def _handle_request(self, connection: Connection) -> None:
        """Once the request is complete, let it wait for the page, or queue an error response."""
        if len(connection.unread) > MAX_REQUEST_BYTES:
            _respond(connection, HTTPStatus.BAD_REQUEST, "the request is too long\n")
            return
        try:
            request = parse_request(bytes(connection.unread))
        except HttpError:
            _respond(connection, HTTPStatus.BAD_REQUEST, _NOT_HTTP_1)
            return
        if request is None:
            return

        if request.http_version.startswith(b"1."):
            self._route(connection, request.method.decode(), request.target.decode(), header_value(request, "Host"))
        else:
            _respond(connection, HTTPStatus.BAD_REQUEST, _NOT_HTTP_1)

    def _route(self, connection: Connection, method: str, target: str, host: str) -> None:
        path, _, _ = target.partition("?")
        if method not in ("GET", "HEAD"):
            _respond(connection, HTTPStatus.METHOD_NOT_ALLOWED, "only GET\n")
        elif self._is_on_loopback and not _names_loopback(host):
            _respond(connection, HTTPStatus.FORBIDDEN, "use the name localhost, or the address itself\n")
        elif path != "/metrics":
            _respond(connection, HTTPStatus.NOT_FOUND, "there is only /metrics\n")
        else:
            connection.pending_responses = 1


def _respond(connection: Connection, status: HTTPStatus, text: str) -> None:
    content = text.encode()
    content_type = CONTENT_TYPE if status is HTTPStatus.OK else "text/plain; charset=utf-8"
    headers = {"Content-Type": content_type, "Content-Length": str(len(content))}
    if status is HTTPStatus.METHOD_NOT_ALLOWED:
        headers["Allow"] = "GET, HEAD"
    connection.unsent += closing_response_head(status, status.phrase, headers)
    if not connection.unread.startswith(b"HEAD "):
        connection.unsent += content
    connection.pending_responses = 0
    connection.is_input_closed = True  # Further requests are not read.


def _names_loopback(host: str) -> bool:
    match = _HOST.fullmatch(host)
    if match is None:
        return False
    name = match["v6"] or match["name"]
    try:
        return ip_address(name).is_loopback
    except ValueError:
        return name.lower() == "localhost"
