"""Creates and reads (`RouterInbox`) the transport's ROUTER sockets and monitors, and defines its `Limits`."""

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
from smeg.model.host_setup.kernel_routing import GOSSIP_DSCP
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.replacing import replace

ZAP_DOMAIN = b"smegmesh"
_BACKLOG = 256
INBOUND_KEEPALIVE_FACTOR = 1.25
_READABLE = int(zmq.POLLIN)
NO_WAIT = int(zmq.NOBLOCK)
UNMEASURED_TIMEOUT = 15.0
"""The minimum TCP_USER_TIMEOUT, in seconds, until a connection's RTT has been measured."""
HANDSHAKE_RTTS = 4
"""Round trips of the handshake after the TCP connect: two for the ZMTP greeting, two for CURVE."""
_ZERO_COPY_RECV = 10
"""ZMQ_ZERO_COPY_RECV, which pyzmq does not define."""
_NON_GOSSIP_FILES = 192
"""File descriptors that a daemon needs for everything but gossip."""
_FILES_PER_OUTBOUND = 2
"""File descriptors that libzmq needs per outbound connection."""


class Limits(Struct, frozen=True):
    """The transport's limits. Times are in seconds, queue lengths in messages per connection, and sizes in bytes. Each
    `_rate` (per second) and `_burst` pair configures a token bucket."""

    max_inbound: int = 4096
    """Inbound connections. Beyond this, even members must retry later."""
    max_non_member_connections: int = 2048
    """Non-member connections while no member is connected. Every two member connections lower it by one."""
    max_outbound: int = 512
    """Keys that this node dials at the same time."""
    max_endpoints: int = 8
    """Endpoints that are tried for one key. The rest are ignored."""
    batch: int = 256
    """Messages that one `receive` takes from each socket."""
    send_queue: int = 512
    receive_queue: int = 32
    """Unread messages that libzmq keeps, so at most 2 MiB. Further messages wait in the kernel and at the sender."""

    non_member_handshakes_rate: float = 20.0
    non_member_handshakes_burst: float = 40.0
    non_member_messages_rate: float = 2.0
    non_member_messages_burst: float = 20.0
    """Per non-member key. A large message costs one more token for each `non_member_message_bytes`."""
    all_non_members_rate: float = 100.0
    all_non_members_burst: float = 200.0
    non_member_message_bytes: int = 4096
    member_bytes_rate: float = 256 * 1024.0
    member_bytes_burst: float = 16 * 1024 * 1024.0
    """Bytes of one member's messages, plus `member_message_bytes` per message. The burst fits the full state of a mesh
    with thousands of members, and the rate exceeds any churn. Anti-entropy repairs what is dropped."""
    member_message_bytes: int = 4096
    tunnel_bytes_rate: float = 32 * 1024 * 1024.0
    tunnel_bytes_burst: float = 32 * 1024 * 1024.0
    """Bytes of one member's messages that carry WireGuard packets."""

    non_member_lifetime: float = 60.0
    min_first_message_wait: float = 5.0
    """The minimum timeout for an inbound connection's first message (`first_message_timeout`)."""
    max_silent_per_address: int = 256
    """Connections without a first message, per source address. Beyond this, the oldest is closed."""
    max_undelivered: int = 14 * 1024 * 1024
    """Bytes that libzmq may buffer for one connection on top of a full receive queue. Beyond this, it is closed."""

    min_handshake: float = 3.0
    """The minimum timeout of an outbound handshake (`handshake_timeout`)."""
    max_handshake: float = 30.0
    """The upper bound of all handshake timeouts, whatever the RTT."""
    keepalive: float = 120.0
    """Idle time before a TCP keepalive probe. The server side waits `INBOUND_KEEPALIVE_FACTOR` times as long, because
    one side's probes suffice."""
    user_timeout: float = 15.0
    """The minimum TCP user timeout: how long sent data may stay unacknowledged. It grows with the RTT."""
    connect_timeout: float = 2.0
    """The TCP connect timeout. It doubles once all endpoints have failed, and grows with the RTT."""
    min_hello_reply_wait: float = 5.0
    """The minimum timeout for the reply to a hello (`handshake_timeout`)."""
    min_backoff: float = 0.1
    max_backoff: float = 30.0
    max_backoff_if_accepted: float = 5.0
    """The maximum backoff while the host accepts TCP connections, because it may admit this node soon."""
    stable_after: float = 10.0
    """A connection that lasts this long resets the backoff."""
    idle_timeout: float = 300.0
    """An outbound connection closes after this long without use. Retries also stop this long after the last `dial`."""
    accept_pause: float = 1.0
    """Time for which no connections are accepted after the file descriptors ran out."""

    def handshake_timeout(self, rtt: RoundTrip, handshake_done: bool) -> float:
        """Seconds from an outbound TCP connect to the end of the next phase: the CURVE handshake or, once that is done,
        the reply to this node's first message, the hello."""
        if handshake_done:
            return max(self.min_hello_reply_wait, min(self.max_handshake, rtt.time_for(HANDSHAKE_RTTS + 1)))
        return max(self.min_handshake, min(self.max_handshake, rtt.time_for(HANDSHAKE_RTTS)))

    def first_message_timeout(self, rtt: RoundTrip) -> float:
        """Seconds from accepting a connection to its first message."""
        return max(self.min_first_message_wait, min(self.max_handshake, rtt.time_for(HANDSHAKE_RTTS)))

    def within(self, files: int) -> Limits:
        """These limits, lowered to fit an open-file limit of `files`. A quarter of the descriptors stays free, because
        excess connections are accepted before they can be closed."""
        available = max(files - _NON_GOSSIP_FILES, 64)
        inbound = min(self.max_inbound, available // 2)
        outbound = min(self.max_outbound, available // 4 // _FILES_PER_OUTBOUND)
        for_non_members = min(self.max_non_member_connections, inbound // 2)
        return replace(self, max_inbound=inbound, max_non_member_connections=for_non_members, max_outbound=outbound)


def copy_small_messages(context: zmq.Context[zmq.Socket[bytes]]) -> None:
    """Disable zero-copy receive, with which each unread message pins an 8 KiB buffer. Old libzmq lacks the option."""
    with suppress(zmq.ZMQError):
        context.set(_ZERO_COPY_RECV, 0)


def make_server(context: zmq.Context[zmq.Socket[bytes]], curve: Secret, limits: Limits) -> zmq.Socket[bytes]:
    """A CURVE server socket. It accepts only the keys that the context's ZAP handler allows."""
    socket = make_router(context, curve, limits)
    socket.setsockopt(zmq.CURVE_SERVER, 1)
    socket.setsockopt(zmq.ZAP_DOMAIN, ZAP_DOMAIN)
    socket.setsockopt(zmq.ZAP_ENFORCE_DOMAIN, 1)
    socket.setsockopt(zmq.TCP_KEEPALIVE_IDLE, round(INBOUND_KEEPALIVE_FACTOR * limits.keepalive))
    return socket


def make_router(context: zmq.Context[zmq.Socket[bytes]], curve: Secret, limits: Limits) -> zmq.Socket[bytes]:
    """A ROUTER with this node's CURVE key and all limits set, neither bound nor connected. Reseeds libc's `rand`."""
    _seed_routing_ids()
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
    socket.setsockopt(zmq.TCP_KEEPALIVE_INTVL, max(1, round(min(limits.keepalive, UNMEASURED_TIMEOUT) / 2)))
    # This timeout also applies to the connect, when the RTT is still unknown.
    socket.setsockopt(zmq.TCP_MAXRT, milliseconds(max(limits.user_timeout, UNMEASURED_TIMEOUT)))


def _seed_routing_ids() -> None:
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
    """A PAIR socket that reports `events` of `socket`.

    Its queue has no high-water mark: a full queue would block libzmq's I/O thread, and with it every `close`.
    """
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
        head, endpoint = monitor.recv_multipart(zmq.NOBLOCK)
        event, value = struct.unpack("=HI", head)
        yield MonitorEvent(event, value, endpoint.decode("ascii", "replace"))
