"""Defines the interface of a core: the sans-I/O state machine that holds the logic of an actor.

The actor passes in messages, time and random numbers, so every run is reproducible, and sends what the core returns.
A core usually inherits `settle` and `next_deadline` from `smeg.util.schedule.Scheduled`, which calls the core's `act`.
"""

from collections.abc import Iterable
from typing import Protocol

from smeg.errors import Problem


class Core[In, Out](Protocol):
    """`In` and `Out` are the `Inbox` and the `Outbox` in the actor's `mailbox.py`."""

    def begin(self, now: float) -> Iterable[Out]:
        """Called once, before all other methods."""

    def handle(self, message: In, now: float) -> Iterable[Out]:
        """Process one message. Returns the messages to send. `now` is in monotonic seconds."""

    def settle(self, now: float) -> Iterable[Out]:
        """Do deferred work, batched over all messages since the last call. Called when the inbox is empty."""

    def next_deadline(self) -> float | None:
        """When the actor's timer has to wake the core, in monotonic seconds; None for never."""

    def problems(self) -> Iterable[Problem]:
        """All problems that the core has now, for `status`. Called after each `settle`, so it has to be cheap."""
