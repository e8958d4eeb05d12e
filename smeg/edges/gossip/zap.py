"""Decides which CURVE keys may connect, as a handler of the ZeroMQ Authentication Protocol (ZAP, ZeroMQ RFC 27).

It runs on the thread that owns the sockets, and fails closed: a request that is malformed or raises an exception is
never allowed, and cannot block the next one. ZAP covers only new connections; `message_filter.py` checks each message.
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
"""libzmq attaches two 16 KiB queues per connection to the handler's socket, and frees them only when either closes. So
the socket is replaced after this many handshakes."""


class ZapStatus(Enum):
    """After LATER, the client's handshake times out and it tries again. After DENY, libzmq never tries again."""

    ALLOW = b"200"
    LATER = b"300"
    DENY = b"400"
    BROKEN = b"500"


Decide = Callable[[bytes, float], ZapStatus]
"""Takes a CURVE public key (32 bytes) and the time (monotonic seconds)."""


class AccessPolicy:
    """Allows members up to the connection limit. Non-members, including evicted nodes, are rate-limited, and their
    limit `max_non_members` shrinks by one for every two member connections. The limits are approximate: a
    connection counts only from its first message on, and is refused only if a limit is already exceeded."""

    def __init__(self, non_member_bucket: TokenBucket, max_connections: int, max_non_members: int) -> None:
        self.members: Container[bytes] = frozenset()
        self.active_connections = 0
        """Connections that have delivered a message. The transport updates this and `member_connections`."""
        self.member_connections = 0
        self._non_member_bucket = non_member_bucket
        self._max_connections = max_connections
        self._max_non_members = max_non_members

    def decide(self, curve: bytes, now: float) -> ZapStatus:
        if curve in self.members:
            return ZapStatus.ALLOW if self.active_connections <= self._max_connections else ZapStatus.LATER
        non_members = self.active_connections - self.member_connections
        has_room = non_members <= self._max_non_members - self.member_connections / 2
        return ZapStatus.ALLOW if has_room and self._non_member_bucket.take(now) else ZapStatus.LATER


def answer(request: Sequence[bytes], domain: bytes, decide: Decide, now: float) -> tuple[ZapStatus, list[bytes]]:
    """Returns the status for a request and the reply frames, which are empty if no reply is possible. Never raises.

    On success, libzmq attaches the client's key, in hexadecimal, to every message of the connection as its User-Id.
    """
    status, curve = ZapStatus.DENY, b""
    match request:
        case [version, request_id, request_domain, _address, _routing_id, b"CURVE", key] if (
            version == VERSION and request_domain == domain and len(key) == KEY_BYTES
        ):
            curve = key
            try:
                status = decide(curve, now)
            except Exception:
                # Only this handshake is denied and counted. The next one may well work.
                status = ZapStatus.BROKEN
        case [_, request_id, *_]:
            pass
        case _:
            return ZapStatus.DENY, []
    user_id = curve.hex().encode() if status is ZapStatus.ALLOW else b""
    return status, [VERSION, request_id, status.value, status.name.encode(), user_id, b""]


class ZapHandler:
    """Serves the requests of one context. Used from one thread; `serve` never waits."""

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], domain: bytes, decide: Decide) -> None:
        self._context = context
        self.inbox = RouterInbox(self._make_socket())
        self.socket.bind(ENDPOINT)
        self.counts: Counter[ZapStatus] = Counter()
        self._domain = domain
        self._decide = decide
        self._next_renewal_count = HANDSHAKES_PER_SOCKET

    @property
    def socket(self) -> zmq.Socket[bytes]:
        return self.inbox.socket

    def _make_socket(self) -> zmq.Socket[bytes]:
        socket = self._context.socket(zmq.ROUTER)
        socket.linger = 0
        return socket

    def renew_socket(self, poller: SocketPoller, now: float) -> None:
        """Replace the socket if that is due (`HANDSHAKES_PER_SOCKET`). In the gap, libzmq refuses handshakes."""
        if self.counts.total() < self._next_renewal_count:
            return
        self._next_renewal_count = self.counts.total() + HANDSHAKES_PER_SOCKET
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

    def serve(self, now: float, limit: int) -> None:
        for _ in range(limit):
            if (message := self.inbox.take()) is None:
                return
            routing_id, request = message
            # Skip the empty delimiter frame. It needs no check, because requests come only from this process.
            status, reply = answer(request[1:], self._domain, self._decide, now)
            self.counts[status] += 1
            if reply:
                self.socket.send_multipart([routing_id.bytes, b"", *reply], zmq.NOBLOCK)
