"""Prunes the members that have not answered the refresh, once it is certain that their answers are not merely late.

A verdict waits until this node has read everything, and then for `prune_delay`. Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.liveness.member_states import MemberStates
from smeg.liveness.probes import Probes
from smeg.liveness.refresh import Refresh
from smeg.model.timeouts import prune_delay


class PendingPrune(Struct):
    first_missed: int
    last_missed: int
    """Epochs."""
    due_at: float
    deferred_at: float | None = None


class Pruner:
    def __init__(self, refresh: Refresh, states: MemberStates, probes: Probes) -> None:
        self._refresh = refresh
        self._states = states
        self._probes = probes
        self._open: dict[NodeKey, PendingPrune] = {}

    def add(self, silent: Iterable[NodeKey], first_missed: int, last_missed: int, now: float) -> None:
        for key in silent:
            if key not in self._states.offline:
                self._open.setdefault(key, PendingPrune(first_missed, last_missed, now))

    @property
    def due_at(self) -> float | None:
        return min((verdict.due_at for verdict in self._open.values()), default=None)

    def prune_due(self, read_until: float, own_lag: float, now: float) -> None:
        due = {key: verdict for key, verdict in self._open.items() if verdict.due_at <= read_until}
        lag = max(own_lag, self._probes.longest_lag()) if due else 0.0
        for key, verdict in due.items():
            is_silent = self._refresh.is_silent_since(key, verdict.first_missed)
            if is_silent and lag:
                if verdict.deferred_at is None:
                    verdict.deferred_at = now
                # The stall may grow or end meanwhile.
                ends_at = verdict.deferred_at + prune_delay(self._refresh.grace, lag)
                if read_until < ends_at:
                    verdict.due_at = min(ends_at, now + self._refresh.grace + lag)
                    continue
            del self._open[key]
            if is_silent and key not in self._states.offline:
                self._states.prune(key, verdict.last_missed, now)
