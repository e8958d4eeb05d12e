"""Implements timers for actors and their sans-I/O state machines, without callbacks.

Code checks each deadline where it acts on it, with `Schedule.is_due`. The `Schedule` records the earliest deadline that
is still ahead, and the runtime calls `act` again at that time.
"""

from collections.abc import Callable, Iterable
from math import inf

from smeg.errors import Problem

MAX_ROUNDS = 100
"""Consecutive calls of `act`, after which the inbox is served. So a deadline that is always due cannot starve it."""


class Schedule:
    """Collects the deadlines that are checked during one call of `act`. All times are in monotonic seconds."""

    def __init__(self, now: float) -> None:
        self.now = now
        self.deadline: float | None = None
        """The earliest future deadline; None if there is none."""
        self.acted = False
        """Whether a deadline was due. `act` may have set a new one in response, so it must run again."""

    def is_due(self, time: float | None, slack: float = 0.0) -> bool:
        """Return whether `time` has come, and otherwise request a wake-up for it. None and `inf` are never due.

        `slack` is timer slack: it delays the wake-up by that many seconds, so that it can coalesce with another one.
        """
        if time is None or time == inf:
            return False
        if time <= self.now:
            self.acted = True
            return True
        self.wake_at(time + slack)
        return False

    def wake_at(self, time: float | None) -> None:
        if time is not None and (self.deadline is None or time < self.deadline):
            self.deadline = time


def act_until_settled[Out](act: Callable[[Schedule], Iterable[Out]], now: float) -> tuple[list[Out], float | None]:
    """Call `act` until no deadline is due. Returns its messages, and the next deadline."""
    out: list[Out] = []
    for _ in range(MAX_ROUNDS):
        schedule = Schedule(now)
        out += act(schedule)
        if not schedule.acted:
            return out, schedule.deadline
    return out, now


class Scheduled[Out]:
    """The base class of actors and their state machines. It implements `settle` and `next_deadline` of
    `smeg.util.core.Core` in terms of the subclass's `act`."""

    _deadline: float | None = None

    def begin(self, now: float) -> Iterable[Out]:
        """Called once, before all other methods. An actor can reach the other actors by then."""
        return ()

    def act(self, schedule: Schedule) -> Iterable[Out]:
        """Do the work that is due, or that earlier messages have deferred. Returns the messages to send."""
        return ()

    def problems(self) -> Iterable[Problem]:
        """All problems that there are now, for `status`. Called after each `settle`, so it has to be cheap."""
        return ()

    def settle(self, now: float) -> Iterable[Out]:
        out, self._deadline = act_until_settled(self.act, now)
        return out

    def next_deadline(self) -> float | None:
        return self._deadline

    def set_next_deadline(self, time: float) -> None:
        """Override the deadline until the next `settle`."""
        self._deadline = time
