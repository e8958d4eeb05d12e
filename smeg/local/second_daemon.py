"""Notices another daemon that publishes documents in this node's name, because it runs with a copy of its state folder.

Each of the two would answer the other's documents with its own for ever, and each document goes to the whole mesh. So
each waits longer after each conflict.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.backoff import Backoff
from smeg.core import Message
from smeg.errors import Problem
from smeg.schedule import Schedule

CODE = "second-daemon"
FIRST = 1.0
LONGEST = 32.0
"""seconds for which nothing is published after a conflict. The time doubles with each, up to the longest."""
ALARM_LASTS = 600.0
"""seconds without a conflict after which the problem counts as over."""
STARTUP_GRACE = 60.0
"""seconds after the start in which a conflict proves nothing: a node whose disk was lost or restored finds its own
earlier documents."""


class SecondDaemon:
    """`mesh` is the id of the mesh, and `name` its name."""

    def __init__(self, mesh: str, name: str) -> None:
        self._mesh = mesh
        self._name = name
        self._startup_ends_at: float | None = None
        self._backoff = Backoff(None, FIRST, LONGEST, ALARM_LASTS)
        self._last_conflict_at: float | None = None
        """When others last knew a document that this daemon had not written; None if the problem is over."""
        self._reported = False
        self.quiet_until = 0.0
        """Nothing may be published before this time."""

    def begin(self, now: float) -> None:
        """This node publishes its own documents from now on."""
        self._startup_ends_at = now + STARTUP_GRACE

    def is_past_startup(self, now: float) -> bool:
        """Whether this node has run for so long that a newer document of it must come from another daemon."""
        return self._startup_ends_at is not None and now >= self._startup_ends_at

    def note_conflict(self, now: float) -> None:
        """Others know a newer document of this node that it has not written itself."""
        self._last_conflict_at, self.quiet_until = now, now + self._backoff.failed(now)

    def alarms(self, schedule: Schedule) -> list[Message]:
        """Report the problem once, and report when it is over."""
        if self._last_conflict_at is None:
            return []
        if schedule.is_due(self._last_conflict_at + ALARM_LASTS):
            was_reported, self._last_conflict_at, self._reported = self._reported, None, False
            return [m.AlarmOver(self._mesh, CODE)] if was_reported else []
        if self._reported or not self.is_past_startup(self._last_conflict_at):
            return []
        self._reported = True
        message = f"another daemon publishes documents in {self._name} with the keys of this node"
        hint = (
            "if a copy of the state folder is in use elsewhere, stop smeg-node there and give it an empty stateDir;"
            " if this host was restored from a backup, just wait"
        )
        return [m.Alarm(self._mesh, Problem(CODE, message, hint))]
