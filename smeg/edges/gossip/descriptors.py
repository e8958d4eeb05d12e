"""Asks the kernel about libzmq's TCP connections, and ends them. They are named by descriptor, as in the events of a
socket monitor.

libzmq may have closed a descriptor, and opened it again as something else. So every answer may be "unknown", and only
sockets can be ended.
"""

from __future__ import annotations

import fcntl
import os
import socket
import struct
import termios
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from ipaddress import IPv4Address, IPv6Address

from msgspec import Struct

from smeg.edges.system.sockets import parse_address
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip

_TCP_INFO = 11
"""Linux's number of this option. Other systems do not know it, and then no descriptor seems to be a TCP connection."""
_INFO = struct.Struct("=68xII52xQ64xQ")
"""tcpi_rtt, tcpi_rttvar, tcpi_bytes_received and tcpi_bytes_sent in struct tcp_info (linux/tcp.h, since Linux 4.19)."""
_RETRANSMISSION = struct.Struct("=2xB5xI")
"""tcpi_retransmits and tcpi_rto."""
_LAST_DATA = struct.Struct("=52xI")
"""tcpi_last_data_recv, in milliseconds."""
_FULL_WINDOW = 16 * 1024
"""With so many unread bytes in the kernel, the other end may be unable to send."""
_MICROSECOND = 1e-6
_LONG_PAUSE = 0.75
"""Seconds between two retransmissions from which on a new connection is quicker than waiting."""
_LINK_BITS = 64
"""An IPv6 host may use all addresses that begin with the same 64 bits."""


class TcpInfo(Struct, frozen=True):
    """The kernel's figures about a connection. They are zero if it has none."""

    round_trip: RoundTrip = UNKNOWN_RTT
    received: int = 0
    """The bytes that have been received."""
    sent: int = 0
    """The bytes that have been sent, with those that were sent again."""


def tcp_info(descriptor: int) -> TcpInfo | None:
    """None if this is not a TCP connection, or no longer one."""
    try:
        with _borrowed(descriptor, socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP) as connection:
            info = connection.getsockopt(socket.IPPROTO_TCP, _TCP_INFO, _INFO.size)
    except OSError:
        return None
    if len(info) < _INFO.size:
        return TcpInfo()
    smoothed, variation, received, sent = _INFO.unpack(info)
    return TcpInfo(RoundTrip(smoothed * _MICROSECOND, variation * _MICROSECOND), received, sent)


def round_trip(descriptor: int) -> RoundTrip:
    """The round-trip time of a connection, or `UNKNOWN_RTT`."""
    measured = tcp_info(descriptor)
    return measured.round_trip if measured is not None else RoundTrip()


def receive_idle_time(descriptor: int) -> float | None:
    """Seconds for which no data has arrived although it could have, whether earlier data was read or not. None if the
    connection has ended, or the descriptor is -1."""
    try:
        with _borrowed(descriptor, socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP) as connection:
            info = connection.getsockopt(socket.IPPROTO_TCP, _TCP_INFO, _LAST_DATA.size)
            (unread,) = struct.unpack("i", fcntl.ioctl(descriptor, termios.FIONREAD, bytes(4)))
    except (OSError, ValueError):
        return None
    milliseconds: int = _LAST_DATA.unpack(info)[0]
    return milliseconds / 1000 if unread < _FULL_WINDOW else 0.0


def is_backing_off(descriptor: int) -> bool:
    """Whether sent data stays unacknowledged, and TCP makes long pauses before it sends the data again."""
    try:
        with _borrowed(descriptor, socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP) as connection:
            info = connection.getsockopt(socket.IPPROTO_TCP, _TCP_INFO, _RETRANSMISSION.size)
    except OSError:
        return False
    timeouts, pause = _RETRANSMISSION.unpack(info)
    return bool(timeouts and pause * _MICROSECOND >= _LONG_PAUSE)


def own_address(descriptor: int) -> str:
    """This host's address on a connection. IPv4-mapped addresses are given as IPv4. Empty if the connection is over."""
    try:
        with _borrowed(descriptor) as connection:
            return str(_address(connection.getsockname()) or "")
    except OSError:
        return ""


def remote_address(descriptor: int) -> str:
    """The address of the other end, as in the `Peer-Address` of its messages but without a zone. Empty if the
    connection is over."""
    with suppress(OSError), _borrowed(descriptor) as connection:
        if isinstance(name := connection.getpeername(), tuple):
            return str(name[0])
    return ""


def source(descriptor: int) -> str:
    """The source of a connection: an IPv4 address, or the first half of an IPv6 address. Empty if the connection is
    over."""
    try:
        with _borrowed(descriptor) as connection:
            address = _address(connection.getpeername())
    except OSError:
        return ""
    if isinstance(address, IPv6Address):
        return f"{IPv6Address(int(address) >> _LINK_BITS << _LINK_BITS)}/{_LINK_BITS}"
    return str(address or "")


def set_user_timeout(descriptor: int, seconds: float) -> None:
    """Have the kernel end a connection when the other host has not acknowledged sent data for this long."""
    with suppress(OSError), _borrowed(descriptor) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, round(seconds * 1000))


def write_raw_reply(descriptor: int, received: int, data: bytes) -> None:
    """Write to a connection past libzmq, if exactly `received` bytes have arrived on it. The descriptor is duplicated
    first, so the connection that is checked is the one that is written to."""
    with suppress(OSError):
        own = os.dup(descriptor)
        try:
            measured = tcp_info(own)
            if measured is not None and measured.received == received:
                with _borrowed(own) as connection:
                    connection.send(data, socket.MSG_DONTWAIT | socket.MSG_NOSIGNAL)
        finally:
            os.close(own)


def shut_down(descriptor: int) -> None:
    """End a connection. To libzmq it looks as if the other side had closed it."""
    with suppress(OSError), _borrowed(descriptor) as connection:
        connection.shutdown(socket.SHUT_RDWR)


def _address(name: object) -> IPv4Address | IPv6Address | None:
    """The address in the name of a socket. None if the socket is now of another family."""
    return parse_address(name[0]) if isinstance(name, tuple) and isinstance(name[0], str) else None


@contextmanager
def _borrowed(descriptor: int, family: int = -1, kind: int = -1, protocol: int = -1) -> Iterator[socket.socket]:
    """libzmq's descriptor as a Python socket, which is not closed at the end. Raises `OSError` if it is not a socket,
    or no longer one. If family, type and protocol are given, Python does not ask for them, and the error comes only
    when the socket is used."""
    connection = socket.socket(family, kind, protocol, descriptor)
    try:
        yield connection
    finally:
        connection.detach()
