"""Holds the dialler's state for each remote node (`Target`) and connection attempt, and computes their deadlines."""

from ipaddress import IPv6Address, ip_address

from msgspec import Struct

from actors.gossip.edges.curve import Stage
from actors.gossip.edges.events import Reason
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.link import OutboundLink
from smeg.documents.endpoints import Endpoint
from smeg.model.timeouts import handshake_factor
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip


class Attempt(Struct):
    """One `Link`, until it fails or is closed. Times are monotonic seconds."""

    link: OutboundLink
    endpoint: Endpoint
    progress_at: float
    """When the attempt began, or last advanced by a step. So this node's own delays do not count against the server."""
    connect_timeout: float
    timeout_factor: int
    """Multiplies the handshake timeout."""
    is_redial: bool
    """An attempt outside the rotation of the endpoints. It changes neither their order nor the backoff."""
    rtt: RoundTrip = UNKNOWN_RTT
    """Measured after the TCP handshake."""
    answered_at: float | None = None
    """When the server replied to the transport's hello, which makes the connection established."""
    used_at: float = 0.0

    @property
    def is_connected(self) -> bool:
        """Whether the TCP connect has succeeded."""
        return self.link.stage is not None

    @property
    def handshake_done(self) -> bool:
        return self.link.stage is Stage.READY

    def deadline(self, limits: Limits) -> float:
        """When the attempt times out or, once its hello is answered, when the connection counts as idle."""
        if self.answered_at is not None:
            return self.used_at + limits.idle_timeout
        if not self.is_connected:
            return self.progress_at + self.connect_timeout
        seconds = self.timeout_factor * limits.handshake_timeout(self.rtt, self.handshake_done)
        return self.progress_at + min(seconds, limits.max_handshake)

    def timeout_reason(self) -> Reason:
        if not self.is_connected:
            return Reason.UNREACHABLE
        return Reason.NO_ANSWER if self.handshake_done else Reason.HANDSHAKE_TIMEOUT


class Target(Struct):
    """A node that is being dialled, identified by its public CURVE key (ZeroMQ's transport key)."""

    curve: bytes
    endpoints: tuple[Endpoint, ...]
    retry_at: float
    wanted_at: float
    """When a connection to this key was last asked for."""
    attempt: Attempt | None = None
    position: int = 0
    """The index of the endpoint to try, modulo their number."""
    failures: int = 0
    was_accepted: bool = False
    """Whether a host has accepted a TCP connection in this rotation of the endpoints."""
    rtt: RoundTrip = UNKNOWN_RTT
    """The round-trip time of the last connection."""
    timeout_factor: int = 1
    """Inherited by the next attempt."""

    @property
    def established(self) -> Attempt | None:
        """The attempt, if the server has answered its hello."""
        if self.attempt is None or self.attempt.answered_at is None:
            return None
        return self.attempt

    @property
    def next_endpoint(self) -> Endpoint:
        return self.endpoints[self.position % len(self.endpoints)]

    def connect_timeout(self, limits: Limits) -> float:
        """The TCP connect timeout in seconds. It doubles once all endpoints have failed, as the link may be slow."""
        has_tried_all = self.failures >= len(self.endpoints)
        factor = 2 if has_tried_all else 1
        return max(limits.connect_timeout * factor, self.rtt.time_for(exchanges=1))

    def deadline(self, limits: Limits) -> float:
        """When the `Dialler` must next retry, time out or drop this target."""
        if self.attempt is not None:
            return self.attempt.deadline(limits)
        return min(self.retry_at, self.wanted_at + limits.idle_timeout)

    def extend_timeout(self, attempt: Attempt) -> bool:
        """Raise the handshake timeout after `attempt` has timed out: a host that accepted the connection may be
        overloaded, and reconnecting adds load. Returns whether the attempt's timeout has grown."""
        if not attempt.is_connected:
            return False
        previous_factor = attempt.timeout_factor
        attempt.timeout_factor = self.timeout_factor = handshake_factor(self.timeout_factor)
        return attempt.timeout_factor > previous_factor

    def mark_answered(self, attempt: Attempt, now: float) -> None:
        """Record that the hello was answered. The next attempt will start at this endpoint."""
        attempt.answered_at = attempt.used_at = now
        self.timeout_factor = 1
        if attempt.is_redial and attempt.endpoint in self.endpoints:
            attempt.is_redial = False
            self.position = self.endpoints.index(attempt.endpoint)


def canonical_endpoint(endpoint: Endpoint) -> Endpoint | None:
    """The endpoint in the one spelling that events use, or None if it is not an address to connect to. Names are
    refused because a lookup would block, and IPv6 zones because they mean nothing to other hosts."""
    try:
        address = ip_address(endpoint.host)
    except ValueError:
        return None
    if isinstance(address, IPv6Address):
        if address.scope_id is not None:
            return None
        address = address.ipv4_mapped or address
    if address.is_unspecified or address.is_multicast or not 0 < endpoint.port < 65536:
        return None
    return Endpoint(str(address), endpoint.port)
