"""How far a node that began without documents has received those of its mesh (`smeg/membership/state_transfer.py`)."""

from __future__ import annotations

from enum import Enum


class InitialSync(Enum):
    UNDER_WAY = "under-way"
    INTERRUPTED = "interrupted"
    """Nothing has come for some seconds, so other members have to be asked."""
    OVERDUE = "overdue"
    """Nobody has sent all documents in time. The node acts on those that it has."""
    COMPLETE = "complete"

    @property
    def is_awaited(self) -> bool:
        """Whether decisions that need all documents have to wait."""
        return self in (InitialSync.UNDER_WAY, InitialSync.INTERRUPTED)
