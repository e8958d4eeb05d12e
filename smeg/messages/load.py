"""Messages by which a node that is short of CPU avoids false failures."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from smeg.documents.keys import NodeKey


class CatchUp(Struct, frozen=True):
    """Asks the Gossip actor for `CaughtUp`. The Heartbeat actor asks again only after the answer."""

    mesh: str
    asked_at: float


class CaughtUp(Struct, frozen=True):
    """The answer to `CatchUp`. The Gossip actor sends it when two things are true.

    - All messages about liveness that it got before the `CatchUp` have left its queue.
    - After that, it has read the waiting datagrams, and at least one message from each connection that had any.
    """

    mesh: str
    asked_at: float
    heard: Mapping[NodeKey, float]
    """The members from which a message came over a connection since the last `CaughtUp`, on any channel, and when the
    last of these messages arrived."""
    read_until: float | None = None
    """When the sending was done and the reading began. None means at `asked_at`."""


class HeartbeatsReceived(Struct, frozen=True):
    """These members have all sent the same heartbeat."""

    mesh: str
    payload: bytes
    senders: tuple[NodeKey, ...]
    arrived_at: float | None = None
    """As in `Received`."""


class OverloadChanged(Struct, frozen=True):
    """Whether this node keeps being late with its work for a mesh."""

    mesh: str
    is_overloaded: bool


class PeerLagChanged(Struct, frozen=True):
    """How late the peers that this node watches say they are. Their daemons relay handshakes and path messages."""

    mesh: str
    seconds: int


BeatsReceived = HeartbeatsReceived


PeersLate = PeerLagChanged
