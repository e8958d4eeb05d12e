"""Times the outages and recoveries of the watched members and services, and says which ones are due to be reported.

It keeps no queue of events. What is due follows from the present state and from what was reported, so a retry sends
what is true then. A service counts as `pruned` while it has no provider. Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from smeg.model.alerts.alert import State, Subject
from smeg.util.schedule import Schedule

RECOVERY_SECONDS = 30.0
"""How long a reported member must be alive to count as back."""
UNCONFIRMED_SECONDS = 300.0
"""The same for a member that was not pruned since this node's start. After a start all members seem alive, and a
metered one does so for four minutes."""
GATHER_SECONDS = 5.0
"""A change waits this long at most for others. The machines of one site are not all pruned at the same instant."""


class Outages:
    """Debounces outages and recoveries, and remembers which subjects were reported as offline."""

    def __init__(self, reported: Iterable[Subject]) -> None:
        self.reported = frozenset(reported)
        self._unconfirmed = self.reported
        """The members that were reported before this start, and have not been pruned since."""
        self._watched: frozenset[Subject] = frozenset()
        self._pruned: frozenset[Subject] = frozenset()
        self._alive: frozenset[Subject] = frozenset()
        self._offline_at: dict[Subject, float] = {}
        """When to report each pruned member whose timer runs."""
        self._back_at: dict[Subject, float] = {}
        """When to report the recovery of each reported member that is alive."""

    @property
    def untimed(self) -> frozenset[Subject]:
        """The unreported outages whose timers wait until the webhook is reached."""
        return self._pruned.difference(self.reported, self._offline_at)

    @property
    def has_unreported(self) -> bool:
        return bool(self._back_at or self._pruned - self.reported)

    def observe(
        self, watched: frozenset[Subject], pruned: frozenset[Subject], alive: frozenset[Subject], now: float
    ) -> None:
        """A member may be neither `pruned` nor `alive`, such as while its daemon restarts."""
        self._watched = watched
        self._pruned = pruned & watched
        self._alive = alive
        self._unconfirmed -= pruned
        self._update_timers(now)

    def start_timers(self, members: frozenset[Subject], end: float) -> None:
        self._offline_at |= dict.fromkeys(members & self.untimed, end)

    def cancel_timers(self) -> None:
        self._offline_at.clear()

    def restart(self, now: float) -> None:
        """After a gap in this node's knowledge of the members."""
        self._unconfirmed = self.reported - self._pruned
        self._offline_at.clear()
        self._back_at.clear()
        self._update_timers(now)

    def due(self, schedule: Schedule) -> dict[Subject, State]:
        """The changes for one message. Empty if it is too early."""
        times = self._offline_at | self._back_at
        if not times:
            return {}
        latest = min(times.values()) + GATHER_SECONDS
        send_at = max(time for time in times.values() if time <= latest)
        if not schedule.is_due(send_at):
            return {}
        members = (key for key, time in times.items() if time <= schedule.now)
        return {key: "online" if key in self.reported else "offline" for key in members}

    def delivered(self, changes: Mapping[Subject, State], now: float) -> None:
        offline = {key for key, state in changes.items() if state == "offline"}
        self.reported = self.reported.difference(changes) | offline
        self._unconfirmed = self._unconfirmed.difference(changes)
        self._update_timers(now)

    def _update_timers(self, now: float) -> None:
        # A member that has left, has expired, or was evicted or forgotten is dropped without a message.
        self.reported &= self._watched
        unreported = self._pruned - self.reported
        self._offline_at = {key: time for key, time in self._offline_at.items() if key in unreported}
        recovering = self.reported & self._alive
        self._back_at = {key: self._back_at.get(key, now + self._recovery_seconds(key)) for key in recovering}

    def _recovery_seconds(self, key: Subject) -> float:
        return UNCONFIRMED_SECONDS if key in self._unconfirmed else RECOVERY_SECONDS
