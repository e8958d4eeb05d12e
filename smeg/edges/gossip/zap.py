"""Decides which keys may connect. It answers the requests of the ZeroMQ authentication protocol (ZAP, RFC 27) on the
thread that owns the sockets.

It fails closed: a request that is malformed or unknown, or that raises an exception, is never allowed. No request can
keep the next one from being served. This file decides only about new connections. A connection stays open when its key
is admitted or evicted, so each message is checked again (`message_filter`).
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Container, Sequence
from enum import Enum

import zmq

from smeg.documents.keys import KEY_BYTES
from smeg.edges.gossip.socket_poller import SocketPoller
from smeg.edges.gossip.zmq_sockets import RouterInbox
from smeg.rate_limits import TokenBucket

ENDPOINT = "inproc://zeromq.zap.01"
VERSION = b"1.0"
HANDSHAKES_PER_SOCKET = 256
"""libzmq joins each connection to the handler's socket by two queues of 16 KiB, and frees them only when the connection
or that socket is closed. So after this many handshakes, a new socket takes over."""


class ZapStatus(Enum):
    """A ZAP status. After LATER, the client's handshake times out and it tries again. After DENY, libzmq never tries
    again."""

    ALLOW = b"200"
    LATER = b"300"
    DENY = b"400"
    BROKEN = b"500"


Decide = Callable[[bytes, float], ZapStatus]
"""Takes a CURVE public key (32 bytes) and the time (monotonic seconds)."""


class AccessPolicy:
    """Members are let in while there is room. Strangers are let in at a limited rate, and get only half of the room
    that members leave. An evicted node is a stranger like any other key."""

    def __init__(self, strangers: TokenBucket, room: int, stranger_room: int) -> None:
        self.members: Container[bytes] = frozenset()
        self.active_connections = 0
        """The number of connections on which something has arrived. The owner keeps it up to date."""
        self.member_connections = 0
        """The number of active connections that have proved a member's key."""
        self._strangers = strangers
        self._room = room
        self._stranger_room = stranger_room

    def decide(self, curve: bytes, now: float) -> ZapStatus:
        if curve in self.members:
            return ZapStatus.ALLOW if self.active_connections <= self._room else ZapStatus.LATER
        if self.active_connections <= self._stranger_room + self.member_connections // 2 and self._strangers.take(now):
            return ZapStatus.ALLOW
        return ZapStatus.LATER


def answer(request: Sequence[bytes], domain: bytes, decide: Decide, now: float) -> tuple[ZapStatus, list[bytes]]:
    """Returns the verdict on a request, and the frames of the reply. They are empty if no reply is possible. Never
    raises.

    Every message of the connection will carry the client's key, in hexadecimal, as its User-Id.
    """
    verdict, curve = ZapStatus.DENY, b""
    match request:
        case [version, ticket, wanted, _address, _routing_id, b"CURVE", key] if (
            version == VERSION and wanted == domain and len(key) == KEY_BYTES
        ):
            curve = key
            try:
                verdict = decide(curve, now)
            except Exception:
                # Only this handshake is denied and counted. The next one may well work.
                verdict = ZapStatus.BROKEN
        case [_, ticket, *_]:
            pass
        case _:
            return ZapStatus.DENY, []
    user = curve.hex().encode() if verdict is ZapStatus.ALLOW else b""
    return verdict, [VERSION, ticket, verdict.value, verdict.name.encode(), user, b""]


class ZapHandler:
    """Serves the requests of one context. Used from one thread; `serve` never waits."""

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], domain: bytes, decide: Decide) -> None:
        self._context = context
        self.inbox = RouterInbox(self._make_socket())
        self.socket.bind(ENDPOINT)
        self.counts: Counter[ZapStatus] = Counter()
        self._domain = domain
        self._decide = decide
        self._renew_at_count = HANDSHAKES_PER_SOCKET

    @property
    def socket(self) -> zmq.Socket[bytes]:
        return self.inbox.socket

    def _make_socket(self) -> zmq.Socket[bytes]:
        socket = self._context.socket(zmq.ROUTER)
        socket.linger = 0
        return socket

    def renew_socket(self, poller: SocketPoller, now: float) -> None:
        """Let a new socket take over, if it is time. While neither socket is bound, libzmq refuses handshakes."""
        if self.counts.total() < self._renew_at_count:
            return
        self._renew_at_count = self.counts.total() + HANDSHAKES_PER_SOCKET
        try:
            successor = RouterInbox(self._make_socket())
        except zmq.ZMQError:
            # The file descriptors have run out, which the listener reports. The old socket still works.
            return
        self.socket.unbind(ENDPOINT)
        successor.socket.bind(ENDPOINT)
        self.serve(now, sys.maxsize)
        poller.replace(self.inbox, successor)
        self.socket.close()
        self.inbox = successor

    def serve(self, now: float, most: int) -> None:
        """Answer at most `most` requests that are waiting."""
        for _ in range(most):
            message = self.inbox.take()
            if message is None:
                return
            head, request = message
            # The empty frame is the envelope of a REQ socket. Only the owner of the context can leave it out.
            verdict, reply = answer(request[1:], self._domain, self._decide, now)
            self.counts[verdict] += 1
            if reply:
                self.socket.send_multipart([head.bytes, b"", *reply], zmq.NOBLOCK)
