"""Defines the states of a node or device in the inventory of access (`smeg/crdt/inventory.py`)."""

from enum import StrEnum


class State(StrEnum):
    PRESENT = "present"
    QUARANTINED = "quarantined"
    EXPIRED = "expired"
    HIDDEN = "hidden"
    """An offline ephemeral member."""
    FORGOTTEN = "forgotten"
    LAPSED = "lapsed"
    """A node whose certificate has expired or is void. It may have another one, or an admin's key."""
    LEFT = "left"
    UNSERVED = "unserved"
    """A device that no present peer serves, usually because its peer is absent."""
    REMOVED = "removed"
    """A device that has tags, but that its peer lists no more. An old backup of the peer still has it."""

    @property
    def rank(self) -> int:
        """Among namesakes, a name means those with the lowest rank. It is 0 for all that `members` shows."""
        return _RANKS.get(self, LAST_RANK)

    @property
    def is_departed(self) -> bool:
        return self.rank == LAST_RANK


_RANKS = {State.PRESENT: 0, State.QUARANTINED: 0, State.EXPIRED: 0, State.HIDDEN: 1, State.FORGOTTEN: 2}
LAST_RANK = 3
