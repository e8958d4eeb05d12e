"""Sends echo requests to members through a mesh interface, and collects the replies later.

Each request contains the time at which it was sent, and the kernel records when the reply arrives. So nothing has to
wait for the reply. Packets have exactly the requested size: neither this host nor a router fragments them.

Source: RFC 4443, section 4.
"""

from __future__ import annotations

import socket
import struct
import time
from contextlib import suppress
from ipaddress import IPv6Address

from smeg.edges.system.sockets import accept_only_icmp6_type

IDENTIFIER = 0x534D
"""The identifier in the header of these echo requests. `traffic_sample` uses it to ignore them."""
_REQUEST, _REPLY = 128, 129
_HEADER = struct.Struct("!BBHHH")
"""Type, code, checksum, identifier, sequence."""
_BODY = struct.Struct("!Qd")
"""The number of the request, and when it was sent, in seconds since 1970."""
_IPV6_HEADER = 40
_IPV6_MTU_DISCOVER, _PROBE = 23, 3
"""From linux/in6.h. IPV6_PMTUDISC_PROBE: send packets up to the interface's MTU, and ignore the
known path MTU."""
_STAMP = struct.Struct("@qq")
_SO_TIMESTAMPNS = 35
"""From asm-generic/socket.h: the kernel adds the time of arrival to each reply."""
_MAX_PACKET = 9000
_MAX_REPLIES = 256
"""The most replies that are read at a time."""


class Pings:
    """Without CAP_NET_RAW nothing is sent."""

    def __init__(self, interface: str) -> None:
        self._interface = interface
        self._socket: socket.socket | None = None

    def send(self, to: IPv6Address, number: int, size: int) -> None:
        """`size`: bytes of the whole packet."""
        body = _BODY.pack(number, time.time()).ljust(size - _IPV6_HEADER - _HEADER.size, b"\0")
        # An echo request that cannot be sent counts as lost.
        with suppress(OSError):
            # The kernel fills in the checksum.
            self._open().sendto(_HEADER.pack(_REQUEST, 0, 0, IDENTIFIER, number & 0xFFFF) + body, (str(to), 0))

    def answers(self) -> list[tuple[IPv6Address, int, float]]:
        """The replies that have arrived since the last call: the sender, the number of the request, and the round-trip
        time in seconds."""
        found: list[tuple[IPv6Address, int, float]] = []
        for _ in range(_MAX_REPLIES if self._socket is not None else 0):
            try:
                packet, ancillary, _, address = self._open().recvmsg(_MAX_PACKET, socket.CMSG_SPACE(_STAMP.size))
            except BlockingIOError:
                break
            except OSError:
                self.close()
                break
            if len(packet) < _HEADER.size + _BODY.size or _HEADER.unpack_from(packet)[3] != IDENTIFIER:
                continue
            number, sent_at = _BODY.unpack_from(packet, _HEADER.size)
            # If the clock was set back meanwhile, the difference is negative.
            round_trip = max(0.0, _arrived_at(ancillary) - sent_at)
            found.append((IPv6Address(address[0].partition("%")[0]), number, round_trip))
        return found

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = None

    def _open(self) -> socket.socket:
        if self._socket is None:
            made = socket.socket(socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMPV6)
            try:
                made.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, self._interface.encode())
                made.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
                made.setsockopt(socket.IPPROTO_IPV6, _IPV6_MTU_DISCOVER, _PROBE)
                accept_only_icmp6_type(made, _REPLY)
            except OSError:
                made.close()
                raise
            self._socket = made
        return self._socket


def _arrived_at(ancillary: list[tuple[int, int, bytes]]) -> float:
    """When the reply arrived, in seconds since 1970."""
    for level, kind, data in ancillary:
        if (level, kind) == (socket.SOL_SOCKET, _SO_TIMESTAMPNS) and len(data) >= _STAMP.size:
            seconds, nanoseconds = _STAMP.unpack_from(data)
            return float(seconds + nanoseconds / 1e9)
    return time.time()
