"""Parses and writes HTTP/1 messages with h11, for the clients and servers that manage their own sockets.

No error quotes a message, because its URL or headers may be secret. Each function imports h11 itself: that slows a
start, and most daemons and commands never speak HTTP.
"""

import socket
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import h11

Headers = Mapping[str, str]
Receive = Callable[[], bytes]
"""Returns the next bytes, or none at the end of the stream."""
MAX_HEAD_BYTES = 64 * 1024
_CHUNK_BYTES = 4096
_HEADERS_TOO_LARGE = 431


class HttpError(OSError):
    """A message is malformed, too long or incomplete."""


class HttpRequest:
    """A client's request, and the parser of its response. The caller sends `data`. Raises `HttpError`."""

    def __init__(
        self, method: str, target: str, headers: Headers, body: bytes = b"", max_head_bytes: int = MAX_HEAD_BYTES
    ) -> None:
        import h11

        self._parser = h11.Connection(h11.CLIENT, max_head_bytes)
        fields = [(name.encode(), value.encode()) for name, value in headers.items()]
        try:
            head = self._parser.send(h11.Request(method=method, target=target.encode(), headers=fields))
            self.data = head + self._parser.send(h11.Data(data=body)) + self._parser.send(h11.EndOfMessage())
        except h11.LocalProtocolError:
            raise HttpError("the request is not valid HTTP") from None

    def read_response(self, receive: Receive) -> h11.Response:
        """The head of the final response, which follows those with 1xx. If `receive` returns single bytes, none after
        the head is read. If it raises `BlockingIOError`, call this again later."""
        import h11

        try:
            while not isinstance(event := self._parser.next_event(), h11.Response):
                if event is h11.NEED_DATA:
                    if not (data := receive()):
                        raise HttpError("it closed the connection")
                    self._parser.receive_data(data)
        except h11.RemoteProtocolError as error:
            is_too_long = error.error_status_hint == _HEADERS_TOO_LARGE
            fault = "has too many headers" if is_too_long else "is not HTTP, or has malformed headers"
            raise HttpError(f"its response {fault}") from None
        return event

    def read_body(self, receive: Receive, max_bytes: int) -> bytes:
        """The body, up to `max_bytes` or to a fault in its framing: a router may announce more than it sends."""
        import h11

        body = bytearray()
        with suppress(h11.RemoteProtocolError):
            while len(body) < max_bytes:
                event = self._parser.next_event()
                if event is h11.NEED_DATA:
                    self._parser.receive_data(receive())
                elif isinstance(event, h11.Data):
                    body += event.data
                else:
                    break
        return bytes(body[:max_bytes])


def parse_request(data: bytes) -> h11.Request | None:
    """The head with which `data` begins, or None if it is incomplete. Raises `HttpError`."""
    import h11

    parser = h11.Connection(h11.SERVER, MAX_HEAD_BYTES)
    parser.receive_data(data)
    try:
        event = parser.next_event()
    except h11.RemoteProtocolError:
        raise HttpError("the request is not valid HTTP") from None
    return event if isinstance(event, h11.Request) else None


def closing_response_head(status: int, reason: str, headers: Headers) -> bytes:
    """The head of a response after whose body the server closes the connection."""
    import h11

    fields = [*headers.items(), ("Connection", "close")]
    return h11.Connection(h11.SERVER).send(h11.Response(status_code=status, reason=reason.encode(), headers=fields))


def header_value(message: h11.Request | h11.Response, name: str) -> str:
    """The value of the first header of that name, or empty."""
    return next((value.decode("latin-1") for key, value in message.headers if key.decode() == name.lower()), "")


def send_by(connection: socket.socket, data: bytes, deadline: float) -> None:
    while data:
        connection.settimeout(seconds_until(deadline))
        data = data[connection.send(data) :]


def receive_by(connection: socket.socket, deadline: float) -> bytes:
    """With only a timeout for each read, a server could trickle bytes forever."""
    connection.settimeout(seconds_until(deadline))
    return connection.recv(_CHUNK_BYTES)


def seconds_until(deadline: float) -> float:
    """`deadline` is in monotonic seconds. Raises `TimeoutError` if it has passed."""
    seconds = deadline - time.monotonic()
    if seconds <= 0:
        raise TimeoutError("timed out")
    return seconds
