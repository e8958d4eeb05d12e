"""The UDP sockets for heartbeats. This file does not look at the contents of datagrams.

- The *listening* socket has the gossip port. A datagram to a client leaves from it, because the client's NAT lets in
  only what comes from the address and the port to which the client has sent.
- The *sending* socket has a random port, and receives nothing.
- The *return* socket has a random port, too. Its datagrams open the way on which a peer's datagrams come back.
"""

from __future__ import annotations

import select
import socket
import struct
import time
from collections.abc import Iterator
from contextlib import suppress

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.gossip.listener import ANY
from smeg.edges.gossip.sealed_beats import MAX_DATAGRAM_BYTES
from smeg.edges.system.sockets import IP_PKTINFO, set_receive_buffer, set_send_buffer, underlay_socket

DATAGRAMS_PER_SECOND = 4096
RECEIVE_BUFFER = DATAGRAMS_PER_SECOND * 1024
"""In bytes. The kernel counts nearly a kilobyte for each datagram and doubles this number, so the heartbeats of two
seconds fit."""
MAX_WAITING = 3 * DATAGRAMS_PER_SECOND
"""More datagrams than the buffer holds. One read takes all that wait, and still ends during a flood."""
SEND_BUFFER = RECEIVE_BUFFER
"""A peer sends to all its clients at once."""
_SO_TIMESTAMP = 29
"""From asm-generic/socket.h."""
_TIMESTAMP = struct.Struct("ll")
_ANCILLARY_BYTES = socket.CMSG_SPACE(20) + socket.CMSG_SPACE(_TIMESTAMP.size)
_ANY_INTERFACE = bytes(4)


class Origin(Struct, frozen=True):
    """The way by which a datagram has reached the listening socket."""

    source: tuple[object, ...]
    """The sender's socket address."""
    packet_info: list[tuple[int, int, bytes]]
    """The ancillary data that names the address of this host at which the datagram has arrived."""

    def for_answers(self) -> Origin:
        """The same way without the network interface, because the routes decide by which interface answers leave."""
        info = [
            (level, kind, _ANY_INTERFACE + data[4:] if level == socket.IPPROTO_IP else data[:16] + _ANY_INTERFACE)
            for level, kind, data in self.packet_info
        ]
        return Origin(self.source, info)


class BeatSockets:
    """Each socket is opened when it is first needed. A datagram that cannot be sent is lost like any other."""

    def __init__(self) -> None:
        # The descriptor of the epoll object stays the same when a socket is opened or moved.
        self._epoll = select.epoll()
        self._listening: socket.socket | None = None
        self._sending: socket.socket | None = None
        self._return: socket.socket | None = None
        self._bound_to: tuple[str, int] | None = None

    @property
    def descriptor(self) -> int:
        """Readable when datagrams have come."""
        return self._epoll.fileno()

    def set_polling_enabled(self, is_reported: bool) -> None:
        """Set whether `descriptor` reports the datagrams that wait."""
        for each in filter(None, (self._listening, self._return)):
            self._epoll.modify(each, select.EPOLLIN if is_reported else 0)

    def close(self) -> None:
        for each in filter(None, (self._listening, self._sending, self._return)):
            each.close()
        self._epoll.close()

    def listen(self, at: tuple[str, int]) -> bool:
        """Open the listening socket at this address and port, unless it is open there. Returns whether it is open."""
        if at != self._bound_to:
            if self._listening is not None:
                self._epoll.unregister(self._listening)
                self._listening.close()
            self._bound_to = at
            address, port = at
            self._listening = _bound("" if address == ANY else address, port)
            if self._listening is not None:
                self._epoll.register(self._listening, select.EPOLLIN)
        return self._listening is not None

    def read(self) -> Iterator[tuple[bytes, Origin | None, float]]:
        """The datagrams that wait, each with the seconds since its arrival. Only those at the listening socket have an
        origin."""
        wall = time.time()
        for each in filter(None, (self._listening, self._return)):
            with suppress(OSError):
                for _ in range(MAX_WAITING):
                    datagram, info, _, source = each.recvmsg(MAX_DATAGRAM_BYTES + 1, _ANCILLARY_BYTES)
                    # The kernel puts the timestamp first.
                    seconds, microseconds = _TIMESTAMP.unpack(info.pop(0)[2])
                    origin = Origin(source, info) if each is self._listening else None
                    yield datagram, origin, wall - seconds - microseconds / 1e6

    def send(self, datagram: bytes, endpoint: Endpoint) -> None:
        if self._sending is None:
            self._sending = _any_family()
        _send_to(self._sending, datagram, endpoint)

    def send_and_open_way_back(self, datagram: bytes, endpoint: Endpoint) -> None:
        if self._return is None:
            self._return = _any_family()
            self._return.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMP, 1)
            self._epoll.register(self._return, select.EPOLLIN)
        _send_to(self._return, datagram, endpoint)

    def send_back(self, datagram: bytes, origin: Origin) -> None:
        if self._listening is not None:
            with suppress(OSError):
                self._listening.sendmsg([datagram], origin.packet_info, 0, origin.source)


def _send_to(sender: socket.socket, datagram: bytes, endpoint: Endpoint) -> None:
    needs_mapping = sender.family is socket.AF_INET6 and ":" not in endpoint.host
    with suppress(OSError):
        sender.sendto(datagram, (f"::ffff:{endpoint.host}" if needs_mapping else endpoint.host, endpoint.port))


def _any_family() -> socket.socket:
    """A socket that sends to IPv6 and, by mapped addresses, to IPv4. If this host has no IPv6, the socket is for IPv4
    only. Heartbeats show whether an exit is alive, so they must not go through it."""
    try:
        made = underlay_socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    except OSError:
        made = underlay_socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    return made


def _bound(address: str, port: int) -> socket.socket | None:
    """None if another program has the port. Then heartbeats go over connections."""
    made = _any_family() if not address or ":" in address else underlay_socket(socket.AF_INET, socket.SOCK_DGRAM)
    made.setblocking(False)
    set_receive_buffer(made, RECEIVE_BUFFER)
    set_send_buffer(made, SEND_BUFFER)
    made.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMP, 1)
    if made.family is socket.AF_INET6:
        made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    else:
        made.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
    try:
        made.bind((address, port))
    except OSError:
        made.close()
        return None
    return made
