"""The interface of a core: the pure logic of an actor. The actor passes it messages, and sends the messages that it
returns.

A core does no I/O, reads no clock and has no random source of its own. All of these are passed in, so every run can be
repeated exactly.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Protocol

from smeg.errors import Problem

Message = Any
"""One of the immutable values in `messages`."""


class Core(Protocol):
    def begin(self, now: float) -> Iterable[Message]:
        """Called once, before all other methods."""

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        """Take in one message. Returns the messages to send. `now` is in monotonic seconds."""

    def settle(self, now: float) -> Iterable[Message]:
        """Called when the inbox is empty. Does once what many messages have made necessary."""

    def next_deadline(self) -> float | None:
        """When the core needs a `Tick`, in monotonic seconds; None for never."""

    def problems(self) -> Iterable[Problem]:
        """All problems that the core has now, for `status`. Called after each `settle`, so it has to be cheap."""
