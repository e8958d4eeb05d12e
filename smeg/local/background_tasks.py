"""Makes a problem of an error in work that nobody has asked for.

The error of a command goes to its user. Timers and news from other members have no such user. If their errors ended the
actor, the whole mesh would restart on this node, and then run into the same error. Exceptions that are no `SmegError`
are bugs, and still end the actor, because its state may be broken.
"""

from __future__ import annotations

from collections.abc import Callable

from smeg.core import Message
from smeg.errors import Problem, SmegError
from smeg.replacing import replace
from smeg.schedule import Schedule

RETRY_AFTER_SECONDS = 30.0

Step = Callable[[Schedule], list[Message]]


class BackgroundTasks:
    def __init__(self, mesh_name: str) -> None:
        self._mesh_name = mesh_name
        self._failures: dict[Step, tuple[Problem, float]] = {}
        """The problem of each step that has failed, and when to take the step again."""

    def run(self, step: Step, schedule: Schedule) -> list[Message]:
        """Take a step, unless it has failed a moment ago."""
        if step in self._failures:
            if not schedule.is_due(self._failures[step][1]):
                return []
            del self._failures[step]
        try:
            return step(schedule)
        except SmegError as error:
            message = f"smeg-node could not do its routine work in {self._mesh_name}: {error.problem.message}"
            retry_at = schedule.now + RETRY_AFTER_SECONDS
            self._failures[step] = replace(error.problem, message=message), retry_at
            schedule.wake_at(retry_at)
            return []

    def problems(self) -> list[Problem]:
        return [problem for problem, _ in self._failures.values()]
