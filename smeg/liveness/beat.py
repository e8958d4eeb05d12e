"""The format of the heartbeat that a node sends to its observers."""

from __future__ import annotations

import struct

from msgspec import Struct

from smeg.errors import RemoteError

BEAT_EVERY = 1.0
"""Seconds. More heartbeats would cost traffic, and find dead members no sooner: an observer pings a silent member."""
METERED_EVERY = 60.0
"""Seconds between two heartbeats of a client on a metered link, and between two pings to it."""
_BEAT = struct.Struct(">cQ8sII")
BEAT_BYTES = _BEAT.size


class Beat(Struct, frozen=True):
    """24 bytes, after the word that marks them as a heartbeat."""

    epoch: int
    root: bytes
    """The digest of the sender's replica."""
    states: int
    """The digest of the members that the sender knows to be reported dead."""
    lag: float
    """The seconds for which the sender may be silent, because it is late (`lag_monitor`) or sends fewer heartbeats."""

    def pack(self, word: bytes) -> bytes:
        lag = min(round(self.lag * 1000), 2**32 - 1)
        return _BEAT.pack(word, self.epoch, self.root, self.states, lag)

    @classmethod
    def unpack(cls, payload: bytes) -> Beat:
        """Raises `RemoteError`."""
        if len(payload) != BEAT_BYTES:
            raise RemoteError("malformed", f"a heartbeat has {BEAT_BYTES} bytes, not {len(payload)}")
        _, epoch, root, states, lag = _BEAT.unpack(payload)
        return cls(epoch, root, states, lag / 1000)
