"""Keeps an observer's timers for one member that it monitors: when to ping the member, and when it times out.

While nothing changes, only the *primary* observers, the first two of eight, get a peer's heartbeats. If they stop:

1. Shortly before half of the timeout, a primary observer pings the member. Usually only one heartbeat was lost.
2. At half of the timeout the member is *missed*. The primary observer alerts the other observers, and all of them ping.
3. At the timeout, each observer that has got no pong suspects the member.

This detects a failure as fast as heartbeats to all observers would. Only unanswered pings count as proof, because an
overloaded observer may have dropped the heartbeats. Times are monotonic seconds.
"""

from math import inf

from msgspec import Struct

from smeg.model.timeouts import MISSED_AFTER

PRIMARY_OBSERVERS = 2
STAGGER = 0.5
"""Seconds by which half of the observers get each heartbeat later than the others. When a member fails, one half has
already waited that long, so the failure is detected that much sooner."""
FIRST_PING_AHEAD = 0.25
"""Seconds by which the first ping precedes the time at which a member is missed."""
PING_INTERVAL = 0.35
"""In seconds. Four pings fit into the second half of the usual timeout, because a ping or its answer may be lost."""
ARRIVAL_PRECISION = 0.05
"""Seconds. The kernel counts in ticks, so two readings of one arrival may differ by this much."""


class MonitoredMember(Struct, eq=False):
    """When one member was last heard, and the pings and timers that have followed from its silence since."""

    last_seen: float
    """For a new member, this is the end of its grace period, which may be in the future."""
    timeout: float
    is_primary: bool = True
    """Whether this node is a primary observer of the member."""
    waiting_since: float | None = None
    """When the timeout began to run. None on an observer that is not primary, until it is alerted."""
    ping_at: float = inf
    pings: int = 0
    """The pings since the last sign of life."""
    first_ping_left_by: float = inf  # A time by which the first of these pings had left the send queue.
    is_unresponsive: bool = False
    """Whether a timeout has passed since its last sign of life, even if this node's own link may be down."""
    timed_out: bool = False
    """Whether its current timeout is over, and this node's own link is not the cause."""
    was_heard: bool = False  # Whether any heartbeat has come since the monitoring began.
    lag: float = 0.0
    """The seconds by which it expects to be late, according to its last heartbeat."""
    host_last_seen: float = -inf
    """When its host last answered through the tunnel while its daemon was silent."""
    other_traffic_at: float = -inf
    """When its last other message came while it was not overdue. Such a message has no digests, so it does not move
    `last_seen`, by which `anti_entropy` dates them."""

    def __post_init__(self) -> None:
        self.reset(self.last_seen)

    def set_timeout(self, timeout: float) -> None:
        self.ping_at += MISSED_AFTER * (timeout - self.timeout)
        self.timeout = timeout

    def set_primary(self, is_primary: bool, now: float) -> None:
        """A new primary observer pings at once, because the member may have failed together with the former one."""
        is_promoted = is_primary and not self.is_primary
        is_demoted = self.is_primary and not is_primary
        if is_promoted:
            self.expect_answer(self.timeout, now)
            if self.waiting_since is None:
                self.waiting_since = self.last_seen
        elif is_demoted and now < self.ping_at:
            self.waiting_since = None
            self.pings = 0
        self.is_primary = is_primary

    def reset(self, now: float) -> None:
        """Restart the timers after a sign of life at this time."""
        self.last_seen = now
        self.waiting_since = now if self.is_primary else None
        self.ping_at = self._first_ping_at()
        self.pings = 0
        self.is_unresponsive = self.timed_out = False

    def postpone_timers(self, heard_at: float) -> None:
        """Count the silence of a member that is not overdue from this message, which is no heartbeat."""
        self.other_traffic_at = heard_at
        if self.waiting_since is not None:
            self.waiting_since = max(self.waiting_since, heard_at)
            self.ping_at = max(self.ping_at, self._first_ping_at())

    def wait_again(self, since: float) -> None:
        """Give the member another timeout, although it has shown no sign of life."""
        self.reset(since)
        self.is_unresponsive = True

    def is_fresh(self, arrived_at: float, now: float) -> bool:
        """Whether a message is a new sign of life. One that has waited in a queue may be older than the last one."""
        has_not_waited = arrived_at == now
        is_in_grace_period = self.last_seen > now
        return has_not_waited or is_in_grace_period or arrived_at > self.last_seen + ARRIVAL_PRECISION

    def count_ping(self, sent_until: float) -> None:
        """Count a new ping. All earlier pings had left this node's send queue at the time `sent_until`."""
        if self.pings == 1:
            self.first_ping_left_by = sent_until
        self.pings += 1

    def timeout_at(self) -> float:
        """When the member times out. That takes a second ping, because only then is the first known to have left.
        If it has left late, the member still gets its full time to answer."""
        if self.waiting_since is None or self.pings <= 1:
            return inf
        # `first_ping_left_by` was taken at the second ping, which normally follows the first after `PING_INTERVAL`.
        answer_due_at = self.first_ping_left_by + MISSED_AFTER * self.timeout - PING_INTERVAL
        return max(self.waiting_since + self.timeout, answer_due_at)

    def expect_answer(self, silence: float, now: float) -> None:
        """Start the timers, because another observer has missed the member for `silence` seconds. The member gets
        half of the timeout to answer, or more if this node has seen it since."""
        is_in_grace_period = self.last_seen > now
        if self.waiting_since is not None or is_in_grace_period:
            return
        counted_silence = min(silence, MISSED_AFTER * self.timeout)
        self.waiting_since = max(self._silent_since() - STAGGER, now - counted_silence)
        self.ping_at = max(now, self._first_ping_at())

    def _first_ping_at(self) -> float:
        return self._silent_since() + MISSED_AFTER * self.timeout - FIRST_PING_AHEAD

    def _silent_since(self) -> float:
        return max(self.last_seen, self.other_traffic_at)

    def awaits_daemon_down_until(self) -> float:
        """If the silent member's host has answered: the time by which its observers will have declared that."""
        if self.waiting_since is None or self.host_last_seen < self.last_seen:
            return -inf
        return self.waiting_since + 2 * self.timeout

    def silence(self, now: float) -> float:
        """In seconds; 0 while no heartbeat is expected."""
        return 0.0 if self.waiting_since is None else now - self.waiting_since

    def missed_at(self) -> float:
        return inf if self.waiting_since is None else self.waiting_since + MISSED_AFTER * self.timeout

    def is_missed(self, now: float) -> bool:
        """Whether a member that is being pinged is missed. Only a primary observer pings before that."""
        return not self.is_primary or now >= self.missed_at()
