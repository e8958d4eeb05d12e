"""Detects actors that are stuck in one message, so that `status` can name them and systemd's watchdog can expire.

A thread's CPU time grows whenever a system call returns, which tells a slow actor from a blocked one. Elapsed time is
measured by counting checks instead of by a clock, so that a suspend of the machine does not count.
"""

from collections.abc import Mapping

from msgspec import Struct

from actors.runtime.address import Address, CurrentMessage
from actors.runtime.wiring import Slot, short_name
from smeg.util.schedule import Schedule

CHECK_SECONDS = 15.0
MAX_WAIT_SECONDS = 60.0
"""For one blocking call. The longest legitimate wait is the 45 s that `nft` has to load a table."""
MAX_CPU_SECONDS = 300.0
"""For one message. This limit finds endless loops. A large peer may need several seconds even on a fast machine."""
MAX_IDLE_SECONDS = 600.0
"""For one message. This limit finds endless loops that mostly sleep."""
IDLE_SHARE = 0.01
"""A thread is idle between two checks if it has used less than this share of a CPU."""


class _Progress(Struct):
    """The progress of one actor with one message, since the first check that has seen the message."""

    first: CurrentMessage
    last: CurrentMessage
    idle_seconds: float = 0.0
    waited_seconds: float = 0.0
    """The time since the actor's thread has last run."""

    def update(self, current: CurrentMessage) -> None:
        used_seconds = current.cpu_seconds - self.last.cpu_seconds
        self.waited_seconds = 0.0 if used_seconds else self.waited_seconds + CHECK_SECONDS
        if used_seconds < IDLE_SHARE * CHECK_SECONDS:
            self.idle_seconds += CHECK_SECONDS
        self.last = current

    @property
    def symptom(self) -> str | None:
        if self.waited_seconds >= MAX_WAIT_SECONDS:
            return f"it has waited for more than {MAX_WAIT_SECONDS:g} s"
        if self.last.cpu_seconds - self.first.cpu_seconds >= MAX_CPU_SECONDS:
            return f"it has used the CPU for more than {MAX_CPU_SECONDS:g} s"
        if self.idle_seconds >= MAX_IDLE_SECONDS:
            return f"it has hardly run for {MAX_IDLE_SECONDS:g} s"
        return None


class StuckActors:
    def __init__(self) -> None:
        self._check_at = 0.0
        self._progress: dict[tuple[Slot, int, int], _Progress] = {}
        """By the actor's kind and mesh, its id, and the sequence number of the message."""
        self.found: list[str] = []
        """A sentence about each actor that was stuck at the last check."""

    def act(self, actors: Mapping[Slot, Address], schedule: Schedule) -> None:
        if not schedule.is_due(self._check_at):
            return
        self._check_at = schedule.now + CHECK_SECONDS
        before, self._progress = self._progress, {}
        for slot, address in actors.items():
            current = address.current_message
            if current is None:
                continue
            key = slot, address.actor_id, current.number
            if key in before:
                before[key].update(current)
                self._progress[key] = before[key]
            else:
                self._progress[key] = _Progress(first=current, last=current)
        self.found = [
            f"the actor {short_name(slot)} is stuck in the message {each.last.message}: {each.symptom}"
            for (slot, _, _), each in self._progress.items()
            if each.symptom
        ]
