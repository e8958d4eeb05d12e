"""A finished run as its report shows it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from scenarios.runner.results import ExecutedEvent, RunResult
from scenarios.runner.run_record import Run
from scenarios.runner.testbed import Limitation
from scenarios.script import actions as a
from scenarios.script.verb import LastingFault


@dataclass(frozen=True, slots=True)
class EventSpan:
    at: float
    until: float
    """When the event had happened to the last host, or was undone. Equal to `at` if it was over at once."""
    name: str
    action: a.Action
    hosts: tuple[str, ...]


class RunData:
    def __init__(self, origin: Run, limits: Sequence[Limitation], play: RunResult) -> None:
        self.origin = origin
        self.limits = limits
        self.play = play
        self.series = play.series
        self.span = max(play.seconds, 1.0)
        """The length of the time axis in seconds."""
        self._actions = [event.action for event in origin.script.timeline]
        self._last_acts = {index: at for at, index, _ in play.series.acts}
        self.events = [self._event_span(event) for event in play.events]

    def _event_span(self, event: ExecutedEvent) -> EventSpan:
        action = self._actions[event.index]
        if action.stays:
            later = (other for other in self.play.events if other.index > event.index)
            until = next((other.at for other in later if self._ends(event, other)), self.play.seconds)
        else:
            until = max(event.at, self._last_acts.get(event.index, 0.0))
        return EventSpan(event.at, until, event.name, action, event.hosts)

    def _ends(self, event: ExecutedEvent, later: ExecutedEvent) -> bool:
        """Whether a later event ends or replaces the effect of an event, on at least one of its hosts."""
        if event.hosts and later.hosts and set(event.hosts).isdisjoint(later.hosts):
            return False
        action, other = self._actions[event.index], self._actions[later.index]
        if isinstance(action, a.Pause) and isinstance(other, a.Kill | a.PowerOff):
            return True
        return action.is_ended_by(other) or (isinstance(action, LastingFault) and type(other) is type(action))
