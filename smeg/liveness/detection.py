"""The times by which dead members are found."""

from __future__ import annotations

from msgspec import Struct


class DetectionConfig(Struct, frozen=True):
    """Times in seconds."""

    interval: float = 5.0
    """Between two epochs."""
    suspect_after: float = 3.0
    restart_grace: float = 30.0
    fast: bool = True
    """Whether neighbours send each other heartbeats; without them, only the refresh finds dead members."""
    hide_after: float = 600.0
