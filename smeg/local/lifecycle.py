"""The states of this node in one mesh, and the transitions between them."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum


class State(Enum):
    """The values are for error messages."""

    WAITING = "waiting for the device"
    JOINING = "joining"
    SAVING = "saving"
    SETTLING = "waiting for the others' records"
    ACTIVE = "active"
    LEAVING = "leaving"
    OVER = "over"


NEXT: Mapping[State, frozenset[State]] = {
    State.WAITING: frozenset({State.JOINING, State.SAVING, State.OVER}),
    State.JOINING: frozenset({State.SAVING, State.OVER}),
    State.SAVING: frozenset({State.SETTLING, State.OVER}),
    State.SETTLING: frozenset({State.ACTIVE, State.OVER}),
    State.ACTIVE: frozenset({State.LEAVING, State.OVER}),
    State.LEAVING: frozenset({State.ACTIVE, State.OVER}),
    State.OVER: frozenset(),
}
"""Only a joiner has to ask another member before it saves. A leave that cannot be saved leads back to `ACTIVE`."""


class Progress:
    def __init__(self) -> None:
        self.state = State.WAITING

    @property
    def is_member(self) -> bool:
        """Whether this node is a member and publishes its own documents."""
        return self.state in (State.SETTLING, State.ACTIVE)

    @property
    def active(self) -> bool:
        """Whether this node does everything that a member does."""
        return self.state is State.ACTIVE

    def enter(self, state: State) -> None:
        assert state in NEXT[self.state], f"from {self.state} to {state}"
        self.state = state
