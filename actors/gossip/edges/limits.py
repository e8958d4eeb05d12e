"""Defines the connection limits, rate limits and timeouts of the gossip transport (ZeroMQ with CURVE encryption)."""

from msgspec import Struct

from smeg.model.tunnels.round_trip import RoundTrip
from smeg.util.replacing import replace

HANDSHAKE_RTTS = 4
"""Round trips of the handshake after the TCP connect: two for the ZMTP greeting, two for CURVE."""
_NON_GOSSIP_FILES = 192
UNMEASURED_TIMEOUT = 15.0
"""The minimum TCP user timeout, in seconds, until a connection's RTT has been measured."""


class Limits(Struct, frozen=True):
    """Times are in seconds, queue lengths in messages per connection, and sizes in bytes. Each
    `_rate` (per second) and `_burst` pair configures a token bucket."""

    max_inbound: int = 4096
    """Inbound connections. Beyond this, even members must retry later."""
    max_inbound_per_key: int = 32
    """A key has several connections after a change of its address, or if its machine was cloned."""
    max_non_member_connections: int = 2048
    """Non-member connections while no member is connected. Every two member connections lower it by one."""
    max_outbound: int = 512
    """Keys that this node dials at the same time."""
    max_endpoints: int = 8
    """Endpoints that are tried for one key. The rest are ignored."""
    batch: int = 256
    """Messages after which one `receive` stops reading inbound connections. It also sizes each outbound read."""
    handshakes_per_turn: int = 64
    """Steps of inbound handshakes that one `receive` takes."""
    send_queue: int = 512
    receive_queue: int = 8
    """Unread chunks of up to 8 KiB that libzmq keeps. Further bytes wait in the kernel and at the sender."""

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
    tunnel_bytes_rate: float = 256 * 1024 * 1024.0
    tunnel_bytes_burst: float = 32 * 1024 * 1024.0
    """Bytes of one member's messages that carry WireGuard packets. Their send window keeps gossip on time."""

    non_member_lifetime: float = 60.0
    min_first_message_wait: float = 5.0
    """The minimum timeout for an inbound connection's first message (`first_message_timeout`)."""
    max_silent_per_address: int = 256
    """Connections without a first message, per source address. Beyond this, the oldest is closed."""
    max_non_members_per_address: int = 128
    """Connections of non-members with a first message, per source address. Beyond this, the oldest is closed."""
    max_accepts: int = 1024
    max_accepts_per_source: int = 300
    """New connections in a second. Further ones are ignored until the next (`accept_throttle.py`)."""
    max_non_member_bytes: int = 1024 * 1024
    """A non-member's connection is closed after this many bytes, unless this node is dialling its key."""
    non_member_frame_bytes: int = 1024
    """Each frame counts as this many more, because small frames cost more CPU time than their bytes."""

    min_handshake: float = 3.0
    """The minimum timeout of an outbound handshake (`handshake_timeout`)."""
    max_handshake: float = 30.0
    """The upper bound of all handshake timeouts, whatever the RTT."""
    keepalive: float = 120.0
    """Idle time before a TCP keepalive probe. The server side waits longer, because one side's probes suffice."""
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

    @property
    def keepalive_interval(self) -> float:
        """The time between two TCP keepalive probes that get no answer."""
        return min(self.keepalive, UNMEASURED_TIMEOUT) / 2

    @property
    def first_user_timeout(self) -> float:
        """The TCP user timeout of a new connection. It also applies to the connect, when the RTT is still unknown."""
        return max(self.user_timeout, UNMEASURED_TIMEOUT)

    def handshake_timeout(self, rtt: RoundTrip, handshake_done: bool) -> float:
        """Seconds to wait for the server's next step in the CURVE handshake or, once that is done, for the reply to
        this node's first message, the hello."""
        if handshake_done:
            return max(self.min_hello_reply_wait, min(self.max_handshake, rtt.time_for(HANDSHAKE_RTTS + 1)))
        return max(self.min_handshake, min(self.max_handshake, rtt.time_for(HANDSHAKE_RTTS)))

    def first_message_timeout(self, rtt: RoundTrip) -> float:
        """Seconds to wait for a client's next step in the handshake, or for its first message."""
        return max(self.min_first_message_wait, min(self.max_handshake, rtt.time_for(HANDSHAKE_RTTS)))

    def with_fast_keepalive(self) -> Limits:
        """For a node that cannot be dialled. If its NAT mapping times out, its peers' heartbeats stop, and it pings the
        peers. The kernel aborts the unacknowledged connections 1.5 s later, and the node dials again."""
        return replace(self, keepalive=30.0, user_timeout=1.5)

    def within(self, files: int) -> Limits:
        """These limits, lowered to fit an open-file limit of `files`. A quarter of the descriptors stays free, because
        excess connections are accepted before they can be closed."""
        available = max(files - _NON_GOSSIP_FILES, 64)
        inbound = min(self.max_inbound, available // 2)
        outbound = min(self.max_outbound, available // 4)
        for_non_members = min(self.max_non_member_connections, inbound // 2)
        return replace(self, max_inbound=inbound, max_non_member_connections=for_non_members, max_outbound=outbound)
