"""Provides an HTTP connection with an overall deadline, for UPnP.

The timeout of `http.client` applies to each read, so a router that trickles bytes could hold a connection forever.
"""

from __future__ import annotations

import socket
import time
from http.client import HTTPConnection
from typing import Any


def seconds_until(deadline: float) -> float:
    """`deadline` is in monotonic seconds. Raises `TimeoutError` if it has passed."""
    seconds = deadline - time.monotonic()
    if seconds <= 0:
        raise TimeoutError("the router takes too long")
    return seconds


class _Socket(socket.socket):
    def __init__(self, deadline: float) -> None:
        super().__init__(socket.AF_INET, socket.SOCK_STREAM)
        self._deadline = deadline

    def recv_into(self, *arguments: Any, **keywords: Any) -> int:
        """`http.client` does all its reads through this method."""
        self.settimeout(seconds_until(self._deadline))
        return super().recv_into(*arguments, **keywords)


class ConnectionWithDeadline(HTTPConnection):
    """An IPv4 connection that raises `TimeoutError` after the monotonic time `deadline`."""

    def __init__(self, host: str, port: int, deadline: float) -> None:
        super().__init__(host, port)
        self._deadline = deadline

    def connect(self) -> None:
        self.sock = _Socket(self._deadline)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock.settimeout(seconds_until(self._deadline))
        self.sock.connect((self.host, self.port))
