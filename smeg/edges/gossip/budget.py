"""Limits how much one member may send, and how much it may be sent. WireGuard packets are counted apart from gossip."""

from __future__ import annotations

from smeg.edges.gossip.zmq_sockets import Limits
from smeg.messages import Channel
from smeg.rate_limits import TokenBuckets

_TUNNEL = Channel.TUNNEL.value


class MemberRateLimiter:
    """Each member has its own budget, so a member that sends too much does not slow down the others."""

    def __init__(self, limits: Limits) -> None:
        self._gossip = TokenBuckets(limits.member_bytes_rate, limits.member_bytes_burst, None, limits.max_inbound)
        self._tunnels = TokenBuckets(limits.tunnel_bytes_rate, limits.tunnel_bytes_burst, None, limits.max_inbound)
        self._bytes_per_message = limits.member_message_bytes

    def take(self, curve: bytes, channel: bytes, size: int, now: float) -> bool:
        """Count a message of this many bytes. Returns whether it is within the budget."""
        if channel == _TUNNEL:
            return self._tunnels.take(curve, now, size)
        return self._gossip.take(curve, now, size + self._bytes_per_message)
