"""Sends netlink(7) requests on a blocking socket, and encodes and decodes netlink attributes.

pyroute2's own sockets are not used, because they need an asyncio event loop in each thread.
"""

import errno
import os
import socket
import struct
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import closing

NETLINK_NETFILTER = 12
CHANGE = 0x005
"""NLM_F_REQUEST | NLM_F_ACK."""
CREATE = CHANGE | 0x600
"""Adds NLM_F_CREATE | NLM_F_EXCL."""
APPEND = CHANGE | 0xC00
"""Adds NLM_F_CREATE | NLM_F_APPEND."""
GET = 0x001
"""NLM_F_REQUEST."""
DUMP = 0x301
"""NLM_F_REQUEST | NLM_F_DUMP."""

U16 = struct.Struct("=H")
U32 = struct.Struct("=I")
Attributes = dict[int, memoryview]
"""Values by the type of their attribute."""

_NLATTR = struct.Struct("=HH")
"""The length and the type of an attribute."""
_NLA_TYPE_MASK = 0x3FFF
_NLMSGHDR = struct.Struct("=IHHII")
HEADER_BYTES = _NLMSGHDR.size
_ERROR_NUMBER = struct.Struct("=i")

_RECEIVE_BYTES = 1 << 16
"""The kernel puts at most 32 KiB into one datagram."""
_TIMEOUT = 30.0
"""In seconds. Only a safeguard: the kernel responds at once."""
_DUMP_RETRY_SECONDS = 5.0
"""How long an interrupted dump (NLM_F_DUMP_INTR) is retried."""

# From linux/netlink.h.
_NLMSG_ERROR = 2
_NLMSG_DONE = 3
_NLM_F_MULTI = 0x002
_NLM_F_DUMP_INTR = 0x010
_NLA_F_NESTED = 0x8000
_SOL_NETLINK = 270
_NETLINK_GET_STRICT_CHK = 12


class Netlink:
    """A netlink socket in the calling thread's network namespace. Not thread-safe; the owner must call `close`."""

    def __init__(self, protocol: int) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol)
        self._socket.settimeout(_TIMEOUT)
        self._socket.bind((0, 0))
        self._sequence = 0

    def close(self) -> None:
        self._socket.close()

    def enable_dump_filters(self) -> None:
        """Have the kernel filter dumps by the request's fields (strict checking). A no-op before Linux 4.20."""
        try:
            self._socket.setsockopt(_SOL_NETLINK, _NETLINK_GET_STRICT_CHK, 1)
        except OSError as error:
            if error.errno != errno.ENOPROTOOPT:
                raise

    def request(self, kind: int, flags: int, body: bytes) -> list[memoryview]:
        """Returns the response's messages, including their netlink headers. Raises `OSError` with the kernel's errno,
        or with `EINTR` if a dump keeps being interrupted by changes."""
        deadline = time.monotonic() + _DUMP_RETRY_SECONDS
        while True:
            self._send(kind, flags, body)
            messages, is_consistent = self._read_response()
            if is_consistent:
                return messages
            if time.monotonic() > deadline:
                raise OSError(errno.EINTR, "the list keeps changing")

    @classmethod
    def dump_head(cls, protocol: int, kind: int, body: bytes, limit: int) -> list[memoryview]:
        """The first `limit` messages of a dump, on a new socket: only closing aborts a dump. Raises `OSError`."""
        with closing(cls(protocol)) as kernel:
            kernel.enable_dump_filters()
            kernel._send(kind, DUMP, body)
            return kernel._read_response(limit)[0]

    def _send(self, kind: int, flags: int, body: bytes) -> None:
        self._sequence += 1
        self._socket.send(_NLMSGHDR.pack(HEADER_BYTES + len(body), kind, flags, self._sequence, 0) + body)

    def _read_response(self, limit: int | None = None) -> tuple[list[memoryview], bool]:
        """The messages of a response, and whether the dump was not interrupted."""
        messages: list[memoryview] = []
        is_consistent = True
        for kind, flags, message in self._receive_messages():
            is_consistent = is_consistent and not flags & _NLM_F_DUMP_INTR
            if kind in (_NLMSG_ERROR, _NLMSG_DONE):
                code = _ERROR_NUMBER.unpack_from(message, HEADER_BYTES)[0] if message[HEADER_BYTES:] else 0
                if code < 0:
                    raise OSError(-code, os.strerror(-code))
                break
            messages.append(message)
            if not flags & _NLM_F_MULTI or len(messages) == limit:
                break
        return messages, is_consistent

    def _receive_messages(self) -> Iterator[tuple[int, int, memoryview]]:
        """Yield (type, flags, bytes) for each message with the sequence number of the last request."""
        while True:
            data = memoryview(self._socket.recv(_RECEIVE_BYTES))
            start = 0
            while start + HEADER_BYTES <= len(data):
                length, kind, flags, sequence, _ = _NLMSGHDR.unpack_from(data, start)
                if sequence == self._sequence:
                    yield kind, flags, data[start : start + length]
                start += max((length + 3) & ~3, HEADER_BYTES)


def attribute(kind: int, value: bytes) -> bytes:
    length = _NLATTR.size + len(value)
    return _NLATTR.pack(length, kind) + value + bytes(-length % 4)


def nested(kind: int, values: Iterable[bytes]) -> bytes:
    return attribute(kind | _NLA_F_NESTED, b"".join(values))


def attributes(data: memoryview) -> Iterator[tuple[int, memoryview]]:
    """The type and the value of each attribute."""
    start = 0
    while start + _NLATTR.size <= len(data):
        length, kind = _NLATTR.unpack_from(data, start)
        yield kind & _NLA_TYPE_MASK, data[start + _NLATTR.size : start + length]
        start += max((length + 3) & ~3, _NLATTR.size)


def text_attribute(kind: int, text: str) -> bytes:
    return attribute(kind, text.encode() + b"\0")


def number_in(values: Attributes, kind: int) -> int:
    """The value of an unsigned attribute of any size; 0 if it is missing."""
    return int.from_bytes(values.get(kind, b""), sys.byteorder)
