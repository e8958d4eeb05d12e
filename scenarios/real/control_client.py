"""Sends requests to a daemon's control socket without blocking, because the daemon may be paused.

A `ControlClient` has one request in flight, and passes the reply to a callback. After a timeout it reports `NO_REPLY`
and reconnects, so that a late reply is never attributed to the next request.
"""

from collections import deque
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import zmq

from scenarios.real.reactor import Reactor
from smeg.commands.protocol import Command, decode_reply, encode_request
from smeg.errors import Problem, RemoteError

Reply = Mapping[str, Any] | Problem
OnReply = Callable[[Reply], None]
NO_REPLY = "no-answer"
"""The problem code for a timeout."""
MAX_WAITING = 256
"""The limit on queued requests. Further requests fail with `NO_REPLY` at once."""


class ControlClient:
    def __init__(self, reactor: Reactor, path: Path, timeout: float) -> None:
        """`path` is the control socket as seen from this process. `timeout` is in seconds per request."""
        self._reactor = reactor
        self._path = path
        self._timeout = timeout
        self._socket: zmq.Socket[bytes] | None = None
        self._queue: deque[tuple[bytes, OnReply]] = deque()
        self._in_flight: OnReply | None = None
        self._request_id = 0

    def ask(self, on_reply: OnReply, command: str, **arguments: Any) -> None:
        """Queue a request. `on_reply` is called later, in the order of the requests."""
        if len(self._queue) >= MAX_WAITING:
            on_reply(_no_reply("too many requests wait"))
            return
        self._queue.append((encode_request(Command(command, arguments)), on_reply))
        self._send_next()

    @property
    def busy(self) -> bool:
        return self._in_flight is not None or bool(self._queue)

    def _send_next(self) -> None:
        if self._in_flight is not None or not self._queue:
            return
        request, self._in_flight = self._queue.popleft()
        if self._socket is None:
            self._socket = self._reactor.context.socket(zmq.DEALER)
            self._socket.setsockopt(zmq.LINGER, 0)
            self._socket.setsockopt(zmq.RECONNECT_IVL, 50)
            self._socket.connect(f"ipc://{self._path}")
            self._reactor.watch(self._socket, self._read)
        self._socket.send_multipart([b"", request])
        self._request_id += 1
        request_id = self._request_id
        self._reactor.call(self._timeout, lambda: self._on_timeout(request_id))

    def _read(self) -> None:
        while self._socket is not None and self._socket.poll(0):
            data = self._socket.recv_multipart()[-1]
            on_reply, self._in_flight = self._in_flight, None
            if on_reply is not None:
                try:
                    reply: Reply = decode_reply(data)
                except RemoteError as error:
                    reply = error.problem
                on_reply(reply)
            self._send_next()

    def _on_timeout(self, request_id: int) -> None:
        if self._in_flight is None or request_id != self._request_id:
            return
        self._disconnect()
        on_reply, self._in_flight = self._in_flight, None
        on_reply(_no_reply(f"no answer within {self._timeout:g} s"))
        self._send_next()

    def _disconnect(self) -> None:
        if self._socket is not None:
            self._reactor.forget(self._socket)
            self._socket.close(linger=0)
            self._socket = None


def _no_reply(why: str) -> Problem:
    return Problem(NO_REPLY, why, "see whether the daemon runs")
