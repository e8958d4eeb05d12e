"""The events that the transport reports about connections. They say nothing about members or meshes."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.round_trip import RoundTrip


class Reason(StrEnum):
    """The reason why an endpoint could not be connected to, in words for a person."""

    UNREACHABLE = "unreachable"
    """No TCP connection was made in time."""
    REFUSED = "connection refused: nobody listens there"
    """So the host is up, but its daemon is not. This is not proof: a firewall in front of the host may refuse."""
    CLOSED = "connection closed"
    NO_HANDSHAKE = "not this node, or not smegmesh"
    """The host accepts connections, but the program there holds another key or speaks another protocol."""
    HANDSHAKE_TIMEOUT = "the handshake timed out"
    """The host accepts connections, but did not finish the handshake. The node is busy, hangs, or takes no strangers
    now."""
    DENIED = "the handshake was rejected"
    """The node ended the handshake with a denial."""
    NO_ANSWER = "no answer after the handshake"
    ENDPOINT_IN_USE = "this endpoint is in use for another key"
    BAD_ENDPOINT = "not a literal address and port"
    TOO_MANY = "too many connections are kept already"


class TcpConnected(Struct, frozen=True):
    """A host has accepted a TCP connection to the holder of `curve`. The handshake takes some more round trips."""

    curve: bytes
    rtt: RoundTrip


class InboundOpened(Struct, frozen=True):
    """The holder of `curve` has sent its first message over a connection that it made to this node."""

    curve: bytes
    rtt: RoundTrip


class Connected(Struct, frozen=True):
    """The holder of `curve` has answered at `endpoint`. Messages can be sent to it."""

    curve: bytes
    endpoint: Endpoint


class Disconnected(Struct, frozen=True):
    """A connection that had been answered has ended. It is tried again."""

    curve: bytes
    endpoint: Endpoint


class InboundClosed(Struct, frozen=True):
    """The last connection that the holder of `curve` made to this node has ended, and this node did not end it."""

    curve: bytes


class ClosedIdle(Struct, frozen=True):
    """A connection was closed because nothing went over it. It is not tried again until it is dialled."""

    curve: bytes
    endpoint: Endpoint


class ConnectFailed(Struct, frozen=True):
    """An attempt has failed. The next endpoint is tried."""

    curve: bytes
    endpoint: Endpoint
    reason: Reason


class AddressReported(Struct, frozen=True):
    """The holder of `curve`, which this node dialled, reports from which address it sees this node: 4 or 16 bytes."""

    curve: bytes
    address: bytes


Event = (
    TcpConnected
    | InboundOpened
    | Connected
    | Disconnected
    | InboundClosed
    | ClosedIdle
    | ConnectFailed
    | AddressReported
)
