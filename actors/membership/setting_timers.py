"""Evaluates the clock-dependent state of mesh-wide settings: trial timeouts, and timestamps that lie in the future.

A *trial* is a change that is rolled back unless an admin confirms it in time. Both checks use the
median of the members' clocks. A trial also times out once it has been known here for its full duration, so a wrong
clock cannot prolong it.
"""

from collections.abc import Callable, Mapping

from msgspec import Struct

from smeg.crdt.clocks import Clocks
from smeg.documents.keys import NodeKey
from smeg.documents.removes import AdminDocument
from smeg.model.settings.merged_state import NamedChange, SettingsClock, merged_state_of
from smeg.model.settings.rules_value import summary
from smeg.model.settings.setting_kinds import LATEST_WINS_SETTINGS
from smeg.problems.clock_check import TOLERATED_SKEW_SECONDS
from smeg.util.schedule import Schedule


class _ChangeTimes(Struct):
    """`signed_at` and the `deadline`, which only a trial has, are in seconds since 1970. `arrived` is monotonic."""

    signed_at: int
    deadline: int | None
    arrived: float
    has_timed_out: bool = False


class SettingTimers:
    """Tracks when each change of a setting was signed, arrived and times out. `wall` returns Unix time."""

    def __init__(self, clocks: Clocks, wall: Callable[[], int]) -> None:
        self._clocks = clocks
        self._wall = wall
        self._documents: Mapping[NodeKey, AdminDocument] | None = None
        self._changes: dict[NamedChange, _ChangeTimes] = {}

    def poll(self, documents: Mapping[NodeKey, AdminDocument], mesh_size: int, schedule: Schedule) -> SettingsClock:
        """Update the timers and return their state. The first call must have the documents from disk."""
        wall = self._wall()
        offset = self._clocks.offset(wall, schedule.now, other_members=mesh_size - 1)  # How far this clock is ahead.
        if documents is not self._documents:
            self._track_changes(documents, wall, schedule.now)
        self._expire_trials(wall - offset.upper_bound, schedule)

        latest_plausible = wall - offset.estimate + TOLERATED_SKEW_SECONDS
        in_future: set[NamedChange] = set()
        for key, times in self._changes.items():
            # A timestamp is judged as of its arrival, so that a wrong one does not become plausible as time passes.
            age = schedule.now - times.arrived
            if times.signed_at > latest_plausible - age:
                in_future.add(key)

        return SettingsClock(
            expired_trials=frozenset(key for key, each in self._changes.items() if each.has_timed_out),
            in_future=frozenset(in_future),
            is_checked=offset.is_checked and len(self._changes) > 1,  # A single change has no competitor to rank.
            ahead=offset.estimate,
        )

    def _expire_trials(self, earliest_wall: float, schedule: Schedule) -> None:
        """`earliest_wall` is the earliest plausible time, so that a fast clock does not end a trial at once."""
        for each in self._changes.values():
            if each.deadline is not None and not each.has_timed_out:
                by_clock = schedule.now + each.deadline - earliest_wall
                by_duration = each.arrived + each.deadline - each.signed_at
                each.has_timed_out = schedule.is_due(min(by_clock, by_duration))

    def _track_changes(self, documents: Mapping[NodeKey, AdminDocument], wall: int, now: float) -> None:
        """Rebuild `_changes` from the documents. A change that was already known keeps its times."""
        is_from_disk = self._documents is None
        known = self._changes
        self._documents = documents
        self._changes = {}

        for name in LATEST_WINS_SETTINGS:
            for change_id, version in merged_state_of(name, documents.values()).changes.items():
                signed_at = version.change.at
                deadline = summary(version.setting).until or None  # `until` is 0 without a trial.
                # A stored trial dated in the future counts as over. It would otherwise begin anew at each restart.
                has_timed_out = is_from_disk and deadline is not None and signed_at > wall
                key = name, change_id
                self._changes[key] = known.get(key) or _ChangeTimes(signed_at, deadline, now, has_timed_out)
