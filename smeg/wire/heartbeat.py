"""Encodes and decodes the heartbeat that a node sends to the members that monitor it."""

import struct

from msgspec import Struct

from smeg.errors import RemoteError

HEARTBEAT_INTERVAL = 1.0
"""Seconds. A higher rate would not detect failures sooner, because a missing heartbeat is followed up with pings."""
METERED_INTERVAL = 60.0
"""Seconds between two heartbeats of a client on a metered link, and between two pings to it."""
_BEAT = struct.Struct(">cQ8sII")
BEAT_BYTES = _BEAT.size


class HeartbeatMessage(Struct, frozen=True):
    """A heartbeat: 24 bytes on the wire, after the byte with its `PayloadKind`."""

    epoch: int
    """The sender's current round of the roll call, a periodic liveness check that every member has to answer."""
    root: bytes
    """The root hash of the sender's replica of the membership documents."""
    states: int
    """The digest of the members that the sender knows to be reported dead."""
    lag: float
    """Seconds by which the next heartbeats may be late, because the sender is short of CPU or sends fewer of them."""

    def pack(self, kind: bytes) -> bytes:
        lag_ms = min(round(self.lag * 1000), 2**32 - 1)
        return _BEAT.pack(kind, self.epoch, self.root, self.states, lag_ms)

    @classmethod
    def unpack(cls, payload: bytes) -> HeartbeatMessage:
        """Raises `RemoteError`."""
        if len(payload) != BEAT_BYTES:
            raise RemoteError("malformed", f"a heartbeat has {BEAT_BYTES} bytes, not {len(payload)}")
        _, epoch, root, states, lag_ms = _BEAT.unpack(payload)
        return cls(epoch, root, states, lag_ms / 1000)
