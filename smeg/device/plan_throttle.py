"""Decides when the actor of an interface makes a new plan: not after every change, and not before it knows enough.

A node that joins a mesh learns of thousands of members within a second or two. Planning after each message would cost
more than verifying the members. So the larger the mesh, the longer the pause between two plans.
"""

from __future__ import annotations

from math import inf

from smeg import messages as m
from smeg.core import Message
from smeg.schedule import Schedule

RETRY_AFTER = 5.0
"""Seconds between a failure and the next attempt."""
PAUSE_PER_MEMBER, LONGEST_PAUSE = 0.0002, 1.0
"""Seconds between two plans."""
KEEP_ADOPTED = 10.0
"""Seconds for which the tunnels and routes of an earlier daemon may stay as they are, counted from the moment when the
members are known. Before this node also knows all routes and static clients, a plan would remove what the next one adds
again."""
URGENT = (m.PathsChanged, m.TcpTunnels, m.RoutesChanged, m.DialBacksExpected, m.PresharedWanted)
"""Messages that end the pause, because other members already rely on the change."""


class PlanThrottle:
    def __init__(self) -> None:
        self.dirty = False
        """Whether anything has changed since the last plan."""
        self._paused_until = self._retry_at = self._keep_until = -inf
        self._adopted = False
        """Whether there are tunnels of an earlier daemon, and the members are not known yet."""
        self._awaited: set[type[Message]] = {m.RoutesChanged, m.StaticClientsServed}
        """Messages that have to arrive before anything may be removed."""

    def opened(self, adopted: bool) -> None:
        """The interface exists. `adopted`: it has the tunnels of an earlier daemon."""
        self._adopted, self._retry_at = adopted, -inf

    def failed(self, now: float) -> None:
        self.dirty, self._retry_at = True, now + RETRY_AFTER

    def plan_now(self) -> None:
        self.dirty, self._paused_until = True, -inf

    def handle(self, message: Message) -> None:
        self._awaited.discard(type(message))
        if isinstance(message, URGENT):
            self._paused_until = -inf

    def is_due(self, members: int, schedule: Schedule) -> bool:
        """Whether to make a plan now. If so, the next pause begins."""
        if not self.dirty:
            return False
        if members and self._adopted:
            self._adopted, self._keep_until = False, schedule.now + KEEP_ADOPTED
        if not schedule.is_due(max(self._paused_until, self._retry_at, self._keep_until if self._awaited else -inf)):
            return False
        self.dirty = False
        self._paused_until = schedule.now + min(LONGEST_PAUSE, PAUSE_PER_MEMBER * members)
        return True
