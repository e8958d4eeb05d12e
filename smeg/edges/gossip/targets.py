"""Holds the dialler's state for each remote node (`Target`) and connection attempt, and computes their deadlines."""

from __future__ import annotations

from ipaddress import IPv6Address, ip_address

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.gossip.events import Reason
from smeg.edges.gossip.limits import Limits
from smeg.model.timeouts import handshake_factor
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip

RETRY_REPORT_TIMEOUT = 0.02
"""Seconds after a failure within which libzmq reports a retry. Without that report, the connection was refused."""


class Attempt(Struct):
    """One `connect`, until it fails or its connection is closed. Times are monotonic seconds. Its steps set, in order,
    `has_started`, then `failed_at` or else `descriptor`, then `handshake_done`, and finally `answered_at`."""

    routing_id: bytes
    endpoint: Endpoint
    address: str
    started_at: float
    connect_timeout: float = 0.0
    is_redial: bool = False
    """An attempt outside the rotation of the endpoints. It changes neither their order nor the backoff."""
    has_started: bool = False
    """Whether the socket monitor has reported the start of this attempt."""
    failed_at: float | None = None
    """When the TCP connect failed. It counts as refused unless libzmq reports a retry."""
    descriptor: int | None = None
    connected_at: float = 0.0
    rtt: RoundTrip = UNKNOWN_RTT
    """Measured after the TCP handshake."""
    handshake_done: bool = False
    answered_at: float | None = None
    """When the server replied to the transport's hello, which makes the connection established."""
    used_at: float = 0.0
    timeout_factor: int = 1
    """Multiplies the handshake timeout."""

    def deadline(self, limits: Limits) -> float:
        """When the attempt times out or, once its hello is answered, when the connection counts as idle."""
        if self.answered_at is not None:
            return self.used_at + limits.idle_timeout
        if self.failed_at is not None:
            return self.failed_at + RETRY_REPORT_TIMEOUT
        if self.descriptor is None:
            return self.started_at + self.connect_timeout
        seconds = self.timeout_factor * limits.handshake_timeout(self.rtt, self.handshake_done)
        return self.connected_at + min(seconds, limits.max_handshake)

    def timeout_reason(self) -> Reason:
        if self.failed_at is not None:
            return Reason.REFUSED
        if self.descriptor is None:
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
        return self.attempt if self.attempt is not None and self.attempt.answered_at is not None else None

    @property
    def next_endpoint(self) -> Endpoint:
        return self.endpoints[self.position % len(self.endpoints)]

    def connect_timeout(self, limits: Limits) -> float:
        """The TCP connect timeout in seconds. It doubles once all endpoints have failed, as the link may be slow."""
        has_tried_all = self.failures >= len(self.endpoints)
        return max(limits.connect_timeout * (2 if has_tried_all else 1), self.rtt.time_for(1))

    def deadline(self, limits: Limits) -> float:
        """When the `Dialler` must next retry, time out or drop this target."""
        if self.attempt is not None:
            return self.attempt.deadline(limits)
        return min(self.retry_at, self.wanted_at + limits.idle_timeout)

    def extend_timeout(self, attempt: Attempt) -> bool:
        """Raise the handshake timeout after `attempt` has timed out: a host that accepted the connection may be
        overloaded, and reconnecting adds load. Returns whether the attempt's timeout has grown."""
        if attempt.descriptor is None:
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
    """The endpoint in the one spelling that libzmq's events use, or None if it is not an address to connect to.

    Names are refused because libzmq would look them up on its I/O thread, which serves all connections. IPv6 zones are
    refused because libzmq reports them differently.
    """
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
