"""Defines the life-cycle states of this node in one mesh, and the allowed transitions."""

from collections.abc import Mapping
from enum import Enum


class State(Enum):
    """The values appear in error messages."""

    WAITING = "waiting for the device"
    """The mesh's WireGuard interface is being set up."""
    JOINING = "joining"
    SAVING = "saving"
    """The mesh's keys, this node's certificates and its first signed record are being written to disk."""
    SYNCING = "waiting for the others' records"
    ACTIVE = "active"
    LEAVING = "leaving"
    STOPPED = "over"


NEXT: Mapping[State, frozenset[State]] = {
    State.WAITING: frozenset({State.JOINING, State.SAVING, State.STOPPED}),
    State.JOINING: frozenset({State.SAVING, State.STOPPED}),
    State.SAVING: frozenset({State.SYNCING, State.STOPPED}),
    State.SYNCING: frozenset({State.ACTIVE, State.STOPPED}),
    State.ACTIVE: frozenset({State.LEAVING, State.STOPPED}),
    State.LEAVING: frozenset({State.ACTIVE, State.STOPPED}),
    State.STOPPED: frozenset(),
}
"""Only a joining node passes through `JOINING`. A leave that cannot be saved returns to `ACTIVE`."""


class Lifecycle:
    def __init__(self) -> None:
        self.state = State.WAITING

    @property
    def is_member(self) -> bool:
        """Whether this node is a member and publishes its own documents."""
        return self.state in (State.SYNCING, State.ACTIVE)

    @property
    def active(self) -> bool:
        return self.state is State.ACTIVE

    def enter(self, state: State) -> None:
        assert state in NEXT[self.state], f"from {self.state} to {state}"
        self.state = state
