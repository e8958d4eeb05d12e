"""Tests by an ICMPv6 echo whether an address answers, like ping(8), which may not be installed.

Source: RFC 4443, section 4.
"""

from __future__ import annotations

import os
import select
import socket
import time
from contextlib import suppress

SELF_TEST = b"smeg"
"""The first bytes of the data. The rules of a mesh let such echoes pass."""
_REQUEST, _REPLY = 128, 129
_HEAD = 8
"""bytes of the header. The data after it comes back in the reply."""
_MAX_PACKET = 1500


class Echo:
    """An echo request to one address. It may be sent several times. Without permission to open a socket for it, no
    reply ever comes."""

    def __init__(self, address: str, source: str = "::") -> None:
        """`source` is the address of this host from which the request is sent."""
        self._to = (address, 0)
        self._data = SELF_TEST + os.urandom(12)
        self.socket: socket.socket | None = None
        with suppress(OSError):
            self.socket = _open()
            self.socket.bind((source, 0))

    def send(self) -> bool:
        """Send the request. Returns False if the kernel has no route to the address, or the socket could not be
        opened."""
        with suppress(OSError):
            if self.socket is not None:
                # The kernel fills in the checksum.
                self.socket.sendto(bytes([_REQUEST, 0, 0, 0, 0, 0, 0, 1]) + self._data, self._to)
                return True
        return False

    def answered(self) -> bool:
        """Whether the reply has arrived. Never blocks."""
        while self.socket is not None:
            try:
                answer = self.socket.recv(_MAX_PACKET, socket.MSG_DONTWAIT)
            except OSError:
                return False
            # A raw socket also receives the replies to other programs.
            if answer[0] == _REPLY and answer[_HEAD:] == self._data:
                return True
        return False

    def close(self) -> None:
        if self.socket is not None:
            self.socket.close()


def echoes(address: str, seconds: float, source: str = "::") -> float | None:
    """The round-trip time in seconds. None if no reply came in time, or if this user may not send echo requests."""
    echo, started = Echo(address, source), time.monotonic()
    try:
        if not echo.send():
            return None
        while (left := started + seconds - time.monotonic()) > 0 and echo.socket is not None:
            select.select([echo.socket], [], [], left)
            if echo.answered():
                return time.monotonic() - started
    finally:
        echo.close()
    return None


def _open() -> socket.socket:
    try:
        return socket.socket(socket.AF_INET6, socket.SOCK_DGRAM, socket.IPPROTO_ICMPV6)
    except OSError:
        return socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
