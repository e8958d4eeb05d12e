"""Sends and receives many datagrams with one system call: sendmmsg(2) and recvmmsg(2), which Python lacks.

A thread gives up the GIL for each system call. While the daemon is short of CPU time, getting it back takes far longer
than the call, so a thread that makes one call for each packet falls behind although it uses almost no CPU time.
"""

import ctypes
import mmap
import socket
import struct
from collections.abc import Sequence

BATCH = 64
"""The most datagrams that one call receives."""
_MAX_DATAGRAM_BYTES = 65536
_ADDRESS_BYTES = 32
_CONTROL_BYTES = 64
_IOVEC = struct.Struct("@PN")
_MMSGHDR = struct.Struct("@PIPNPNi0PI0P")
"""The pointer and length of the address, the iovecs and the control message; the flags; and the bytes transferred."""
_CMSGHDR = struct.Struct("@Nii")

Datagram = tuple[bytes, bytes, bytes]
"""A `struct sockaddr`, at most one control message, and the payload."""

_libc = ctypes.CDLL(None, use_errno=True)
_libc.sendmmsg.argtypes = ctypes.c_int, ctypes.c_void_p, ctypes.c_uint, ctypes.c_int
_libc.recvmmsg.argtypes = *_libc.sendmmsg.argtypes, ctypes.c_void_p


def socket_address(packed_ip: bytes) -> bytes:
    """The `struct sockaddr` with port 0, for a raw socket."""
    if len(packed_ip) == 4:
        return struct.pack("=H2x4s8x", socket.AF_INET, packed_ip)
    return struct.pack("=H6x16s4x", socket.AF_INET6, packed_ip)


def control_message(level: int, kind: int, data: bytes) -> bytes:
    return (_CMSGHDR.pack(socket.CMSG_LEN(len(data)), level, kind) + data).ljust(socket.CMSG_SPACE(len(data)), b"\0")


def control_data(message: bytes) -> bytes:
    return message[_CMSGHDR.size :]


def send_batch(sock: socket.socket, datagrams: Sequence[Datagram]) -> dict[int, int]:
    """Returns the errno of each datagram that the kernel has refused, by its index. The others are sent in order."""
    if not datagrams:
        return {}
    contents = bytearray().join([part for datagram in datagrams for part in datagram])
    headers = _Headers(contents, [(len(to), len(control), len(payload)) for to, control, payload in datagrams])
    errors = {}
    index = 0
    while index < len(datagrams):
        sent = _libc.sendmmsg(sock.fileno(), headers.pointer + index * _MMSGHDR.size, len(datagrams) - index, 0)
        if sent < 0:
            errors[index] = ctypes.get_errno()
        index += max(1, sent)
    return errors


class BatchReceiver:
    """Not thread-safe. Its buffer takes memory only where datagrams have been."""

    def __init__(self) -> None:
        sizes = _ADDRESS_BYTES, _CONTROL_BYTES, _MAX_DATAGRAM_BYTES
        self._slot_bytes = sum(sizes)
        self._contents = mmap.mmap(-1, BATCH * self._slot_bytes)
        self._headers = _Headers(self._contents, [sizes] * BATCH)
        self._unused = bytes(self._headers.raw)

    def receive(self, sock: socket.socket) -> list[Datagram]:
        """Up to `BATCH` waiting datagrams. Empty after an error, which on a datagram socket concerns one packet."""
        headers = self._headers
        contents = self._contents
        found = []
        headers.raw[:] = self._unused  # The kernel overwrites the lengths.
        for index in range(_libc.recvmmsg(sock.fileno(), headers.pointer, BATCH, socket.MSG_DONTWAIT, None)):
            _, address_bytes, _, _, _, control_bytes, _, size = _MMSGHDR.unpack_from(headers.raw, index * _MMSGHDR.size)
            address = index * self._slot_bytes
            control = address + _ADDRESS_BYTES
            payload = control + _CONTROL_BYTES
            source = contents[address : address + address_bytes]
            info = contents[control : control + control_bytes]
            found.append((source, info, contents[payload : payload + size]))
        return found


class _Headers:
    """An array of `struct mmsghdr` that points into `contents`, where the parts of all datagrams follow each other."""

    def __init__(self, contents: bytearray | mmap.mmap, sizes: Sequence[tuple[int, int, int]]) -> None:
        self.raw = bytearray(len(sizes) * (_MMSGHDR.size + _IOVEC.size))
        # These views keep both buffers alive, and at their addresses.
        self._views = [ctypes.c_char.from_buffer(each) for each in (self.raw, contents)]
        self.pointer, at = map(ctypes.addressof, self._views)
        for index, (address, control, payload) in enumerate(sizes):
            iovec = len(sizes) * _MMSGHDR.size + index * _IOVEC.size
            _IOVEC.pack_into(self.raw, iovec, at + address + control, payload)
            fields = at, address, self.pointer + iovec, 1, at + address, control, 0, 0
            _MMSGHDR.pack_into(self.raw, index * _MMSGHDR.size, *fields)
            at += address + control + payload
