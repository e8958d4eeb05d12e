"""Keeps an observer's timers for one member that it monitors: when to ping the member, and when it times out.

While nothing changes, only the *primary* observers, the first two of eight, get a peer's heartbeats. If they stop:

1. Shortly before half of the timeout, a primary observer pings the member. Usually only one heartbeat was lost.
2. At half of the timeout the member is *missed*. The primary observer alerts the other observers, and all of them ping.
3. At the timeout, each observer that has got no pong suspects the member.

This detects a failure as fast as heartbeats to all observers would. Only unanswered pings count as proof, because an
overloaded observer may have dropped the heartbeats. Times are monotonic seconds.
"""

from __future__ import annotations

from math import inf

PRIMARY_OBSERVERS = 2
STAGGER = 0.5
"""Seconds by which half of the observers get each heartbeat later than the others. When a member fails, one half has
already waited that long, so the failure is detected that much sooner."""
MISSED_AFTER = 0.5
"""The fraction of the timeout after which a member is missed."""
FIRST_PING_AHEAD = 0.25
"""Seconds by which the first ping precedes the time at which a member is missed."""
PING_INTERVAL = 0.35
"""In seconds. Four pings fit into the second half of the usual timeout, because a ping or its answer may be lost."""
ARRIVAL_PRECISION = 0.05
"""Seconds. The kernel counts in ticks, so two readings of one arrival may differ by this much."""


class MonitoredMember:
    __slots__ = (
        *("host_last_seen", "is_primary", "last_seen", "ping_at", "ping_left_at", "pings", "silent_since", "lag"),
        *("is_silent", "timed_out", "timeout", "was_heard"),
    )

    def __init__(self, last_seen: float, timeout: float, is_primary: bool = True) -> None:
        self.last_seen = last_seen
        """In the future for a new member, until its grace period is over."""
        self.timeout = timeout
        self.is_primary = is_primary
        """Whether this node is a primary observer of the member."""
        self.silent_since = last_seen if is_primary else None
        """None while no heartbeat is expected."""
        self.ping_at = self._first_ping_at()
        self.pings = 0
        """The pings in the present silence."""
        self.ping_left_at = inf
        """The time by which the first of these pings had certainly left this node."""
        self.is_silent = False
        """Whether its timeout is over, even if this node's own link may be down."""
        self.timed_out = False
        """Whether its timeout is over, and this node's own link is not the cause."""
        self.was_heard = False
        self.lag = 0.0
        """The lag in its last heartbeat: the seconds by which it expects to be late."""
        self.host_last_seen = -inf
        """When its host last answered through the tunnel while its daemon was silent."""

    def set_timeout(self, timeout: float) -> None:
        self.ping_at += MISSED_AFTER * (timeout - self.timeout)
        self.timeout = timeout

    def set_primary(self, is_primary: bool, now: float) -> None:
        """A new primary observer pings at once, because the member may have failed together with the former one."""
        if is_primary and not self.is_primary:
            self.expect_answer(self.timeout, now)
            if self.silent_since is None:
                self.silent_since = self.last_seen
        elif self.is_primary and not is_primary and now < self.ping_at:
            self.silent_since, self.pings = None, 0
        self.is_primary = is_primary

    def reset(self, now: float) -> None:
        """Restart the timers after a sign of life at this time."""
        self.last_seen = now
        self.silent_since = now if self.is_primary else None
        self.ping_at = self._first_ping_at()
        self.pings = 0
        self.is_silent = self.timed_out = False

    def wait_again(self, since: float) -> None:
        """Restart the timers, but keep the member marked as silent."""
        self.reset(since)
        self.is_silent = True

    def is_fresh(self, arrived_at: float, now: float) -> bool:
        """Whether a message, which may have waited in a queue, arrived after the last sign of life."""
        return arrived_at == now or self.last_seen > now or arrived_at > self.last_seen + ARRIVAL_PRECISION

    def count_ping(self, sent_until: float) -> None:
        """Count a new ping. All earlier pings had left this node's send queue at the time `sent_until`."""
        self.pings += 1
        if self.pings == 2:
            self.ping_left_at = sent_until

    def timeout_at(self) -> float:
        """When the member times out. If the first ping has left late, the member still gets its full time to answer."""
        if self.silent_since is None or self.pings < 2:
            return inf
        return max(self.silent_since + self.timeout, self.ping_left_at + MISSED_AFTER * self.timeout - PING_INTERVAL)

    def expect_answer(self, silence: float, now: float) -> None:
        """Start the timers, because another observer has missed the member for `silence` seconds. The member gets
        half of the timeout to answer, or more if this node has seen it since."""
        if self.silent_since is None and self.last_seen <= now:
            self.silent_since = max(self.last_seen - STAGGER, now - min(silence, MISSED_AFTER * self.timeout))
            self.ping_at = max(now, self._first_ping_at())

    def _first_ping_at(self) -> float:
        return self.last_seen + MISSED_AFTER * self.timeout - FIRST_PING_AHEAD

    def silence(self, now: float) -> float:
        """In seconds; 0 while no heartbeat is expected."""
        return 0.0 if self.silent_since is None else now - self.silent_since

    def missed_at(self) -> float:
        return inf if self.silent_since is None else self.silent_since + MISSED_AFTER * self.timeout

    def is_missed(self, now: float) -> bool:
        """Whether a member that is being pinged is missed. Only a primary observer pings before that."""
        return not self.is_primary or now >= self.missed_at()
