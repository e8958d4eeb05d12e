"""Relays one plain HTTP request and its response. The client's next request may be for another host, so it is dropped.

Bodies pass unchanged. h11 only finds where each ends.
"""

import errno
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from select import POLLIN
from threading import Event, Thread

import h11

from smeg.edges.netstack.proxy_requests import ProxyRequest, end_to_end, relayed_head
from smeg.edges.netstack.streams import (
    CHUNK_BYTES,
    copy_both_ways,
    prepare_for_copying,
    receive,
    reset_at_close,
    wait_for_events,
)

_SWITCHING_PROTOCOLS = 101
_MAX_RESPONSE_HEAD_BYTES = 256 * 1024


class Exchange:
    """`server` has got the head of the request already."""

    def __init__(self, client: socket.socket, server: socket.socket, request: ProxyRequest) -> None:
        self._client = client
        self._server = server
        self._request = request
        self._request_parser = h11.Connection(h11.SERVER)
        self._request_parser.receive_data(request.head_for_server())
        head = self._request_parser.next_event()
        assert isinstance(head, h11.Request)
        upgrade = [(name, value) for name, value in head.headers if name == b"upgrade"]
        self._may_switch = bool(upgrade)
        self._response_parser = h11.Connection(h11.CLIENT, _MAX_RESPONSE_HEAD_BYTES)
        self._response_parser.send(h11.Request(method=head.method, target="/", headers=[(b"host", b""), *upgrade]))
        self._half_closed = Event()

    def run(self) -> None:
        """Returns when the client has closed. Raises `OSError`."""
        for each in (self._client, self._server):
            prepare_for_copying(each)
        upload = Thread(target=self._upload, name="connection", daemon=True)
        upload.start()
        try:
            has_switched = self._download()
        except OSError, h11.ProtocolError:
            reset_at_close(self._client)
            for each, how in ((self._client, socket.SHUT_RD), (self._server, socket.SHUT_RDWR)):
                with suppress(OSError):  # This wakes the upload, and sends the client no FIN.
                    each.shutdown(how)
            return
        finally:
            upload.join()
        if has_switched:
            self._server.sendall(self._request_parser.trailing_data[0])
            copy_both_ways(self._client, self._server)

    def _upload(self) -> None:
        with suppress(OSError):  # The download notices which side has failed.
            with suppress(h11.ProtocolError):  # The server sees that the body is incomplete.
                _copy_body(self._request_parser, partial(self._client.recv, CHUNK_BYTES), self._server)
                if self._may_switch:
                    return
                while self._client.recv(CHUNK_BYTES):
                    pass
            self._half_closed.set()
            self._server.shutdown(socket.SHUT_WR)

    def _download(self) -> bool:
        """Returns whether the server has switched protocols."""
        try:
            status = self._copy_heads()
        except h11.ProtocolError:
            self._client.sendall(self._request.failure(OSError(errno.EPROTO, "The server sent no valid response")))
        else:
            if status == _SWITCHING_PROTOCOLS:
                self._client.sendall(self._response_parser.trailing_data[0])
                return True
            _copy_body(self._response_parser, self._receive_response, self._client)
        self._client.shutdown(socket.SHUT_WR)
        return False

    def _copy_heads(self) -> int:
        """Returns the final status. Interim responses, such as 100 Continue, come before it."""
        while True:
            head = self._response_parser.next_event()
            if not isinstance(head, h11.Response | h11.InformationalResponse):
                self._response_parser.receive_data(self._receive_response())
                continue
            fields = head.headers.raw_items()
            if is_final := isinstance(head, h11.Response):
                fields = [*end_to_end(fields), (b"Connection", b"close")]
            status_line = b"HTTP/%b %d %b" % (head.http_version, head.status_code, head.reason)
            self._client.sendall(relayed_head(status_line, fields))
            if is_final or head.status_code == _SWITCHING_PROTOCOLS:
                return head.status_code

    def _receive_response(self) -> bytes:
        if wait_for_events({self._server: POLLIN, self._client: 0})[self._client]:
            raise ConnectionResetError
        return receive(self._server, self._half_closed)


def _copy_body(parser: h11.Connection, read: Callable[[], bytes], target: socket.socket) -> None:
    data = parser.trailing_data[0]
    while not isinstance(event := parser.next_event(), h11.EndOfMessage):
        if event is h11.NEED_DATA:
            target.sendall(data)
            parser.receive_data(data := read())
    target.sendall(data[: len(data) - len(parser.trailing_data[0])])
