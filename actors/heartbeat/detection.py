"""Holds the configuration of failure detection. All times are in seconds."""

from msgspec import Struct

from smeg.config.keys import DEFAULT_RESTART_GRACE


class DetectionConfig(Struct, frozen=True):
    interval: float = 5.0
    """The time between two epochs: the rounds of the *roll call*, a liveness check that every member answers."""
    suspect_after: float = 3.0
    """The shortest silence after which a member is suspected."""
    restart_grace: float = DEFAULT_RESTART_GRACE
    """How long a member's daemon may be down, while its host is up, before the member is pruned."""
    fast: bool = True
    """Whether members send each other heartbeats. Without them, only the roll call detects failures."""
    hide_after: float = 600.0
    """How long an ephemeral member has to be pruned before it loses its name and its tunnel (`hiding.py`)."""
