"""Sends requests to the kernel by netlink, on a blocking socket, and encodes and decodes their attributes.

Source: netlink(7). pyroute2's own sockets are not used, because they need an event loop of asyncio in each thread.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import closing

CHANGE = 0x005
"""The flags of a request that sets or removes an object, and is acknowledged."""
CREATE = CHANGE | 0x600
"""Creates an object, and fails if it exists."""
APPEND = CHANGE | 0xC00
GET = 0x001
"""Asks for one object."""
DUMP = 0x301
"""Asks for a list."""

U16 = struct.Struct("=H")
U32 = struct.Struct("=I")
Attributes = dict[int, memoryview]
"""Values by the type of their attribute."""

_ATTRIBUTE = struct.Struct("=HH")
"""The length and the type of an attribute."""
_TYPE_BITS = 0x3FFF
_HEADER = struct.Struct("=IHHII")
HEADER_BYTES = _HEADER.size
_ERROR_NUMBER = struct.Struct("=i")

_RECEIVE_BUFFER = 1 << 16
"""In bytes. The kernel puts at most 32 KiB into one answer."""
_TIMEOUT = 30.0
"""Seconds to wait for an answer. The kernel answers at once, but nothing may block for ever."""
_REREAD_SECONDS = 5.0
"""For so long a list is read again and again, if it changes each time while it is read."""

# From linux/netlink.h.
_NLMSG_ERROR = 2
_NLMSG_DONE = 3
_NLM_F_MULTI = 0x002
_NLM_F_DUMP_INTR = 0x010
_NLA_F_NESTED = 0x8000
_SOL_NETLINK = 270
_NETLINK_GET_STRICT_CHK = 12


class Netlink:
    """A netlink socket in the network namespace of the calling thread. For use from one thread. `close` has to be
    called."""

    def __init__(self, protocol: int) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol)
        self._socket.settimeout(_TIMEOUT)
        self._socket.bind((0, 0))
        self._sequence = 0

    def close(self) -> None:
        self._socket.close()

    def filter_dumps(self) -> None:
        """Have the kernel filter lists by the fields of the request. Kernels before 4.20 cannot, and list all."""
        try:
            self._socket.setsockopt(_SOL_NETLINK, _NETLINK_GET_STRICT_CHK, 1)
        except OSError as error:
            if error.errno != errno.ENOPROTOOPT:
                raise

    def request(self, kind: int, flags: int, body: bytes) -> list[memoryview]:
        """Send a request. Returns the messages of the answer, with their netlink headers. Raises `OSError` with the
        kernel's error number, or with `EINTR` if a list keeps changing: entries could be missing."""
        deadline = time.monotonic() + _REREAD_SECONDS
        while True:
            self._send(kind, flags, body)
            found, complete = self._answer()
            if complete:
                return found
            if time.monotonic() > deadline:
                raise OSError(errno.EINTR, "the list keeps changing")

    @classmethod
    def dump_head(cls, protocol: int, kind: int, body: bytes, most: int) -> list[memoryview]:
        """The first messages of a list that may be very long. A socket cannot skip the rest, so each call has a socket
        of its own. Raises `OSError`."""
        with closing(cls(protocol)) as kernel:
            kernel.filter_dumps()
            kernel._send(kind, DUMP, body)
            return kernel._answer(most)[0]

    def _send(self, kind: int, flags: int, body: bytes) -> None:
        self._sequence += 1
        self._socket.send(_HEADER.pack(_HEADER.size + len(body), kind, flags, self._sequence, 0) + body)

    def _answer(self, most: int | None = None) -> tuple[list[memoryview], bool]:
        """The messages of an answer, and whether the list did not change while the kernel wrote it."""
        found: list[memoryview] = []
        complete = True
        for kind, flags, message in self._received():
            complete = complete and not flags & _NLM_F_DUMP_INTR
            if kind in (_NLMSG_ERROR, _NLMSG_DONE):
                code = _ERROR_NUMBER.unpack_from(message, HEADER_BYTES)[0] if message[HEADER_BYTES:] else 0
                if code < 0:
                    raise OSError(-code, os.strerror(-code))
                break
            found.append(message)
            if not flags & _NLM_F_MULTI or len(found) == most:
                break
        return found, complete

    def _received(self) -> Iterator[tuple[int, int, memoryview]]:
        """The type, the flags and the bytes of each message that answers the last request."""
        while True:
            data = memoryview(self._socket.recv(_RECEIVE_BUFFER))
            start = 0
            while start + _HEADER.size <= len(data):
                length, kind, flags, sequence, _ = _HEADER.unpack_from(data, start)
                if sequence == self._sequence:
                    yield kind, flags, data[start : start + length]
                start += max((length + 3) & ~3, _HEADER.size)


def attribute(kind: int, value: bytes) -> bytes:
    length = _ATTRIBUTE.size + len(value)
    return _ATTRIBUTE.pack(length, kind) + value + bytes(-length % 4)


def nested(kind: int, values: Iterable[bytes]) -> bytes:
    return attribute(kind | _NLA_F_NESTED, b"".join(values))


def attributes(data: memoryview) -> Iterator[tuple[int, memoryview]]:
    """The type and the value of each attribute."""
    start = 0
    while start + _ATTRIBUTE.size <= len(data):
        length, kind = _ATTRIBUTE.unpack_from(data, start)
        yield kind & _TYPE_BITS, data[start + _ATTRIBUTE.size : start + length]
        start += max((length + 3) & ~3, _ATTRIBUTE.size)


def text_attribute(kind: int, text: str) -> bytes:
    return attribute(kind, text.encode() + b"\0")


def number_in(found: Attributes, kind: int) -> int:
    """The value of an unsigned attribute of any size; 0 if it is missing."""
    return int.from_bytes(found.get(kind, b""), sys.byteorder)
