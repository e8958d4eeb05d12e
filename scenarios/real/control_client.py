"""Sends requests to many daemons at the same time, without waiting, because a daemon may be paused.

A `ControlClient` sends one request at a time, and calls a function with the answer. If a daemon does not answer in
time, it counts as silent, and the connection is made anew. So a late answer is never taken for the answer to another
request.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import zmq

from scenarios.real.reactor import Reactor
from smeg.control_protocol import Command, decode_reply, encode_request
from smeg.errors import Problem, RemoteError

Reply = Mapping[str, Any] | Problem
OnReply = Callable[[Reply], None]
NO_REPLY = "no-answer"
"""The code of the problem that stands for no answer."""
MAX_WAITING = 256
"""Requests that wait. Further requests are answered with `NO_REPLY` at once."""


class ControlClient:
    def __init__(self, reactor: Reactor, path: Path, timeout: float) -> None:
        """`path` is the control socket as seen from here. `timeout` is the time for one answer in seconds."""
        self._reactor = reactor
        self._path = path
        self._timeout = timeout
        self._socket: zmq.Socket[bytes] | None = None
        self._waiting: deque[tuple[bytes, OnReply]] = deque()
        self._asked: OnReply | None = None
        self._number = 0

    def ask(self, answered: OnReply, command: str, **arguments: Any) -> None:
        """Send a request. `answered` is called later with the answer, after the answers to earlier requests."""
        if len(self._waiting) >= MAX_WAITING:
            answered(_silence("too many requests wait"))
            return
        self._waiting.append((encode_request(Command(command, arguments)), answered))
        self._send()

    @property
    def busy(self) -> bool:
        return self._asked is not None or bool(self._waiting)

    def _send(self) -> None:
        if self._asked is not None or not self._waiting:
            return
        request, self._asked = self._waiting.popleft()
        if self._socket is None:
            self._socket = self._reactor.context.socket(zmq.DEALER)
            self._socket.setsockopt(zmq.LINGER, 0)
            self._socket.setsockopt(zmq.RECONNECT_IVL, 50)
            self._socket.connect(f"ipc://{self._path}")
            self._reactor.watch(self._socket, self._read)
        self._socket.send_multipart([b"", request])
        self._number += 1
        number = self._number
        self._reactor.call(self._timeout, lambda: self._give_up(number))

    def _read(self) -> None:
        while self._socket is not None and self._socket.poll(0):
            data = self._socket.recv_multipart()[-1]
            answered, self._asked = self._asked, None
            if answered is not None:
                try:
                    answer: Reply = decode_reply(data)
                except RemoteError as error:
                    answer = error.problem
                answered(answer)
            self._send()

    def _give_up(self, number: int) -> None:
        if self._asked is None or number != self._number:
            return
        self._disconnect()
        answered, self._asked = self._asked, None
        answered(_silence(f"no answer within {self._timeout:g} s"))
        self._send()

    def _disconnect(self) -> None:
        if self._socket is not None:
            self._reactor.forget(self._socket)
            self._socket.close(linger=0)
            self._socket = None


def _silence(why: str) -> Problem:
    return Problem(NO_REPLY, why, "see whether the daemon runs")
