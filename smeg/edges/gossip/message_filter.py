"""Decides whether a received message may be handed on. It checks which key the connection has proved, and what this key
may send.

Each message is checked, because a connection stays open when its key is admitted or evicted. Payloads are not read.
"""

from __future__ import annotations

from collections.abc import Container

import zmq

from smeg.documents.keys import KEY_BYTES
from smeg.edges.gossip.budget import MemberRateLimiter
from smeg.edges.gossip.frames import FROM_STRANGER, FROM_UNKNOWN_SERVER, HELLO, HELLO_ANSWER
from smeg.edges.gossip.zap import AccessPolicy
from smeg.edges.gossip.zmq_sockets import Limits
from smeg.errors import RemoteError
from smeg.rate_limits import TokenBucket, TokenBuckets

_OWN_ID_BYTES = 5


def proved_key(head: zmq.Frame) -> bytes:
    """The key that ZAP noted for the connection of a received message. Raises `RemoteError` if there is none.

    A client may choose its own routing id. Its first byte differs from that of libzmq's ids, and such a connection is
    not trusted.
    """
    routing_id = head.bytes
    if len(routing_id) != _OWN_ID_BYTES or routing_id[0] != 0:
        raise RemoteError("claimed-id", "the connection claims a routing id")
    try:
        curve = bytes.fromhex(str(head.get("User-Id")))
    except (zmq.ZMQError, ValueError):
        curve = b""
    if len(curve) != KEY_BYTES:
        raise RemoteError("no-user-id", "the connection proved no key")
    return curve


def peer_address(head: zmq.Frame) -> str:
    """The address from which the connection of a message comes, as text. Empty if it is unknown."""
    try:
        return str(head.get("Peer-Address"))
    except zmq.ZMQError:
        return ""


class MessageFilter:
    """All methods raise `RemoteError`, whose code is the reason to count. `dialled` are the keys that this node
    dials."""

    def __init__(self, policy: AccessPolicy, dialled: Container[bytes], limits: Limits) -> None:
        self._policy = policy
        self._dialled = dialled
        self._strangers = TokenBuckets(
            limits.stranger_messages_rate,
            limits.stranger_messages_burst,
            TokenBucket(limits.all_strangers_messages_rate, limits.all_strangers_messages_burst),
            limits.max_inbound_for_strangers,
        )
        self._members = MemberRateLimiter(limits)
        self._stranger_message = limits.stranger_message_bytes

    def check_inbound(self, curve: bytes, channel: bytes, size: int, now: float) -> None:
        """Check a message of `size` bytes on a connection that `curve` made to this node. Members may send much,
        strangers only a few requests to join. A node that this node dials may also answer a request to join."""
        if channel == HELLO_ANSWER:
            raise RemoteError("bad-channel", "only the node that was dialled answers a hello")
        # A node that was asked to let this node in, or to recognise it again, answers over its own connection if it has
        # one.
        if curve in self._policy.members or (channel in FROM_UNKNOWN_SERVER and curve in self._dialled):
            self._spend(curve, channel, size, now)
            return
        if channel not in FROM_STRANGER and channel != HELLO:
            raise RemoteError("guest-channel", "a stranger may only ask to join")
        if not self._strangers.take(curve, now, 1 + size // self._stranger_message):
            raise RemoteError("guest-rate", "strangers send too many requests")

    def check_outbound(self, curve: bytes, channel: bytes, size: int, now: float) -> None:
        """Check a message of `size` bytes on a connection that this node made. Members may send much, others only the
        answer to a request to join."""
        if channel == HELLO:
            raise RemoteError("bad-channel", "only the node that dials says hello")
        if channel != HELLO_ANSWER and curve not in self._policy.members and channel not in FROM_UNKNOWN_SERVER:
            raise RemoteError("server-channel", "a node that is not a member may only answer a request to join")
        self._spend(curve, channel, size, now)

    def _spend(self, curve: bytes, channel: bytes, size: int, now: float) -> None:
        """Count a message against the member's budget. Connections in both directions share it, as a member may have
        both."""
        if not self._members.take(curve, channel, size, now):
            raise RemoteError("member-rate", "the member sends more than a node can process")
