"""Tracks the members whose daemons have been down for so long that their hosts have to answer through their tunnels.

At first, an announced restart or a refused connection shows that a host is up. But a server whose service was stopped
refuses connections, too, and a client may lose power after its announcement. So after `TRUST_FOR`, the observers ping
the host (`host_probes.py`), and declare a silent one dead about 30 s after its daemon has stopped.
That applies to the default `restartGrace`. Any other value holds without that test, also for hosts that drop pings.

A member that has announced its stop has no tunnels to keep, so its host is pinged at once.
"""

from collections.abc import Iterable
from math import inf

from smeg.config.keys import DEFAULT_RESTART_GRACE
from smeg.documents.keys import NodeKey

TRUST_FOR = 25.0
"""Seconds for which a host whose daemon is down counts as up without a ping."""


class SlowRestarts:
    """A timer for each member whose daemon is down, which says when its host has to be pinged."""

    def __init__(self, restart_grace: float) -> None:
        self._trust_for = TRUST_FOR if restart_grace == DEFAULT_RESTART_GRACE else inf
        self._due_at: dict[NodeKey, float] = {}
        self._stopped_at: dict[NodeKey, float] = {}
        """The announced stops, which usually arrive before the observers agree that the daemon is down."""
        self.overdue: set[NodeKey] = set()
        """The members whose hosts no longer count as up without a ping."""

    def note_stop(self, member: NodeKey, now: float) -> None:
        if member in self._due_at:
            self._due_at[member] = now
        else:
            self._stopped_at[member] = now

    def set_down(self, down: Iterable[NodeKey], now: float) -> None:
        stopped = {key: at for key, at in self._stopped_at.items() if now - at < TRUST_FOR}
        known = self._due_at | stopped
        self._due_at = {key: known.get(key, now + self._trust_for) for key in down}
        self._stopped_at = {key: at for key, at in stopped.items() if key not in self._due_at}
        self.overdue &= self._due_at.keys()

    @property
    def next_due(self) -> float:
        return min(self._due_at.values(), default=inf)

    def take_due(self, now: float) -> list[NodeKey]:
        """The members whose hosts need pings. Each is due again later, because its observers may change."""
        due = sorted(key for key, at in self._due_at.items() if at <= now)
        self._due_at |= dict.fromkeys(due, now + self._trust_for)
        self.overdue.update(due)
        return due
