"""Creates and reads the ROUTER sockets and socket monitors of the gossip transport."""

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
from smeg.edges.gossip.limits import Limits
from smeg.model.host_setup.kernel_routing import GOSSIP_DSCP

ZAP_DOMAIN = b"smegmesh"
_BACKLOG = 256
INBOUND_KEEPALIVE_FACTOR = 1.25  # The server side waits longer, because one side's probes suffice.
_READABLE = int(zmq.POLLIN)
NO_WAIT = int(zmq.NOBLOCK)
_ZERO_COPY_RECV = 10
"""ZMQ_ZERO_COPY_RECV, which pyzmq does not define."""


def copy_small_messages(context: zmq.Context[zmq.Socket[bytes]]) -> None:
    """Disable zero-copy receive, with which each unread message pins an 8 KiB buffer. Old libzmq lacks the option."""
    with suppress(zmq.ZMQError):
        context.set(_ZERO_COPY_RECV, 0)


def make_server(context: zmq.Context[zmq.Socket[bytes]], curve: Secret, limits: Limits) -> zmq.Socket[bytes]:
    """A CURVE server socket. It accepts only the keys that the context's ZAP handler allows."""
    socket = make_router(context, curve, limits)
    socket.setsockopt(zmq.RCVHWM, 0)  # libzmq can abort at this limit. `Connections` limits what it buffers.
    socket.setsockopt(zmq.CURVE_SERVER, 1)
    socket.setsockopt(zmq.ZAP_DOMAIN, ZAP_DOMAIN)
    socket.setsockopt(zmq.ZAP_ENFORCE_DOMAIN, 1)
    socket.setsockopt(zmq.TCP_KEEPALIVE_IDLE, round(INBOUND_KEEPALIVE_FACTOR * limits.keepalive))
    return socket


def make_router(context: zmq.Context[zmq.Socket[bytes]], curve: Secret, limits: Limits) -> zmq.Socket[bytes]:
    """A ROUTER with this node's CURVE key and all limits set, neither bound nor connected. Reseeds libc's `rand`."""
    seed_routing_ids()
    socket = context.socket(zmq.ROUTER)
    socket.setsockopt(zmq.LINGER, 0)
    socket.setsockopt(zmq.ROUTER_MANDATORY, 1)
    socket.setsockopt(zmq.ROUTER_HANDOVER, 0)
    socket.setsockopt(zmq.MAXMSGSIZE, MAX_FRAME)
    socket.setsockopt(zmq.SNDHWM, limits.send_queue)
    socket.setsockopt(zmq.RCVHWM, limits.receive_queue)
    socket.setsockopt(zmq.HANDSHAKE_IVL, milliseconds(limits.max_handshake))
    socket.setsockopt(zmq.BACKLOG, _BACKLOG)
    socket.setsockopt(zmq.TOS, GOSSIP_DSCP << 2)  # The code point is in the upper six bits.
    set_keepalive(socket, limits)
    socket.setsockopt(zmq.CURVE_PUBLICKEY, x25519_public(curve))
    socket.setsockopt(zmq.CURVE_SECRETKEY, curve.reveal())
    return socket


def set_keepalive(socket: zmq.Socket[bytes], limits: Limits) -> None:
    """Set TCP keepalive and the user timeout for future connections."""
    socket.setsockopt(zmq.TCP_KEEPALIVE, 1)
    socket.setsockopt(zmq.TCP_KEEPALIVE_IDLE, round(limits.keepalive))
    socket.setsockopt(zmq.TCP_KEEPALIVE_INTVL, max(1, round(limits.keepalive_interval)))
    socket.setsockopt(zmq.TCP_MAXRT, milliseconds(limits.first_user_timeout))


def seed_routing_ids() -> None:
    """Seed the C library's `rand`, from which the next ROUTER takes the first number of its routing ids.

    libzmq does not seed it, so every process would count from the same number. A client could then claim the next
    number as its own routing id, and libzmq would abort this process at the next connection.
    """
    ctypes.CDLL(None).srand(ctypes.c_uint(int.from_bytes(os.urandom(4), "little")))


def milliseconds(seconds: float) -> int:
    return round(seconds * 1000)


def readable(socket: zmq.Socket[bytes]) -> bool:
    """Whether a message can be received now. This is cheaper than a failing `recv`."""
    return bool(int(socket.getsockopt(zmq.EVENTS)) & _READABLE)


class RouterInbox:
    """Reads whole messages from a ROUTER, with one message of lookahead.

    Polling a ROUTER directly is unsafe: libzmq then prefetches the first frame, and aborts the process if the
    connection closes before the other frames are read.
    """

    def __init__(self, socket: zmq.Socket[bytes]) -> None:
        self.socket = socket
        self._peeked: tuple[zmq.Frame, list[bytes]] | None = None

    def has_message(self) -> bool:
        if self._peeked is None:
            self._peeked = self.take()
        return self._peeked is not None

    def take(self) -> tuple[zmq.Frame, list[bytes]] | None:
        """Remove and return the next message, if any: the routing id frame, with its metadata, and the other frames."""
        peeked, self._peeked = self._peeked, None
        if peeked is not None:
            return peeked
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
    kind: int
    value: int
    """A descriptor, an errno or a status, as `zmq_socket_monitor` says for the event."""
    endpoint: str


def open_monitor(
    context: zmq.Context[zmq.Socket[bytes]], socket: zmq.Socket[bytes], name: str, events: int
) -> zmq.Socket[bytes]:
    """The monitor has no high-water mark: a full queue would block libzmq's I/O thread, and with it every `close`."""
    address = f"inproc://monitor-{name}"
    socket.monitor(address, events)
    monitor = context.socket(zmq.PAIR)
    monitor.linger = 0
    monitor.setsockopt(zmq.RCVHWM, 0)
    monitor.connect(address)
    return monitor


def monitor_events(monitor: zmq.Socket[bytes], limit: int) -> Iterator[MonitorEvent]:
    for _ in range(limit):
        if not readable(monitor):
            return
        head, endpoint = monitor.recv_multipart(NO_WAIT)
        event, value = struct.unpack("=HI", head)
        yield MonitorEvent(event, value, endpoint.decode("ascii", "replace"))
