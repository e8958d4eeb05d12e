"""Tells whether every member has been online since this daemon started.

Until then, one of them may have annexes of this node that its disk lacks, because the disk was rolled back.
"""

from collections.abc import Container

from smeg.documents.keys import NodeKey

SETTLING_TIME = 300.0
"""Seconds in which a failure is detected, and an online member gossips its documents."""


class UnheardMembers:
    def __init__(self) -> None:
        self._offline: frozenset[NodeKey] = frozenset()
        self._offline_since: float | None = None
        self._unheard: frozenset[NodeKey] | None = None
        """The members that were offline whenever `_offline` lasted `SETTLING_TIME`. None before the first time."""

    def update(self, offline: frozenset[NodeKey], now: float) -> None:
        self._settle(now)
        if self._offline_since is None or offline != self._offline:
            self._offline, self._offline_since = offline, now

    def are_all_heard(self, members: Container[NodeKey], now: float) -> bool:
        self._settle(now)
        return self._unheard is not None and not any(key in members for key in self._unheard)

    def _settle(self, now: float) -> None:
        if self._offline_since is not None and now >= self._offline_since + SETTLING_TIME:
            self._unheard = self._offline if self._unheard is None else self._unheard & self._offline
