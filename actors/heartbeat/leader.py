"""Determines the leader, and when to start an epoch: a round of the *roll call*, a mesh-wide liveness check.

- The leader is the live peer with the lowest key. It starts an epoch every interval, and has no other power.
- While the mesh is *idle* (no member changes its state), epochs are further apart, because heartbeats detect failures.
- If no epoch comes for three intervals (26 while idle), any node starts one as a *challenge*. A leader that does not
  answer the challenge is pruned. This is rarely needed: the failure detector finds a dead leader sooner.
- A node is *isolated* while half of the members that it monitors are silent. An isolated peer starts epochs itself,
  because the leader may be on the other side of a partition.
"""

from random import Random

from actors.heartbeat.isolation import Isolation
from actors.heartbeat.member_states import MemberStates
from actors.heartbeat.pruning import Pruner
from actors.heartbeat.recipients import Recipients
from actors.heartbeat.roll_call import SILENT_EPOCHS, RollCall
from smeg.documents.keys import NodeKey
from smeg.util.schedule import Schedule

IDLE_INTERVALS = 24
"""Intervals between two epochs while the mesh is idle."""
IDLE_AFTER_INTERVALS = 6
"""Intervals without a change after which the mesh is idle."""
ISOLATED_INTERVALS = (1.1, 1.3)
"""An isolated peer starts an epoch if none has come for a random number of intervals in this range."""


class Leadership:
    """Who leads in this node's view, and the timers for the next epoch and for a challenge to the leader."""

    def __init__(
        self,
        own: NodeKey,
        roll_call: RollCall,
        states: MemberStates,
        isolation: Isolation,
        recipients: Recipients,
        pruner: Pruner,
        random: Random,
        has_heartbeats: bool,
    ) -> None:
        self._own = own
        self._roll_call = roll_call
        self._interval = roll_call.interval
        self._states = states
        self._isolation = isolation
        self._recipients = recipients
        self._pruner = pruner
        self._random = random
        self._has_heartbeats = has_heartbeats
        self.leader: NodeKey | None = None
        self._waiting_since = 0.0
        """When the last epoch began, or when the leader took over."""
        self._last_change_at = 0.0
        self._next_epoch_at: float | None = None
        """None unless this node leads."""
        self._challenge_epoch: int | None = None
        """The epoch that the leader has to answer."""
        self._isolated_intervals = ISOLATED_INTERVALS[0]

    def begin(self, now: float) -> None:
        self._waiting_since = self._last_change_at = now

    def members_changed(self, now: float) -> None:
        """If this node leads or has no leader, restart the wait, so that a new leader gets the full timeout."""
        if self.leader in (None, self._own):
            self._waiting_since = now

    def update(self, now: float) -> None:
        """Set `leader`, after the members or their states have changed."""
        self._end_idle(now)
        peers_sorted_by_key = self._recipients.members.peers
        leader = next((key for key in peers_sorted_by_key if key not in self._states.offline), None)
        if leader != self.leader:
            self.leader = leader
            self._waiting_since = now
            self._challenge_epoch = None

        if leader != self._own:
            self._next_epoch_at = None
        elif self._next_epoch_at is None:
            self._next_epoch_at = now + self._jitter()

    def _jitter(self) -> float:
        """A random delay, so that two nodes that both believe they lead do not start an epoch at the same moment."""
        return self._random.random() * self._interval if self._roll_call.epoch else 0.0

    def discount_pause(self, seconds: float, now: float) -> None:
        """Do not count a pause of this process as silence of the leader."""
        self._waiting_since = min(now, self._waiting_since + seconds)

    def _is_idle(self, at: float) -> bool:
        if not self._has_heartbeats or self._isolation.is_active:
            return False
        return at > self._last_change_at + IDLE_AFTER_INTERVALS * self._interval

    def epoch_interval(self, now: float) -> float:
        return IDLE_INTERVALS * self._interval if self._is_idle(now) else self._interval

    def _end_idle(self, now: float) -> None:
        """Have the next epoch start within an interval."""
        if self._is_idle(now):
            self._waiting_since = max(self._waiting_since, now - self._interval)
            if self._next_epoch_at is not None:
                self._next_epoch_at = min(self._next_epoch_at, now + self._jitter())
        self._last_change_at = now

    def epoch_began(self, epoch: int, now: float) -> None:
        """Restart the timers. An epoch in the last interval before the timeout is a challenge, whoever started it."""
        is_isolated_peer = self._isolation.is_active and self._recipients.is_peer
        is_late = self.leader not in (None, self._own) and now > self._timeout_at() - self._interval
        self._challenge_epoch = epoch if is_late and not is_isolated_peer else None

        self._waiting_since = now
        self._isolated_intervals = self._random.uniform(*ISOLATED_INTERVALS)
        if self._next_epoch_at is not None:
            self._next_epoch_at = now + self.epoch_interval(now)

    def _timeout_at(self) -> float:
        """When this node stops waiting for the next epoch, or for the answer to the challenge."""
        if self._challenge_epoch is not None:
            return self._waiting_since + self._roll_call.window

        if self._isolation.since is not None:
            # The mesh may have been idle until the isolation began, and the last epoch long ago.
            since = max(self._waiting_since, self._isolation.since - self._interval)
            intervals = self._isolated_intervals if self._recipients.is_peer else SILENT_EPOCHS
            return since + intervals * self._interval

        is_idle = self._is_idle(self._waiting_since + self._interval)
        skipped_while_idle = IDLE_INTERVALS - 1 if is_idle else 0
        return self._waiting_since + (SILENT_EPOCHS + skipped_while_idle) * self._interval

    @property
    def is_challenged(self) -> bool:
        return self._challenge_epoch is not None

    def awaits_leader(self) -> bool:
        """Whether the leader has been challenged, and its answer is missing."""
        if self._challenge_epoch is None or self.leader is None:
            return False
        return not self._roll_call.answered_after(self.leader, self._challenge_epoch - 1)

    def poll_epoch_due(self, schedule: Schedule) -> bool:
        """Act on the timeout: end a challenge, pruning a silent leader, or return True if an epoch has to start."""
        if self.leader in (None, self._own) or self.leader in self._states.offline:
            return schedule.is_due(self._next_epoch_at)

        # Another node leads.
        if not schedule.is_due(self._timeout_at()):
            return False
        if self._challenge_epoch is None:  # Its epoch is overdue.
            return True

        # The time to answer the challenge is over.
        if self.awaits_leader():
            self._pruner.add([self.leader], self._challenge_epoch, self._roll_call.epoch, schedule.now)
        self._challenge_epoch = None
        return False
