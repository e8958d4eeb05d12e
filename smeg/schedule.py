"""The times at which a core has something to do.

A core asks for each time where it acts on it, with `Schedule.is_due`. So it needs no list of its deadlines.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from math import inf

from smeg.core import Message
from smeg.errors import Problem

MAX_ROUNDS = 100
"""How often `act` is called in a row. Then the inbox has its turn, so a time that is always due blocks nothing."""


class Schedule:
    """The times that a core asks for in one round. All times are in monotonic seconds."""

    def __init__(self, now: float) -> None:
        self.now = now
        self.deadline: float | None = None
        """The next time that has not come yet; None if there is none."""
        self.acted = False
        """Whether a time was due. The core may have set a new one since, and has to ask again."""

    def is_due(self, time: float | None, slack: float = 0.0) -> bool:
        """Whether this time has come. Otherwise the core is woken then. None and `inf` never come.

        With `slack`, the core is woken that many seconds later. Often something else wakes it before, and one wake-up
        serves both.
        """
        if time is None or time == inf:
            return False
        if time <= self.now:
            self.acted = True
            return True
        self.wake_at(time + slack)
        return False

    def wake_at(self, time: float | None) -> None:
        """Wake the core at this time. None does nothing."""
        if time is not None and (self.deadline is None or time < self.deadline):
            self.deadline = time


def act_until_settled(act: Callable[[Schedule], Iterable[Message]], now: float) -> tuple[list[Message], float | None]:
    """Call `act` until nothing is due any more. Returns its messages, and when to call this again."""
    out: list[Message] = []
    for _ in range(MAX_ROUNDS):
        schedule = Schedule(now)
        out += act(schedule)
        if not schedule.acted:
            return out, schedule.deadline
    return out, now


class Scheduled:
    """The base class of all cores and actors. A subclass writes `act`, and inherits `settle` and `next_deadline`."""

    _deadline: float | None = None
    """The earliest time that `act` has asked for in its last round."""

    def begin(self, now: float) -> Iterable[Message]:
        """Called once, before all other methods. An actor can reach the other actors by then."""
        return ()

    def act(self, schedule: Schedule) -> Iterable[Message]:
        """Do what is due, and what the last messages have made necessary. Returns the messages to send."""
        return ()

    def problems(self) -> Iterable[Problem]:
        """All problems that there are now, for `status`. Called after each `settle`, so it has to be cheap."""
        return ()

    def settle(self, now: float) -> Iterable[Message]:
        out, self._deadline = act_until_settled(self.act, now)
        return out

    def next_deadline(self) -> float | None:
        return self._deadline
