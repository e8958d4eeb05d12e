"""Remembers the latest outage of each watched member and service, and says what is due to be reported.

An outage is *timed* until it has lasted long enough, then *owed* until the webhook takes it, and then *reported* until
the webhook takes its recovery. It ends only after `RECOVERY_SECONDS` without a failure, so a crash loop is one outage.
Its timer runs only between two calls of `count`. Times are monotonic seconds, except those called `wall`.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from math import inf

from msgspec import Struct

from smeg.model.alerts.alert import State, Subject
from smeg.model.alerts.subscription import Outage
from smeg.util.schedule import Schedule

RECOVERY_SECONDS = 30.0
"""How long a subject must be up for its outage to end."""
UNCONFIRMED_SECONDS = 300.0
"""The same for one that was not down since this node's start. After a start all members seem alive, and a metered one
does so for four minutes."""
RECONNECT_SECONDS = 90.0
"""The least that is left of a timer after a pause. That may have been this node's own outage, after which a metered
client needs a minute to return."""
COUNT_SECONDS = 30.0
"""The longest step of a timer, and so the most that an unnoticed outage of this node adds to it."""
GATHER_SECONDS = 5.0
"""A change waits this long at most for others. The machines of one site are not all pruned at the same instant."""
LATE_SECONDS = 30.0
"""An alert that was owed for longer says when its outage began."""


class Observation(Struct, frozen=True):
    """The subjects at one moment. One may be neither `down` nor `up`, such as while its daemon restarts."""

    wall: int = 0
    watched: frozenset[Subject] = frozenset()
    down: frozenset[Subject] = frozenset()
    up: frozenset[Subject] = frozenset()
    on_hold: frozenset[Subject] = frozenset()
    """Subjects that are not watched for the moment. Their outages are kept, but not reported."""


class Report(Struct, frozen=True):
    """A subject's state for the webhook. If that is `online`, an `outage` is one that the webhook has missed."""

    state: State
    outage: Outage | None = None


@dataclass(slots=True)
class _Timer:
    began_wall: int
    remaining: float
    counted_at: float | None = None
    """None while it is paused."""

    @property
    def due_at(self) -> float:
        return inf if self.counted_at is None else self.counted_at + self.remaining


class _Recovery(Struct, frozen=True):
    began_wall: int
    complete_at: float


class Outages:
    """Debounces outages and recoveries. `reported` and `owed` have to outlast a restart."""

    def __init__(self, delay: float, reported: Iterable[Subject], owed: Mapping[Subject, Outage]) -> None:
        self._delay = delay
        self.reported = frozenset(reported)
        self.owed = dict(owed)
        self._owed_at: dict[Subject, float] = {}
        """Unknown for what was owed before this start."""
        self._timers: dict[Subject, _Timer] = {}
        self._recoveries: dict[Subject, _Recovery] = {}
        self._unconfirmed = self._ongoing
        """The subjects whose outage began before a gap in this node's knowledge, and that were not down since."""
        self._seen = Observation()

    @property
    def subjects(self) -> frozenset[Subject]:
        """Those with an outage that is timed, owed or reported."""
        return self.reported.union(self.owed, self._timers)

    def observe(self, seen: Observation, now: float) -> None:
        self._end_outages(now)
        self._seen = seen
        self._unconfirmed -= seen.down
        self._update(now)

    def count(self, now: float) -> None:
        """This node is online, so its view of the subjects means something."""
        self._end_outages(now)
        for subject, timer in list(self._timers.items()):
            if timer.counted_at is not None:
                timer.remaining = timer.due_at - now
            timer.counted_at = now
            if timer.remaining <= 0 and subject in self._seen.down:
                self.owed[subject] = Outage(timer.began_wall)
                self._owed_at[subject] = now
                del self._timers[subject]

    def next_count(self) -> float:
        """When `count` should be called. `inf` if no timer needs it."""
        times = [inf]
        for subject, timer in self._timers.items():
            if timer.counted_at is None:
                return -inf
            times.append(timer.counted_at + COUNT_SECONDS)
            if subject in self._seen.down:
                times.append(timer.due_at)
        return min(times)

    def pause(self) -> None:
        """This node may have been offline since the last `count`."""
        for timer in self._timers.values():
            timer.counted_at = None
            timer.remaining = max(timer.remaining, RECONNECT_SECONDS)

    def restart(self, now: float) -> None:
        """After a gap in this node's knowledge of the members."""
        self.pause()
        self._unconfirmed = self._ongoing - self._seen.down
        self._recoveries.clear()
        self._update(now)

    def due(self, schedule: Schedule) -> dict[Subject, Report]:
        """The reports for one message. Empty if it is too early."""
        self._end_outages(schedule.now)
        times = {}
        for subject, recovery in self._recoveries.items():
            if subject in self.reported:
                times[subject] = recovery.complete_at
            else:
                schedule.wake_at(recovery.complete_at)
        for subject, outage in self.owed.items():
            # "It is offline" would be false. Soon it fails again, or its outage ends.
            is_recovering = outage.ended is None and subject in self._seen.up
            if not is_recovering and subject in self._seen.watched:
                times[subject] = self._owed_at.get(subject, -inf)
        if not times:
            return {}

        latest = min(times.values()) + GATHER_SECONDS
        upcoming = [timer.due_at for timer in self._timers.values()]
        send_at = max(time for time in (*times.values(), *upcoming) if time <= latest)
        if not schedule.is_due(send_at):
            return {}
        subjects = (subject for subject, time in times.items() if time <= schedule.now)
        return {subject: self._report(subject, schedule.now) for subject in subjects}

    def delivered(self, reports: Mapping[Subject, Report], now: float) -> None:
        for subject, report in reports.items():
            told_end = report.outage.ended if report.outage is not None else None
            # The outage may have ended while the post was under way, and then its end is still owed.
            if subject in self.owed and self.owed[subject].ended == told_end:
                del self.owed[subject]
        offline = {subject for subject, report in reports.items() if report.state == "offline"}
        self.reported = self.reported.difference(reports) | offline
        self._update(now)

    @property
    def _announced(self) -> frozenset[Subject]:
        """The subjects whose present outage needs no timer any more."""
        return self.reported.union(subject for subject, outage in self.owed.items() if outage.ended is None)

    @property
    def _ongoing(self) -> frozenset[Subject]:
        return self._announced.union(self._timers)

    def _report(self, subject: Subject, now: float) -> Report:
        outage = self.owed.get(subject)
        if outage is None or outage.ended is not None:
            return Report("online", outage)
        is_late = now - self._owed_at.get(subject, -inf) > LATE_SECONDS
        return Report("offline", outage if is_late else None)

    def _end_outages(self, now: float) -> None:
        """A reported outage is left alone: it ends when the webhook takes the recovery."""
        for subject, recovery in list(self._recoveries.items()):
            if recovery.complete_at > now or subject in self.reported:
                continue
            del self._recoveries[subject]
            if subject in self._timers:
                del self._timers[subject]
            else:
                self.owed[subject] = Outage(self.owed[subject].began, recovery.began_wall)

    def _update(self, now: float) -> None:
        seen = self._seen
        # A member that has left, has expired, or was evicted or forgotten is dropped without a message.
        kept = seen.watched | seen.on_hold
        self.reported &= kept
        self.owed = {subject: outage for subject, outage in self.owed.items() if subject in kept}
        self._owed_at = {subject: time for subject, time in self._owed_at.items() if subject in self.owed}

        timed = (seen.down.union(self._timers) & kept) - self._announced
        self._timers = {subject: self._timers.get(subject) or _Timer(seen.wall, self._delay) for subject in timed}
        ongoing = self._ongoing
        self._unconfirmed &= ongoing
        self._recoveries = {subject: self._recovery(subject, now) for subject in ongoing & seen.up}

    def _recovery(self, subject: Subject, now: float) -> _Recovery:
        seconds = UNCONFIRMED_SECONDS if subject in self._unconfirmed else RECOVERY_SECONDS
        return self._recoveries.get(subject) or _Recovery(self._seen.wall, now + seconds)
