"""Notices from the queries of an exit's users, or of devices, that none of this host's DNS servers answers."""

from __future__ import annotations

from smeg.schedule import Schedule

SILENT_SECONDS = 10.0
"""Queries have to go unanswered for so long, without any answer in between."""
MIN_UNANSWERED = 3
FORGET_SECONDS = 60.0
"""So long after the last unanswered query, nothing is known about the servers any more."""


class ResolverSilence:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._unanswered = 0
        self._first_at = self._last_at = 0.0

    @property
    def is_lasting(self) -> bool:
        return self._unanswered >= MIN_UNANSWERED and self._last_at - self._first_at >= SILENT_SECONDS

    def record(self, is_answered: bool, asked_at: float) -> None:
        if not self._unanswered:
            self._first_at = asked_at
        self._unanswered = 0 if is_answered else self._unanswered + 1
        self._last_at = asked_at

    def act(self, schedule: Schedule) -> None:
        if self._unanswered and schedule.is_due(self._last_at + FORGET_SECONDS):
            self._unanswered = 0
