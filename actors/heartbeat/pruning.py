"""Prunes the members that have missed the roll call, once their answers cannot be merely late.

The *roll call* is a periodic, mesh-wide liveness check in numbered rounds (epochs), each of which every member answers.
A node's *lag* is the number of seconds by which it is behind with its work, for example under CPU load. The decision
waits until this node has read its queued messages, and longer while it or a monitored member lags (`prune_delay`).
"""

from collections.abc import Iterable
from math import inf

from msgspec import Struct

from actors.heartbeat.member_states import MemberStates
from actors.heartbeat.probes import Probes
from actors.heartbeat.roll_call import RollCall
from smeg.documents.keys import NodeKey
from smeg.model.timeouts import prune_delay


class PendingPrune(Struct):
    first_missed: int
    last_missed: int
    """The first and the last round (epoch) that the member has missed."""
    due_at: float
    deferred_at: float | None = None
    """When lag first postponed the decision."""


class Pruner:
    """Holds the members that have missed the roll call, until the decision about each is due."""

    def __init__(self, roll_call: RollCall, states: MemberStates, probes: Probes) -> None:
        self._roll_call = roll_call
        self._states = states
        self._probes = probes
        self._pending: dict[NodeKey, PendingPrune] = {}
        self._paused_until = -inf

    def host_moved(self, now: float) -> None:
        """This host may have been offline, and have missed the answers. Wait for those to the next epoch."""
        self._paused_until = now + self._roll_call.interval + self._roll_call.window
        for pending in self._pending.values():
            pending.due_at = max(pending.due_at, self._paused_until)

    def add(self, silent: Iterable[NodeKey], first_missed: int, last_missed: int, now: float) -> None:
        due_at = max(now, self._paused_until)
        for key in silent:
            if key not in self._states.offline:
                self._pending.setdefault(key, PendingPrune(first_missed, last_missed, due_at))

    @property
    def due_at(self) -> float | None:
        return min((pending.due_at for pending in self._pending.values()), default=None)

    def prune_due(self, read_until: float, own_lag: float, now: float) -> None:
        """Prune the members that are due. This node has read all messages that arrived up to `read_until`."""
        due = {key: pending for key, pending in self._pending.items() if pending.due_at <= read_until}
        lag = max(own_lag, self._probes.longest_lag()) if due else 0.0
        for key, pending in due.items():
            is_silent = self._roll_call.is_silent_since(key, pending.first_missed)
            if is_silent and self._try_postpone(key, pending, lag, read_until, now):
                continue

            del self._pending[key]
            if is_silent and key not in self._states.offline:
                self._states.prune(key, pending.last_missed, now)

    def _try_postpone(self, key: NodeKey, pending: PendingPrune, lag: float, read_until: float, now: float) -> bool:
        """Move the decision about a silent member to later if it is too early for it. Returns whether it was moved."""
        member = self._probes.monitored.get(key)
        if member is not None and read_until < member.awaits_daemon_down_until():
            # After this node's start, three epochs can end before the member's grace period and timeout.
            pending.due_at = member.awaits_daemon_down_until()
            return True
        if not lag:
            return False

        if pending.deferred_at is None:
            pending.deferred_at = now
        ends_at = pending.deferred_at + prune_delay(self._roll_call.window, lag)
        if read_until >= ends_at:
            return False
        # Look again before `ends_at`, because the lag may grow or end meanwhile.
        pending.due_at = min(ends_at, now + self._roll_call.window + lag)
        return True
