"""Collects the data of a finished run for its report, and computes the time span of each event."""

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
    """When the event reached its last host, or was undone. Equal to `at` for an instantaneous event."""
    name: str
    action: a.Action
    hosts: tuple[str, ...]


class RunData:
    def __init__(self, parameters: Run, limits: Sequence[Limitation], result: RunResult) -> None:
        self.parameters = parameters
        self.limits = limits
        self.result = result
        self.series = result.series
        self.span = max(result.seconds, 1.0)
        """The length of the time axis in seconds."""
        self._actions = [event.action for event in parameters.script.timeline]
        self._last_action_at = {index: at for at, index, _ in result.series.acts}
        self.events = [self._event_span(event) for event in result.events]

    def _event_span(self, event: ExecutedEvent) -> EventSpan:
        action = self._actions[event.index]
        if action.stays:
            later = (other for other in self.result.events if other.index > event.index)
            until = next((other.at for other in later if self._is_ended_by(event, other)), self.result.seconds)
        else:
            until = max(event.at, self._last_action_at.get(event.index, 0.0))
        return EventSpan(event.at, until, event.name, action, event.hosts)

    def _is_ended_by(self, event: ExecutedEvent, later: ExecutedEvent) -> bool:
        """Whether a later event ends or replaces the effect of an event, on at least one of its hosts."""
        if event.hosts and later.hosts and set(event.hosts).isdisjoint(later.hosts):
            return False
        action = self._actions[event.index]
        other = self._actions[later.index]
        if isinstance(action, a.Pause) and isinstance(other, a.Kill | a.PowerOff):
            return True
        is_replaced = isinstance(action, LastingFault) and type(other) is type(action)
        return action.is_ended_by(other) or is_replaced
