"""Finds the tunnels that carry packets, by WireGuard's counters. WireGuard's own packets on an idle tunnel do not
count."""

from __future__ import annotations

from collections.abc import Mapping

from smeg.device.trials import has_session
from smeg.model.device import PeerStats

WINDOW = 60.0
"""Seconds after which counting starts again."""
ENOUGH = 1000
"""Bytes within that time, in both directions together. Handshakes and keep-alives take at most 350."""


class TunnelsInUse:
    def __init__(self) -> None:
        self._counted: Mapping[bytes, PeerStats] | None = None
        """The counters at the beginning of the present window."""
        self._since = 0.0

    def update(self, stats: Mapping[bytes, PeerStats], now: float) -> list[bytes]:
        """The WireGuard keys of the tunnels that are in use. Packets from before the first call do not count."""
        counted = self._counted if self._counted is not None else stats
        if self._counted is None or now - self._since >= WINDOW:
            self._counted, self._since = stats, now
        alive = {key: tunnel for key, tunnel in stats.items() if has_session(tunnel)}
        return [key for key, tunnel in alive.items() if _moved(tunnel, counted.get(key)) >= ENOUGH]


def _moved(tunnel: PeerStats, before: PeerStats | None) -> int:
    """Bytes."""
    return tunnel.received + tunnel.sent - (before.received + before.sent if before is not None else 0)
