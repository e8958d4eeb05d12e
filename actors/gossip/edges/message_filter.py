"""Authorises and rate-limits each received message, by its channel and its sender's ZeroMQ CURVE key (`curve`).

Every message is checked, because a connection stays open when its key joins or is evicted. No payload is read.
Drop counters and errors call a non-member a guest or stranger.
A hello is the dialler's first message after the handshake. Its answer establishes the connection.
"""

from collections.abc import Container

from actors.gossip.edges.access_policy import AccessPolicy
from actors.gossip.edges.frames import HELLO, HELLO_ANSWER, JOIN_REPLY_CHANNELS, JOIN_REQUEST_CHANNELS
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.rate_limiter import MemberRateLimiter
from smeg.errors import RemoteError
from smeg.util.rate_limits import TokenBucket, TokenBuckets


class MessageFilter:
    """The checks raise `RemoteError`, whose code names the drop counter. `dialled` holds the keys being dialled."""

    def __init__(self, policy: AccessPolicy, dialled: Container[bytes], limits: Limits) -> None:
        self._policy = policy
        self._dialled = dialled
        rate = limits.non_member_messages_rate
        burst = limits.non_member_messages_burst
        shared_bucket = TokenBucket(limits.all_non_members_rate, limits.all_non_members_burst)
        self._non_members = TokenBuckets(rate, burst, shared_bucket, limits.max_non_member_connections)
        self._members = MemberRateLimiter(limits)
        self._bytes_per_token = limits.non_member_message_bytes

    def check_from_inbound(self, curve: bytes, channel: bytes, size: int, now: float) -> None:
        """Check and charge a message of `size` bytes from an inbound connection. Non-members may send only hellos and
        join requests, at a low rate, or join replies if this node is dialling them."""
        if channel == HELLO_ANSWER:
            raise RemoteError("bad-channel", "only the node that was dialled answers a hello")
        # A node replies to a join or rejoin request over its own outbound connection, if it has one.
        if curve in self._policy.members or (channel in JOIN_REPLY_CHANNELS and curve in self._dialled):
            self._charge_member(curve, channel, size, now)
            return
        if channel not in JOIN_REQUEST_CHANNELS and channel != HELLO:
            raise RemoteError("guest-channel", "a stranger may only ask to join")
        if not self._non_members.take(curve, now, 1 + size // self._bytes_per_token):
            raise RemoteError("guest-rate", "strangers send too many requests")

    def check_from_outbound(self, curve: bytes, channel: bytes, size: int, now: float) -> None:
        """Check and charge a message of `size` bytes from an outbound connection. Non-members may send only replies to
        hellos and join requests."""
        if channel == HELLO:
            raise RemoteError("bad-channel", "only the node that dials says hello")
        if channel != HELLO_ANSWER and curve not in self._policy.members and channel not in JOIN_REPLY_CHANNELS:
            raise RemoteError("server-channel", "a node that is not a member may only answer a request to join")
        self._charge_member(curve, channel, size, now)

    def _charge_member(self, curve: bytes, channel: bytes, size: int, now: float) -> None:
        """Take tokens from the member's bucket, which its inbound and outbound connections share."""
        if not self._members.take(curve, channel, size, now):
            raise RemoteError("member-rate", "the member sends more than a node can process")
