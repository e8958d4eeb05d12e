"""Sends ICMPv6 echo requests (RFC 4443, section 4), like ping(8), which may not be installed.

- `Echo` tests whether one address responds. It can use an unprivileged ping socket, so `smeg-cli` can use it.
- `Pings` measures the RTT and path MTU to members.

A mesh's access rules always allow both kinds.
"""

import os
import socket
import struct
import time
from contextlib import closing, suppress
from ipaddress import IPv6Address

from smeg.edges.system.sockets import accept_only_icmp6_type, closed_on_error, is_readable
from smeg.wire.own_pings import ECHO_ID, SELF_TEST_PREFIX

_ECHO_REQUEST = 128
_ECHO_REPLY = 129
_HEADER = struct.Struct("!BBHHH")
"""Type, code, checksum, identifier, sequence. The kernel fills in the checksum."""
_IDENTIFIER = slice(4, 6)
ECHO_BODY = struct.Struct("!Qd")
"""The number of the request, and when it was sent, in seconds since 1970."""
_IPV6_HEADER_BYTES = 40
_IPV6_MTU_DISCOVER = 23
_IPV6_PMTUDISC_PROBE = 3
"""From linux/in6.h: send packets up to the interface's MTU, and ignore the known path MTU."""
_TIMESPEC = struct.Struct("@ll")
"""struct timespec for SO_TIMESTAMPNS: two longs, which have 32 bits on a 32-bit system."""
SO_TIMESTAMPNS = 35
"""From asm-generic/socket.h: the kernel adds the time of arrival to each reply."""
_MAX_PACKET = 9000
_MAX_REPLIES_PER_READ = 256
_RESEND_AFTER = 1.0
"""Seconds without a reply after which `ping_once` sends its request again."""


class Echo:
    """A socket for one echo request, which may be resent. Without a socket or a route, `send` returns False."""

    def __init__(self, address: str, source: str = "::", mark: bytes = SELF_TEST_PREFIX) -> None:
        """`source` is the local address. The payload starts with `mark`, by which packet filters recognise it."""
        self._to = (address, 0)
        self._data = mark + os.urandom(12)
        self.socket: socket.socket | None = None
        try:
            self.socket = _open_any_socket()
            self.socket.bind((source, 0))
        except OSError:
            self.close()

    def send(self) -> bool:
        with suppress(OSError):
            if self.socket is not None:
                self.socket.sendto(_HEADER.pack(_ECHO_REQUEST, 0, 0, 0, 1) + self._data, self._to)
                return True
        return False

    def poll_reply(self) -> bool:
        """Read waiting packets without blocking. Returns whether the reply was among them."""
        while self.socket is not None:
            try:
                reply = self.socket.recv(_MAX_PACKET, socket.MSG_DONTWAIT)
            except OSError:
                return False
            # A raw socket also receives the replies to other processes.
            if reply[0] == _ECHO_REPLY and reply[_HEADER.size :] == self._data:
                return True
        return False

    def close(self) -> None:
        if self.socket is not None:
            self.socket.close()
        self.socket = None


def ping_once(address: str, seconds: float, source: str = "::") -> float | None:
    """Ping until one reply arrives, and return the seconds that it took. None after a timeout, or if this user may not
    send echo requests. The request is repeated, because a tunnel drops its queued packets when it changes its path."""
    with closing(Echo(address, source)) as echo:
        started = time.monotonic()
        if not echo.send():
            return None
        deadline = started + seconds
        resend_at = started + _RESEND_AFTER
        while echo.socket is not None and (now := time.monotonic()) < deadline:
            if now >= resend_at:
                echo.send()
                resend_at = now + _RESEND_AFTER
            if is_readable(echo.socket, min(resend_at, deadline) - now) and echo.poll_reply():
                return time.monotonic() - started
    return None


def _open_any_socket() -> socket.socket:
    """A ping socket if the host allows them to this user, and otherwise a raw socket."""
    try:
        return socket.socket(socket.AF_INET6, socket.SOCK_DGRAM, socket.IPPROTO_ICMPV6)
    except OSError:
        return socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)


def path_echo(number: int, size: int) -> bytes:
    """An echo request without a checksum, for an IPv6 packet of `size` bytes."""
    body = ECHO_BODY.pack(number, time.time()).ljust(size - _IPV6_HEADER_BYTES - _HEADER.size, b"\0")
    return _HEADER.pack(_ECHO_REQUEST, 0, 0, ECHO_ID, number & 0xFFFF) + body


class Pings:
    """Sends requests through a mesh interface, unfragmented, and collects the replies later. Each request contains the
    time at which it was sent, and the kernel records when the reply arrives. Without CAP_NET_RAW nothing is sent."""

    def __init__(self, interface: str) -> None:
        self._interface = interface
        self._socket: socket.socket | None = None

    def send(self, to: IPv6Address, number: int, size: int) -> None:
        """Send a request that is padded to `size` bytes, including the IPv6 header."""
        # An echo request that cannot be sent counts as lost.
        with suppress(OSError):
            self._ensure_open().sendto(path_echo(number, size), (str(to), 0))

    def take_replies(self) -> list[tuple[IPv6Address, int, float]]:
        """Read the waiting replies, as (sender, request number, RTT in seconds). The RTT is computed from a timestamp
        in the reply, so the caller must discard values above its timeout."""
        replies: list[tuple[IPv6Address, int, float]] = []
        if (sock := self._socket) is None:
            return replies
        for _ in range(_MAX_REPLIES_PER_READ):
            try:
                packet, ancillary, _, (sender, *_) = sock.recvmsg(_MAX_PACKET, socket.CMSG_SPACE(_TIMESPEC.size))
            except BlockingIOError:
                break
            except OSError:
                self.close()
                break
            if len(packet) < _HEADER.size + ECHO_BODY.size or int.from_bytes(packet[_IDENTIFIER]) != ECHO_ID:
                continue
            number, sent_at = ECHO_BODY.unpack_from(packet, _HEADER.size)
            # If the clock was set back meanwhile, the difference is negative.
            round_trip = max(0.0, arrived_at(ancillary) - sent_at)
            replies.append((IPv6Address(sender.partition("%")[0]), number, round_trip))
        return replies

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = None

    def _ensure_open(self) -> socket.socket:
        if self._socket is None:
            sock = socket.socket(socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMPV6)
            with closed_on_error(sock):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, self._interface.encode())
                sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
                sock.setsockopt(socket.IPPROTO_IPV6, _IPV6_MTU_DISCOVER, _IPV6_PMTUDISC_PROBE)
                accept_only_icmp6_type(sock, _ECHO_REPLY)
            self._socket = sock
        return self._socket


def arrived_at(ancillary: list[tuple[int, int, bytes]]) -> float:
    """When the reply arrived, in seconds since 1970."""
    for level, kind, data in ancillary:
        if (level, kind) == (socket.SOL_SOCKET, SO_TIMESTAMPNS) and len(data) >= _TIMESPEC.size:
            seconds, nanoseconds = _TIMESPEC.unpack_from(data)
            return float(seconds + nanoseconds / 1e9)
    return time.time()
