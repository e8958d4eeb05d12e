"""Rate-limits the bytes exchanged with each member. Gossip and WireGuard over TCP have separate token buckets."""

from actors.gossip.edges.limits import Limits
from smeg.messages import Channel
from smeg.util.rate_limits import TokenBuckets

_TUNNEL = Channel.TUNNEL.value


class MemberRateLimiter:
    """Limits one direction. Buckets are per member, so one member cannot starve the others."""

    def __init__(self, limits: Limits) -> None:
        self._gossip = TokenBuckets(limits.member_bytes_rate, limits.member_bytes_burst, None, limits.max_inbound)
        self._tunnels = TokenBuckets(limits.tunnel_bytes_rate, limits.tunnel_bytes_burst, None, limits.max_inbound)
        self._surcharge_per_message = limits.member_message_bytes

    def take(self, curve: bytes, channel: bytes, size: int, now: float) -> bool:
        """Charge `size` bytes to the member with the ZeroMQ public key `curve`. Returns False if over the limit."""
        if channel == _TUNNEL:
            return self._tunnels.take(curve, now, size)
        return self._gossip.take(curve, now, size + self._surcharge_per_message)
