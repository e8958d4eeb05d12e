"""Finds the tunnels that carry traffic, by WireGuard's byte counters. Handshakes and keepalives do not count."""

from collections.abc import Mapping

from smeg.model.tunnels.interface import PeerStats, has_session

WINDOW = 60.0
"""Seconds after which counting starts again."""
MIN_BYTES = 1000
"""The threshold for one window, in both directions together. Handshakes and keepalives take at most 350."""


class TunnelsInUse:
    """Counts each tunnel's bytes in fixed time windows."""

    def __init__(self) -> None:
        self._baseline: Mapping[bytes, PeerStats] | None = None
        """The counters at the beginning of the present window."""
        self._window_began_at = 0.0

    def update(self, stats: Mapping[bytes, PeerStats], now: float) -> list[bytes]:
        """The WireGuard keys of the tunnels that are in use. Packets from before the first call do not count."""
        baseline = self._baseline if self._baseline is not None else stats
        if self._baseline is None or now - self._window_began_at >= WINDOW:
            self._baseline = stats
            self._window_began_at = now

        alive = {key: tunnel for key, tunnel in stats.items() if has_session(tunnel)}
        return [key for key, tunnel in alive.items() if _bytes_since(tunnel, baseline.get(key)) >= MIN_BYTES]


def _bytes_since(tunnel: PeerStats, before: PeerStats | None) -> int:
    bytes_before = 0 if before is None else before.received + before.sent
    return tunnel.received + tunnel.sent - bytes_before
