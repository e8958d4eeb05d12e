"""The table of which observers suspect which members. `failure_detector` decides what follows from it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from smeg.documents.keys import NodeKey
from smeg.liveness.member_states import MemberState
from smeg.schedule import Schedule

RESEND_EVERY = 1.0
"""seconds after which this node sends its suspicion again, because it may have been lost."""
SUSPICION_LIFETIME = 2.5
"""seconds for which the suspicion of another observer counts."""


@dataclass(frozen=True, slots=True)
class Suspicion:
    member: NodeKey
    state: MemberState
    """`DEAD` if the member has timed out, `DAEMON_DOWN` if its host is known to be up."""


class Suspicions:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self.own: dict[Suspicion, float] = {}
        """This node's suspicions, and when to send each again."""
        self._received: dict[Suspicion, dict[NodeKey, float]] = {}
        """When each other observer last sent a suspicion."""

    def add_own(self, suspicion: Suspicion, now: float) -> None:
        self.own[suspicion] = now + RESEND_EVERY

    def add_received(self, suspicion: Suspicion, observer: NodeKey, now: float) -> None:
        self._received.setdefault(suspicion, {})[observer] = now

    def to_resend(self, schedule: Schedule) -> list[Suspicion]:
        return [suspicion for suspicion, at in self.own.items() if schedule.is_due(at)]

    def confirmations(self, suspicion: Suspicion, now: float) -> set[NodeKey]:
        """The other observers that have this suspicion."""
        return {key for key, at in self._received.get(suspicion, {}).items() if at > now - SUSPICION_LIFETIME}

    def keep_only(self, counts: Callable[[Suspicion], bool]) -> None:
        self.own = {suspicion: at for suspicion, at in self.own.items() if counts(suspicion)}
        self._received = {suspicion: times for suspicion, times in self._received.items() if counts(suspicion)}
