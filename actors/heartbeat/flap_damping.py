"""Damps flapping: a member that has refuted several reports of its failure gets time to refute the next one.

Nearly every such report is true, so it usually applies at once. But a member with a bad link, or one about which
another member lies, would lose packets with each false report. The delay is SWIM's suspicion period, which SWIM gives
to every member. It does not depend on who sends the reports, so no member is ever ignored. Times are monotonic seconds.
"""

from math import inf

from actors.heartbeat.member_states import StateUpdate
from smeg.documents.keys import NodeKey
from smeg.util.schedule import Schedule

FLAPS = 3
FLAP_WINDOW = 3600.0
"""A member flaps if it has refuted `FLAPS` reports within `FLAP_WINDOW` seconds."""
HOLD_TIME = 2.0
"""Seconds for which a report is held back. A live member refutes it in that time."""


class FlapDamping:
    """Counts each member's refuted reports, and holds back the next report about one that flaps."""

    def __init__(self) -> None:
        self._reported_dead_at: dict[NodeKey, float] = {}
        self._refuted_at: dict[NodeKey, tuple[float, ...]] = {}
        self._held: dict[NodeKey, tuple[float, StateUpdate]] = {}
        """By member: until when a report is held back, and the report."""

    def note_report(self, member: NodeKey, now: float) -> None:
        self._reported_dead_at[member] = now

    def recently_reported(self, now: float) -> list[NodeKey]:
        """The members that were reported dead within `HOLD_TIME`. Older reports are forgotten."""
        self._reported_dead_at = {key: at for key, at in self._reported_dead_at.items() if now <= at + HOLD_TIME}
        return list(self._reported_dead_at)

    def note_alive(self, member: NodeKey, now: float) -> None:
        """Record that the member is alive. If it was reported dead within `HOLD_TIME`, that counts as a flap."""
        self._held.pop(member, None)
        reported_at = self._reported_dead_at.pop(member, -inf)
        if now <= reported_at + HOLD_TIME:
            times = (*self._refuted_at.get(member, ()), now)
            self._refuted_at[member] = times[-FLAPS:]

    def is_flapping(self, member: NodeKey, now: float) -> bool:
        times = self._refuted_at.get(member, ())
        return len(times) == FLAPS and times[0] > now - FLAP_WINDOW

    def hold(self, update: StateUpdate, now: float) -> None:
        self._held[update.member] = (now + HOLD_TIME, update)

    def is_held(self, member: NodeKey) -> bool:
        return member in self._held

    def take_expired(self, schedule: Schedule) -> list[StateUpdate]:
        """The reports that were not refuted in time."""
        expired = [update for until, update in self._held.values() if schedule.is_due(until)]
        for update in expired:
            del self._held[update.member]
        return expired

    def forget(self, member: NodeKey) -> None:
        self._held.pop(member, None)
        self._reported_dead_at.pop(member, None)
        self._refuted_at.pop(member, None)
