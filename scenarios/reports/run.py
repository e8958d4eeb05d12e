"""A finished run as its report shows it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from scenarios.playing.run_record import Run
from scenarios.playing.stage import Limit
from scenarios.playing.verdicts import Play, PlayedEvent
from scenarios.script import actions as a


@dataclass(frozen=True, slots=True)
class EventSpan:
    at: float
    until: float
    """When the event had happened to the last host, or was undone. Equal to `at` if it was over at once."""
    name: str
    verb: str
    hosts: tuple[str, ...]
    ends: bool
    """Whether the event only ends earlier ones of its kind."""


class RunData:
    def __init__(self, origin: Run, limits: Sequence[Limit], play: Play) -> None:
        self.origin = origin
        self.limits = limits
        self.play = play
        self.series = play.series
        self.span = max(play.seconds, 1.0)
        """The length of the time axis in seconds."""
        self._actions = [event.action for event in origin.script.timeline]
        self._last_acts = {index: at for at, index, _ in play.series.acts}
        self.events = [self._event_span(event) for event in play.events]

    def _event_span(self, event: PlayedEvent) -> EventSpan:
        action = self._actions[event.index]
        ends = a.only_ends(action)
        if isinstance(action, a.LASTING) and not getattr(action, "lasts", 0.0) and not ends:
            later = (other for other in self.play.events if other.index > event.index)
            undoing = (other.at for other in later if isinstance(self._actions[other.index], _undone_by(action)))
            until = next(undoing, self.play.seconds)
        else:
            until = max(event.at, self._last_acts.get(event.index, 0.0))
        return EventSpan(event.at, until, event.name, a.WORDS[type(action)], event.hosts, ends)


def _undone_by(action: a.Action) -> tuple[type[a.Action], ...]:
    match action:
        case a.Partition() | a.Isolate():
            return (a.Heal,)
        case a.Pause():
            return a.Resume, a.Kill, a.PowerOff
        case a.DiskFull() | a.Traffic():
            return ()
    return (type(action),)
