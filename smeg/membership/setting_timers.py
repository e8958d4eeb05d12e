"""Times the changes of settings on this host: when a trial is over, and whether a change is dated in the future.

Both go by the clock that most members have. A trial also ends when it has been known here for as long as it was meant
to last, so no wrong clock can prolong it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec import Struct

from smeg.clock_check import TOLERATED_SKEW
from smeg.documents.keys import NodeKey
from smeg.documents.removes import AdminDocument
from smeg.membership.clocks import Clocks
from smeg.model.settings.merged_state import NamedChange, SettingsClock, merged_state_of
from smeg.model.settings.rules_value import summary
from smeg.model.settings.setting_kinds import LAST_WRITER_WINS
from smeg.schedule import Schedule


class _Timed(Struct):
    at: int
    until: int
    """The end of a trial; 0 for other changes. Both are in seconds since 1970."""
    arrived: float
    """In monotonic seconds."""
    is_lapsed: bool = False


class SettingTimers:
    """`wall` gives seconds since 1970."""

    def __init__(self, clocks: Clocks, wall: Callable[[], int]) -> None:
        self._clocks = clocks
        self._wall = wall
        self._documents: Mapping[NodeKey, AdminDocument] | None = None
        self._changes: dict[NamedChange, _Timed] = {}

    def read(self, documents: Mapping[NodeKey, AdminDocument], members: int, schedule: Schedule) -> SettingsClock:
        """The first call is for the documents from the disk. `members` is the size of the mesh."""
        wall = self._wall()
        error = self._clocks.error(wall, schedule.now, members - 1)
        if documents is not self._documents:
            self._note(documents, wall, schedule.now)
        for each in self._changes.values():
            if each.until and not each.is_lapsed:
                # In doubt the slower clock counts, so that a trial is not skipped.
                by_clock = schedule.now + each.until - (wall - error.upper)
                each.is_lapsed = schedule.is_due(min(by_clock, each.arrived + each.until - each.at))
        latest = wall - error.likely + TOLERATED_SKEW
        return SettingsClock(
            frozenset(key for key, each in self._changes.items() if each.is_lapsed),
            frozenset(key for key, each in self._changes.items() if each.at > latest - (schedule.now - each.arrived)),
            error.is_checked and len(self._changes) > 1,
            error.likely,
        )

    def _note(self, documents: Mapping[NodeKey, AdminDocument], wall: int, now: float) -> None:
        is_from_disk, known = self._documents is None, self._changes
        self._documents, self._changes = documents, {}
        for name in LAST_WRITER_WINS:
            for id_, version in merged_state_of(name, documents.values()).changes.items():
                at, until = version.change.at, summary(version.setting).until
                # By a clock that is behind, such a trial would begin again with each restart.
                is_lapsed = is_from_disk and bool(until) and at > wall
                self._changes[name, id_] = known.get((name, id_)) or _Timed(at, until, now, is_lapsed)
