"""Keeps this node's view of whether each member is alive, down or pruned, and merges SWIM-style updates into it.

- A *pruned* member gets no traffic.
- A member is *down* if its daemon is down and its host is up. It keeps its tunnels, and is pruned after `restartGrace`.
- A member that is pruned or down is *offline*. It gets no gossip.

Every member answers each round (epoch) of the *roll call*, a periodic, mesh-wide liveness check. A member goes offline
for one of two reasons, and its answer to a later epoch clears both.

- A *state update* reports it `DEAD` or `DAEMON_DOWN`. Updates are flooded to the whole mesh, and the member itself can
  refute both with `ALIVE`. Of two updates about one member, the one with the higher incarnation wins, then the later
  epoch, then the worse state. So the result does not depend on the order in which they arrive.
- It has missed three epochs. Each node decides that for itself.
"""

import struct
from collections.abc import Collection, Container
from dataclasses import dataclass, field
from enum import IntEnum
from functools import lru_cache
from hashlib import blake2b
from itertools import filterfalse
from typing import Any

from smeg.documents.keys import KEY_BYTES, NodeKey, interned
from smeg.errors import RemoteError

RECENT_FAILURE = 30.0
"""Seconds for which a failure counts as recent."""
MAX_INCARNATION = 2**62
MAX_FIRST_INCARNATION = 2**40
"""The highest incarnation that is accepted in the first update about a member."""
MAX_STEP = 2**20
"""The most by which one update may raise an incarnation, so that nobody can use up the numbers."""
_UPDATE = struct.Struct(f">{KEY_BYTES}sQQB")


class MemberState(IntEnum):
    """From good to bad."""

    ALIVE = 0
    DAEMON_DOWN = 1
    DEAD = 2


@dataclass(frozen=True, slots=True)
class StateUpdate:
    member: NodeKey
    incarnation: int
    """Only the member itself raises it, to refute a report that it has failed."""
    epoch: int
    """The epoch in which the update was made."""
    state: MemberState
    raw: bytes = field(init=False, repr=False, compare=False)
    """The bytes on the wire."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "raw", _UPDATE.pack(self.member, self.incarnation, self.epoch, self.state))

    @property
    def precedence(self) -> tuple[int, int, int]:
        return self.incarnation, self.epoch, self.state

    @property
    def last_epoch_alive(self) -> int:
        """An answer to a later epoch than this one clears the update. A killed daemon is found so fast that it may have
        answered an epoch that its observers had not seen yet."""
        return self.epoch + 1 if self.state is MemberState.DAEMON_DOWN else self.epoch

    def digest(self) -> int:
        """A 32-bit hash of the member and its state. 0 for `ALIVE`, because only failures count."""
        if self.state is MemberState.ALIVE:
            return 0
        hashed = blake2b(self.member + bytes([self.state]), digest_size=4)
        return int.from_bytes(hashed.digest(), "big")


# The cache lets thousands of simulated nodes share one object for each update.
@lru_cache(maxsize=4096)
def read_update(raw: bytes) -> StateUpdate:
    """Raises `RemoteError`."""
    try:
        member, incarnation, epoch, state = _UPDATE.unpack(raw)
        return StateUpdate(NodeKey(member), incarnation, epoch, MemberState(state))
    except (struct.error, ValueError) as error:
        raise RemoteError("malformed", f"the state update of {len(raw)} bytes cannot be read") from error


class _OfflineBefore(Container[NodeKey]):
    """A view of the members that have been offline since before `time`."""

    def __init__(self, offline_since: dict[NodeKey, float], time: float) -> None:
        self._offline_since = offline_since
        self._time = time

    def __contains__(self, key: Any) -> bool:
        return self._offline_since.get(key, self._time) < self._time


class MemberStates:
    """The newest update about each member, and which members are offline. All others count as alive."""

    def __init__(self, restart_grace: float) -> None:
        self.restart_grace = restart_grace
        self._newest: dict[NodeKey, StateUpdate] = {}
        self.failure_reports: dict[NodeKey, StateUpdate] = {}
        """The updates that report a member dead or daemon-down, and that nothing has cleared."""
        self.digest = 0
        """The XOR of the digests of all reports, so equal on two nodes with the same reports."""
        self._pruned_in_epoch: dict[NodeKey, int] = {}
        """The members that the roll call has pruned."""
        self._down_until: dict[NodeKey, float] = {}
        """The members that are down, and when each is pruned."""
        self._offline_since: dict[NodeKey, float] = {}
        self.offline = self._offline_since.keys()
        """A live view of the offline members."""
        self.version = 0
        """Grows whenever a member changes its state."""

    @property
    def down(self) -> frozenset[NodeKey]:
        return frozenset(self._down_until)

    @property
    def pruned(self) -> frozenset[NodeKey]:
        return interned(frozenset(self.offline - self._down_until.keys()))

    def is_down(self, key: NodeKey) -> bool:
        return key in self._down_until

    def is_pruned(self, key: NodeKey) -> bool:
        return key in self.offline and key not in self._down_until

    def are_pruned(self, keys: Collection[NodeKey], own: NodeKey) -> bool:
        """Whether all of `keys` but `own` are pruned. An isolated node asks this of every member, at each tick."""
        online = filterfalse(self._offline_since.__contains__, keys)
        return all(key == own for key in online) and (self._down_until.keys() - {own}).isdisjoint(keys)

    def long_offline(self, now: float) -> Container[NodeKey]:
        """The members that are offline, except those that failed recently."""
        return _OfflineBefore(self._offline_since, now - RECENT_FAILURE)

    @property
    def next_expiry(self) -> float | None:
        return min(self._down_until.values(), default=None)

    def refutation_of(self, update: StateUpdate) -> StateUpdate | None:
        """The update by which a member has refuted this report, if it has."""
        newest = self._newest.get(update.member)
        if newest is None or newest.state is not MemberState.ALIVE or update.state is MemberState.ALIVE:
            return None
        return newest if update.incarnation < newest.incarnation else None

    def with_known_incarnation(self, update: StateUpdate) -> StateUpdate:
        """Give a failure report the member's known incarnation, if it is at least two epochs later than the newest
        update. An observer that has restarted reports incarnation 0, which that older update would wrongly refute."""
        newest = self._newest.get(update.member)
        if newest is None or update.state is MemberState.ALIVE or update.incarnation >= newest.incarnation:
            return update
        if update.epoch < newest.epoch + 2:
            return update
        return StateUpdate(update.member, newest.incarnation, update.epoch, update.state)

    def incarnation(self, key: NodeKey) -> int:
        newest = self._newest.get(key)
        return newest.incarnation if newest is not None else 0

    def is_duplicate(self, raw: bytes) -> bool:
        """Whether these bytes are the newest update about their member. A flood brings each about six times."""
        newest = self._newest.get(NodeKey(raw[:KEY_BYTES]))
        return newest is not None and newest.raw == raw

    def is_newer(self, update: StateUpdate) -> bool:
        """Whether an update wins against the newest one about its member, and has an acceptable incarnation."""
        newest = self._newest.get(update.member)
        if newest is None:
            return update.incarnation <= MAX_FIRST_INCARNATION
        limit = min(newest.incarnation + MAX_STEP, MAX_INCARNATION)
        return update.precedence > newest.precedence and update.incarnation <= limit

    def would_prune(self, update: StateUpdate) -> bool:
        if update.state is MemberState.DAEMON_DOWN:
            return not self.restart_grace
        return update.state is MemberState.DEAD

    def merge(self, update: StateUpdate, now: float, outdated: bool) -> bool:
        """Apply an update, and return whether to forward it. It is `outdated` if the member has answered since."""
        if not self.is_newer(update):
            return False
        self._newest[update.member] = update

        if update.state is MemberState.ALIVE:
            self._mark_alive(update.member)
            return True
        if outdated:
            self._clear_failure(update.member)
            return False

        before = self.failure_reports.get(update.member)
        self._record_failure(update, now)
        return before is None or before.state is not update.state

    def prune(self, key: NodeKey, epoch: int, now: float) -> None:
        """Prune a member that has missed too many epochs, the last of them `epoch`."""
        self._pruned_in_epoch[key] = epoch
        self._down_until.pop(key, None)
        self._offline_since.setdefault(key, now)
        self.version += 1

    def apply_answer(self, key: NodeKey, epoch: int) -> bool:
        """Record that a member has answered an epoch. Returns whether that brings it back online."""
        if key not in self.offline:
            return False
        last_missed = self._pruned_in_epoch.get(key, -1)
        if epoch <= last_missed:
            return False
        report = self.failure_reports.get(key)
        if report is not None and epoch <= report.last_epoch_alive:
            return False
        self._mark_alive(key)
        return True

    def expire(self, now: float) -> None:
        """Prune the members whose daemons have been down for `restart_grace` seconds."""
        expired = [key for key, until in self._down_until.items() if until <= now]
        for key in expired:
            del self._down_until[key]
            self.version += 1

    def drop_member(self, key: NodeKey) -> None:
        """Drop all state about a node that is no longer a member, for whatever reason."""
        self._mark_alive(key)
        self._newest.pop(key, None)

    def _replace_in_digest(self, old: StateUpdate | None, new: StateUpdate) -> None:
        if old is not None:
            self.digest ^= old.digest()  # XOR is its own inverse, so this takes it out.
        self.digest ^= new.digest()

    def _record_failure(self, update: StateUpdate, now: float) -> None:
        key = update.member
        before = self.failure_reports.get(key)
        was_offline = key in self.offline
        was_down = self.is_down(key)

        self.failure_reports[key] = update
        self._replace_in_digest(before, update)

        was_reported_dead = before is not None and before.state is MemberState.DEAD
        host_is_back = was_reported_dead and key not in self._pruned_in_epoch
        if self.would_prune(update):
            self._down_until.pop(key, None)
        elif not was_offline or host_is_back:
            # A second report that the daemon is down does not start the grace period again.
            self._down_until[key] = now + self.restart_grace
        self._offline_since.setdefault(key, now)

        if not was_offline or was_down != self.is_down(key):
            self.version += 1

    def _mark_alive(self, key: NodeKey) -> None:
        self._pruned_in_epoch.pop(key, None)
        self._clear_failure(key)

    def _clear_failure(self, key: NodeKey) -> None:
        """The member stays pruned if the roll call has pruned it."""
        if key in self.failure_reports:
            self.digest ^= self.failure_reports.pop(key).digest()

        is_back = key in self.offline and key not in self._pruned_in_epoch
        if is_back or self.is_down(key):
            self.version += 1
        self._down_until.pop(key, None)
        if is_back:
            del self._offline_since[key]
