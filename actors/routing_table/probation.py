"""Keeps a member that is back after an outage from getting users before its offers have been checked again.

Its annexes still say what held before the outage, and the news that it is alive spreads faster than newer ones. It may
not even know of the outage: after a partition, or the rollback of a running VM. So each node itself treats the member's
services, subnets and exit as a last resort, until their checks have had the time to fail and withdraw them.
"""

from collections.abc import Collection, Container, Iterable
from math import inf

from smeg.documents.keys import NodeKey
from smeg.model.routes.probing import RECOVERED_AFTER

PROBATION_SECONDS = RECOVERED_AFTER
"""As after a failed check. The slowest check fails within 5.5 s, and a busy peer's clients learn that 3 s later."""


class Probation:
    """The members of one mesh that have failed, or have only just come back. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._ends_at: dict[NodeKey, float] = {}
        """Infinite until the member is back."""

    @property
    def members(self) -> frozenset[NodeKey]:
        return frozenset(self._ends_at)

    @property
    def next_check(self) -> float | None:
        return min((at for at in self._ends_at.values() if at != inf), default=None)

    def update(self, failed: Iterable[NodeKey], daemon_down: Container[NodeKey], now: float) -> None:
        """The time runs only while the daemon of a member does, because that makes the checks."""
        ends_at = dict.fromkeys(failed, inf)
        for node, at in self._ends_at.items():
            if node in daemon_down:
                ends_at[node] = inf
            elif at > now:
                ends_at.setdefault(node, min(at, now + PROBATION_SECONDS))
        self._ends_at = ends_at


def held_back[Hop](candidates: Collection[Hop], on_probation: Container[Hop], in_use: Container[Hop]) -> set[Hop]:
    """The next hops for one prefix that their probation makes a last resort.

    After this node's own outage, all come back, one by one. It takes its usual one at once, and keeps that when the
    probation of another ends first."""
    if all(each in on_probation for each in candidates):
        return set()
    return {each for each in candidates if each in on_probation and each not in in_use}
