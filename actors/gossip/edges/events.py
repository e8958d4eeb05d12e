"""Defines the connection events of the ZeroMQ transport. `curve` is a node's public key for its encryption, CURVE."""

from enum import StrEnum

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.messages import DialResult
from smeg.model.tunnels.round_trip import RoundTrip


class Reason(StrEnum):
    """Why a connection attempt failed. The values are shown to users."""

    UNREACHABLE = "unreachable"
    """The TCP connect failed or timed out."""
    REFUSED = "connection refused: nobody listens there"
    """Suggests that the host is up and its daemon is down, but a firewall may also refuse."""
    CLOSED = "connection closed"
    """The server had proven its key."""
    NO_HANDSHAKE = "not this node, or not smegmesh"
    """The server has closed the connection, or has sent something else, before it had proven its key."""
    HANDSHAKE_TIMEOUT = "the handshake timed out"
    """The server is overloaded, hangs, or is rate-limiting non-members."""
    DENIED = "the handshake was rejected"
    """The server has sent an ERROR command. Anybody on the path can do that."""
    VIOLATION = "it broke the gossip protocol"
    """See `ProtocolViolated`."""
    NO_ANSWER = "no answer after the handshake"
    BAD_ENDPOINT = "not a literal address and port"
    TOO_MANY = "too many connections are kept already"
    NO_SOCKET = "this host has no resources for another connection"
    PROXY_LOGIN = DialResult.PROXY_LOGIN.value
    PROXY_FORBIDS = DialResult.PROXY_FORBIDS.value
    PROXY_FAILED = DialResult.PROXY_FAILED.value
    PROXY_SILENT = DialResult.PROXY_SILENT.value


class TcpConnected(Struct, frozen=True):
    """An outbound TCP connection is open. The CURVE handshake is still to come."""

    curve: bytes
    rtt: RoundTrip


class InboundOpened(Struct, frozen=True):
    """The first message has arrived on an inbound connection."""

    curve: bytes
    rtt: RoundTrip


class Connected(Struct, frozen=True):
    """An outbound connection is established: its first message was answered, and others can be sent."""

    curve: bytes
    endpoint: Endpoint


class Disconnected(Struct, frozen=True):
    """An established outbound connection has closed. It will be redialled."""

    curve: bytes
    endpoint: Endpoint


class InboundClosed(Struct, frozen=True):
    """The last inbound connection of `curve` has closed, and this node did not cut it."""

    curve: bytes


class ClosedIdle(Struct, frozen=True):
    """An idle outbound connection was closed. It is not redialled until the next `dial`."""

    curve: bytes
    endpoint: Endpoint


class ConnectFailed(Struct, frozen=True):
    """An attempt has failed. The next endpoint is tried."""

    curve: bytes
    endpoint: Endpoint
    reason: Reason


class AddressReported(Struct, frozen=True):
    """A dialled node reports this node's source address, as in STUN: 4 or 16 bytes."""

    curve: bytes
    address: bytes


class ProtocolViolated(Struct, frozen=True):
    """The holder of `curve` has sent `fault` inside the encryption, so the connection was closed."""

    curve: bytes
    fault: str


_OutboundEvent = TcpConnected | Connected | Disconnected | ClosedIdle | ConnectFailed | AddressReported
Event = _OutboundEvent | InboundOpened | InboundClosed | ProtocolViolated
