"""Makes the two ROUTER sockets, and reads the events of their socket monitors.

All limits of the transport are in `Limits`. This file keeps no sockets, and does not look at the contents of messages.
"""

from __future__ import annotations

import ctypes
import os
import struct
from collections.abc import Iterator
from contextlib import suppress

import zmq
from msgspec import Struct

from smeg.documents.keys import Secret, x25519_public
from smeg.edges.gossip.frames import MAX_FRAME
from smeg.model.routes.exit_choice import GOSSIP_DSCP
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.replacing import replace

ZAP_DOMAIN = b"smegmesh"
_BACKLOG = 256
INBOUND_KEEPALIVE_FACTOR = 1.25
_READABLE = int(zmq.POLLIN)
NO_WAIT = int(zmq.NOBLOCK)
UNMEASURED_TIMEOUT = 15.0
"""Seconds for which a connection may be silent before its round-trip time was measured."""
HANDSHAKE = 4
"""Round trips from a TCP connection until both sides know each other: two for ZeroMQ's greeting, two for CURVE."""
_ZERO_COPY_RECV = 10
"""The number of this option of a context. pyzmq has no name for it."""
_OTHER_FILES = 192
"""File descriptors that a daemon needs for everything but gossip."""
_FILES_PER_OUTBOUND = 2
"""File descriptors that libzmq needs for each connection that it makes."""


class Limits(Struct, frozen=True):
    """The limits of one transport. Times are in seconds, rates in 1/s, queues in messages per connection, sizes in
    bytes."""

    max_inbound: int = 4096
    """Connections that others made to this node. Above this number even members have to try again later."""
    max_inbound_for_strangers: int = 2048
    """Connections of strangers while no member is connected. Every two connections of members lower it by one."""
    max_outbound: int = 512
    """Keys that this node dials at the same time."""
    endpoints: int = 8
    """Endpoints that are tried for one key. The rest are ignored."""
    batch: int = 256
    """Messages that one `receive` takes from each socket."""
    send_queue: int = 512
    receive_queue: int = 32
    """Unread messages that libzmq keeps, so at most 2 MiB. Further messages wait in the kernel and at the sender."""
    strangers_rate: float = 20.0
    strangers_burst: float = 40.0
    """Handshakes with unknown keys."""
    stranger_messages_rate: float = 2.0
    stranger_messages_burst: float = 20.0
    """Messages of one stranger. A large message counts once more for each `stranger_message_bytes`."""
    all_strangers_messages_rate: float = 100.0
    all_strangers_messages_burst: float = 200.0
    stranger_message_bytes: int = 4096
    member_bytes_rate: float = 256 * 1024.0
    member_bytes_burst: float = 16 * 1024 * 1024.0
    """Bytes of one member's messages, with `member_message_bytes` added to each message. The burst is enough for the
    whole state of a mesh with thousands of members, and the rate for more than any churn. Repair brings what was
    dropped."""
    member_message_bytes: int = 4096
    tunnel_bytes_rate: float = 32 * 1024 * 1024.0
    tunnel_bytes_burst: float = 32 * 1024 * 1024.0
    """Bytes of one member's messages that carry WireGuard packets."""
    stranger_seconds: float = 60.0
    """A connection on which no member has sent a message is cut after this time."""
    silent: float = 5.0
    """A connection on which nothing has arrived is cut after this time, or later on a slow link
    (`first_message_timeout`)."""
    max_silent_per_address: int = 256
    """Silent connections that one address may hold. Above this number its oldest is cut."""
    max_undelivered: int = 14 * 1024 * 1024
    """Bytes that may arrive on one connection beyond those that were delivered and those that fit into its queue."""
    handshake: float = 3.0
    """Time for a handshake that this node begins. On a slow link it has more (`handshake_timeout`)."""
    longest_handshake: float = 30.0
    """The most time that any handshake has, however slow the link seems to be."""
    keepalive: float = 120.0
    """Time without any data after which the kernel sends a keepalive probe. The node that was dialled waits
    `INBOUND_KEEPALIVE_FACTOR` times as long, because one of the two is enough."""
    unacknowledged: float = 15.0
    """A connection is dead if the other host has not acknowledged sent data for this time. On a slow link it has
    longer."""
    connect: float = 2.0
    """Time in which a host has to answer at all. It has twice the time when none of the endpoints has answered, and
    more if its link is known to be slow."""
    answer: float = 5.0
    """Time in which an endpoint has to answer a hello before the next one is tried. On a slow link it has more
    (`handshake_timeout`)."""
    retry_first: float = 0.1
    retry_max: float = 30.0
    retry_max_if_accepted: float = 5.0
    """The longest wait between attempts while the host accepts connections, because it may let this node in soon."""
    stable: float = 10.0
    """After a connection that lived this long, the waits between attempts start from the shortest again."""
    idle: float = 300.0
    """A dialled connection is closed if nothing went over it for this time. A key that cannot be reached is no longer
    dialled if nothing has asked for it for this time."""
    accept_pause: float = 1.0
    """Time for which no connections are accepted after the file descriptors ran out."""

    def handshake_timeout(self, rtt: RoundTrip, handshake_done: bool) -> float:
        """Seconds that a connection made by this node has until its handshake is over or, after that, until its
        hello is answered."""
        least = self.answer if handshake_done else self.handshake
        return max(least, min(self.longest_handshake, rtt.time_for(HANDSHAKE + handshake_done)))

    def first_message_timeout(self, rtt: RoundTrip) -> float:
        """Seconds that a connection made by others has until its first message."""
        return max(self.silent, min(self.longest_handshake, rtt.time_for(HANDSHAKE)))

    def within(self, files: int) -> Limits:
        """These limits, or lower ones if this process may open only this many files.

        A quarter of the files stays free, because some more connections are accepted before the first are cut.
        """
        room = max(files - _OTHER_FILES, 64)
        inbound = min(self.max_inbound, room // 2)
        outbound = min(self.max_outbound, room // 4 // _FILES_PER_OUTBOUND)
        for_strangers = min(self.max_inbound_for_strangers, inbound // 2)
        return replace(self, max_inbound=inbound, max_inbound_for_strangers=for_strangers, max_outbound=outbound)


def copy_small_messages(context: zmq.Context[zmq.Socket[bytes]]) -> None:
    """Otherwise each unread message keeps a whole buffer of 8 KiB. A libzmq without this option still works."""
    with suppress(zmq.ZMQError):
        context.set(_ZERO_COPY_RECV, 0)


def make_server(context: zmq.Context[zmq.Socket[bytes]], curve: Secret, limits: Limits) -> zmq.Socket[bytes]:
    """A ROUTER to which others connect. It lets in only the keys that a ZAP handler of the context allows."""
    socket = make_router(context, curve, limits)
    socket.setsockopt(zmq.CURVE_SERVER, 1)
    socket.setsockopt(zmq.ZAP_DOMAIN, ZAP_DOMAIN)
    socket.setsockopt(zmq.ZAP_ENFORCE_DOMAIN, 1)
    socket.setsockopt(zmq.TCP_KEEPALIVE_IDLE, round(INBOUND_KEEPALIVE_FACTOR * limits.keepalive))
    return socket


def make_router(context: zmq.Context[zmq.Socket[bytes]], curve: Secret, limits: Limits) -> zmq.Socket[bytes]:
    """A ROUTER with this node's CURVE key and all limits set, neither bound nor connected."""
    _make_ids_unpredictable()
    socket = context.socket(zmq.ROUTER)
    for option, value in (
        (zmq.LINGER, 0),
        (zmq.ROUTER_MANDATORY, 1),
        (zmq.ROUTER_HANDOVER, 0),
        (zmq.MAXMSGSIZE, MAX_FRAME),
        (zmq.SNDHWM, limits.send_queue),
        (zmq.RCVHWM, limits.receive_queue),
        (zmq.HANDSHAKE_IVL, milliseconds(limits.longest_handshake)),
        (zmq.BACKLOG, _BACKLOG),
        # The code point is in the upper six bits.
        (zmq.TOS, GOSSIP_DSCP << 2),
    ):
        socket.setsockopt(option, value)
    set_keepalive(socket, limits)
    socket.setsockopt(zmq.CURVE_PUBLICKEY, x25519_public(curve))
    socket.setsockopt(zmq.CURVE_SECRETKEY, curve.reveal())
    return socket


def set_keepalive(socket: zmq.Socket[bytes], limits: Limits) -> None:
    """Set how often connections made from now on check that the other end is alive, and how long they wait for an
    answer."""
    socket.setsockopt(zmq.TCP_KEEPALIVE, 1)
    socket.setsockopt(zmq.TCP_KEEPALIVE_IDLE, round(limits.keepalive))
    socket.setsockopt(zmq.TCP_KEEPALIVE_INTVL, max(1, round(min(limits.keepalive, UNMEASURED_TIMEOUT) / 2)))
    # This option also counts while a connection is being made, when nothing is known of the link yet.
    socket.setsockopt(zmq.TCP_MAXRT, milliseconds(max(limits.unacknowledged, UNMEASURED_TIMEOUT)))


def _make_ids_unpredictable() -> None:
    """Seed the C library's `rand`, from which the next ROUTER takes the first number of its routing ids.

    libzmq does not seed it, so every process would count from the same number. A client could then claim the next
    number as its own routing id, and libzmq would abort this process at the next connection.
    """
    ctypes.CDLL(None).srand(ctypes.c_uint(int.from_bytes(os.urandom(4), "little")))


def milliseconds(seconds: float) -> int:
    return round(seconds * 1000)


def readable(socket: zmq.Socket[bytes]) -> bool:
    """Whether a message can be received now. To ask is cheaper than a call of `recv` that fails."""
    return bool(int(socket.getsockopt(zmq.EVENTS)) & _READABLE)


class RouterInbox:
    """The messages that have arrived at a ROUTER.

    To ask the socket itself whether it has a message is dangerous: libzmq then reads the first frame ahead. If the
    connection is closed before the others are read, libzmq aborts the process.
    """

    def __init__(self, socket: zmq.Socket[bytes]) -> None:
        self.socket = socket
        self._ahead: tuple[zmq.Frame, list[bytes]] | None = None

    def has_message(self) -> bool:
        """Whether there is a message."""
        if self._ahead is None:
            self._ahead = self.take()
        return self._ahead is not None

    def take(self) -> tuple[zmq.Frame, list[bytes]] | None:
        """The next message: the frame with the routing id, which knows its connection, and the other frames. None if
        there is no message."""
        ahead, self._ahead = self._ahead, None
        if ahead is not None:
            return ahead
        try:
            head = frame = self.socket.recv(NO_WAIT, copy=False)
        except zmq.Again:
            return None
        parts: list[bytes] = []
        while frame.more:
            frame = self.socket.recv(NO_WAIT, copy=False)
            parts.append(frame.bytes)
        return head, parts


class MonitorEvent(Struct, frozen=True):
    """One event of a socket monitor."""

    kind: int
    value: int
    """A descriptor, an errno or a status, as `zmq_socket_monitor` says for the event."""
    endpoint: str


def open_monitor(
    context: zmq.Context[zmq.Socket[bytes]], socket: zmq.Socket[bytes], name: str, events: int
) -> zmq.Socket[bytes]:
    """A PAIR socket that reports `events` of `socket`.

    Its queue has no high-water mark. On a full queue libzmq's I/O thread would block, and nothing could be closed any
    more.
    """
    address = f"inproc://monitor-{name}"
    socket.monitor(address, events)
    monitor = context.socket(zmq.PAIR)
    monitor.linger = 0
    monitor.setsockopt(zmq.RCVHWM, 0)
    monitor.connect(address)
    return monitor


def monitor_events(monitor: zmq.Socket[bytes], most: int) -> Iterator[MonitorEvent]:
    """The events that are waiting, at most `most` of them."""
    for _ in range(most):
        if not readable(monitor):
            return
        head, endpoint = monitor.recv_multipart(zmq.NOBLOCK)
        event, value = struct.unpack("=HI", head)
        yield MonitorEvent(event, value, endpoint.decode("ascii", "replace"))
