"""Inspects and shuts down TCP connections by file descriptor, mostly with TCP_INFO.

libzmq owns the descriptors of inbound connections, and may have closed or reused one at any time. So each query has a
result for "unknown", and only socket calls are used, which fail on any other kind of descriptor.
"""

import errno
import fcntl
import os
import socket
import struct
import termios
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from ipaddress import IPv4Address, IPv6Address, IPv6Network

from msgspec import Struct

from smeg.edges.system.sockets import Instruction, attach_filter, parse_address
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip

_TCP_SOCKET = socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP
_TCP_INFO = 11
"""The option's number on Linux. On other systems the call fails, as if the descriptor were not a TCP socket."""
_RTT_AND_BYTES = struct.Struct("=68xII52xQ64xQ")
"""tcpi_rtt, tcpi_rttvar, tcpi_bytes_received and tcpi_bytes_sent in struct tcp_info (linux/tcp.h, since Linux 4.19)."""
_RETRANSMISSION = struct.Struct("=2xB5xI")
"""tcpi_retransmits and tcpi_rto."""
_LAST_DATA = struct.Struct("=52xI")
"""tcpi_last_data_recv, in milliseconds."""
_FULL_WINDOW_BYTES = 16 * 1024
"""With this many unread bytes, the receive window may be closed."""
_MICROSECOND = 1e-6
LONG_RTO_SECONDS = 0.75
"""From this retransmission timeout on, reconnecting is faster than waiting."""


class TcpInfo(Struct, frozen=True):
    """Selected fields of struct tcp_info. All are zero if the kernel is too old."""

    round_trip: RoundTrip = UNKNOWN_RTT
    sent: int = 0
    """In bytes, including retransmissions."""
    received: int = 0


def tcp_info(descriptor: int) -> TcpInfo | None:
    """None if this is not a TCP connection, or no longer one."""
    if (info := _read_tcp_info(descriptor, _RTT_AND_BYTES.size)) is None:
        return None
    if len(info) < _RTT_AND_BYTES.size:
        return TcpInfo()
    smoothed, variation, received, sent = _RTT_AND_BYTES.unpack(info)
    return TcpInfo(RoundTrip(smoothed * _MICROSECOND, variation * _MICROSECOND), sent, received)


def _read_tcp_info(descriptor: int, size: int) -> bytes | None:
    with suppress(OSError), _wrap_descriptor(descriptor, *_TCP_SOCKET) as tcp:
        return tcp.getsockopt(socket.IPPROTO_TCP, _TCP_INFO, size)
    return None


def round_trip(descriptor: int) -> RoundTrip:
    info = tcp_info(descriptor)
    return info.round_trip if info is not None else UNKNOWN_RTT


def receive_idle_time(descriptor: int) -> float | None:
    """Seconds since data arrived; 0 if the receive window may be closed; None if the connection is closed."""
    with suppress(OSError), _wrap_descriptor(descriptor, *_TCP_SOCKET) as tcp:
        info = tcp.getsockopt(socket.IPPROTO_TCP, _TCP_INFO, _LAST_DATA.size)
        milliseconds: int = _LAST_DATA.unpack(info)[0]
        (unread,) = struct.unpack("i", fcntl.ioctl(descriptor, termios.FIONREAD, bytes(4)))
        return milliseconds / 1000 if unread < _FULL_WINDOW_BYTES else 0.0
    return None


def is_backing_off(descriptor: int) -> bool:
    """Whether TCP is retransmitting, with a timeout of at least `LONG_RTO_SECONDS`."""
    if (info := _read_tcp_info(descriptor, _RETRANSMISSION.size)) is None:
        return False
    retransmits, rto = _RETRANSMISSION.unpack(info)
    return bool(retransmits and rto * _MICROSECOND >= LONG_RTO_SECONDS)


def local_address(descriptor: int) -> str:
    """The local address, with IPv4-mapped addresses as IPv4. Empty if the connection is closed."""
    with suppress(OSError), _wrap_descriptor(descriptor) as connection:
        return str(_ip_of(connection.getsockname()) or "")
    return ""


def local_port(descriptor: int) -> int:
    """0 if the connection is closed."""
    with suppress(OSError), _wrap_descriptor(descriptor) as connection:
        name = connection.getsockname()
        if _ip_of(name) is not None:
            return int(name[1])
    return 0


def remote_address(descriptor: int) -> str:
    """The remote address, spelled like libzmq's `Peer-Address` without a zone. Empty if the connection is closed."""
    with suppress(OSError), _wrap_descriptor(descriptor) as connection:
        name = connection.getpeername()
        if isinstance(name, tuple):
            return str(name[0])
    return ""


def source_of(remote: str) -> str:
    """The IPv4 address or IPv6 /64 of a `remote_address`, as one host may use all of it."""
    address = parse_address(remote)
    if isinstance(address, IPv6Address):
        return str(IPv6Network((int(address), 64), strict=False))
    return str(address or "")


def filter_listener(descriptor: int, port: int, program: Sequence[Instruction]) -> bool:
    """Attach a socket filter, or raise `OSError`. Returns False if the descriptor no longer listens at this port."""
    is_same = False
    with suppress(OSError), _wrap_descriptor(descriptor) as listener:
        is_same = local_port(descriptor) == port and bool(listener.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
    if is_same:
        with _wrap_descriptor(descriptor) as listener:
            attach_filter(listener, program)
    return is_same


def shut_down(descriptor: int) -> None:
    """libzmq sees this as a close by the remote end."""
    with suppress(OSError), _wrap_descriptor(descriptor) as connection:
        connection.shutdown(socket.SHUT_RDWR)


def _ip_of(name: object) -> IPv4Address | IPv6Address | None:
    """The IP address in a socket address. None if the descriptor was reused for another family."""
    return parse_address(name[0]) if isinstance(name, tuple) and isinstance(name[0], str) else None


@contextmanager
def _wrap_descriptor(descriptor: int, family: int = -1, kind: int = -1, protocol: int = -1) -> Iterator[socket.socket]:
    """Wrap a descriptor in a socket object without taking ownership. Raises `OSError` if it is not a socket. Passing
    family, type and protocol saves Python from querying them, and defers that error to the first use."""
    if descriptor < 0:
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
    connection = socket.socket(family, kind, protocol, descriptor)
    try:
        yield connection
    finally:
        connection.detach()
