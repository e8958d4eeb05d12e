"""Tracks the damage that the Store has found, and how long each read error has lasted."""

from collections.abc import Callable, Iterable

from smeg.errors import Problem
from smeg.model.storage.damage import Damage, Fault

READ_RETRY_SECONDS = 30.0
"""How long a file must stay unreadable to count as lost. The mesh may be the only way to reach this machine."""


class DamageLog:
    """A *subject* is a group of files that are read together, such as those of one mesh."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._found: dict[str, tuple[Damage, ...]] = {}
        self._unreadable_since: dict[str, dict[str, float]] = {}
        self._checked_at: dict[str, float] = {}

    def record(self, subject: str, found: Iterable[Damage | None]) -> None:
        """Replace what is known about a subject."""
        now = self._clock()
        since = self._unreadable_since.get(subject, {})
        damage = self._found[subject] = tuple(filter(None, found))
        unreadable = (each.file for each in damage if each.fault is Fault.UNREADABLE)
        self._unreadable_since[subject] = {file: since.get(file, now) for file in unreadable}
        self._checked_at[subject] = now

    def of(self, subject: str) -> tuple[Damage, ...]:
        return self._found.get(subject, ())

    def lost(self, subject: str) -> list[Damage]:
        """The damage of a subject, without the read errors that were still recent when it was last read."""
        since = self._unreadable_since.get(subject, {})
        recent = {file for file, at in since.items() if self._checked_at[subject] < at + READ_RETRY_SECONDS}
        return [each for each in self.of(subject) if each.file not in recent]

    def problems(self) -> tuple[Problem, ...]:
        return tuple(each.problem for found in self._found.values() for each in found)
