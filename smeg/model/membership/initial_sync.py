"""Defines the progress of the initial sync, in which a node without documents fetches the full state of its mesh."""

from enum import Enum


class InitialSync(Enum):
    """`actors/membership/state_transfer.py` makes the transitions."""

    UNDER_WAY = "under-way"
    INTERRUPTED = "interrupted"
    """No payload has arrived for some seconds, so other members have to be asked."""
    OVERDUE = "overdue"
    """Nobody has sent all documents in time. The node acts on those that it has."""
    COMPLETE = "complete"

    @property
    def is_awaited(self) -> bool:
        """Whether decisions that need all documents have to wait."""
        return self in (InitialSync.UNDER_WAY, InitialSync.INTERRUPTED)
