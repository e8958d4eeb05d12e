"""Models the CPU of a simulated host as a processor-sharing queue, in which each actor is a thread.

An actor handles a message at once, and is then charged the CPU time as pending work. All threads with pending work
progress at the same rate, and an actor gets its next message when its work is done. A long task therefore blocks only
its own actor.
"""

from actors.runtime.address import Addressable
from actors.runtime.virtual import VirtualRuntime
from scenarios.simulated import costs
from smeg.messages import FactsChanged, MembersChanged

SHORTEST_WAIT = 0.005
"""Shorter waits, in seconds, are skipped, so that a lightly loaded host needs no timer events."""
LONGEST_WAIT = 0.1
"""Seconds after which a wait is recomputed, because the host's CPU share may have grown."""


class Processor:
    """Implements `actors.runtime.virtual.Processor`. Work is measured in seconds of a whole core."""

    def __init__(self, runtime: VirtualRuntime) -> None:
        self._runtime = runtime
        self._share = 1.0
        self._pending_work: dict[object, float] = {}
        """By thread."""
        self._total_work = 0.0
        self._advanced_at = 0.0
        self._members: dict[tuple[Addressable, str], MembersChanged] = {}
        """By actor and mesh: the last member list. `FactsChanged` is expensive only if it brings a new one."""
        self.used = 0.0
        """The seconds of a whole core that the actors have needed so far."""

    def set_share(self, share: float) -> None:
        """Set the host's fraction of a core, which must be above 0."""
        self._advance()
        self._share = share

    def handled(self, actor: Addressable, message: object) -> None:
        if isinstance(message, FactsChanged) and message.members is not self._members.get((actor, message.mesh)):
            self._members[actor, message.mesh] = message.members
            message = message.members
        self.charge(actor, costs.of_message(message))

    def charge(self, thread: object, seconds: float) -> None:
        """`thread` is an actor, or the name of another thread."""
        self._advance()
        self._pending_work[thread] = self._pending_work.get(thread, 0.0) + seconds
        self._total_work += seconds
        self.used += seconds

    def wait_of(self, actor: Addressable) -> float:
        """The seconds until the actor may handle its next message."""
        self._advance()
        if self._total_work < SHORTEST_WAIT * self._share:
            return 0.0
        own = self._pending_work.get(actor, 0.0)
        wait = sum(min(own, work) for work in self._pending_work.values()) / self._share
        return min(wait, LONGEST_WAIT) if wait >= SHORTEST_WAIT else 0.0

    def _advance(self) -> None:
        """Divide the CPU time since the last call equally among the threads with pending work."""
        available = (self._runtime.time - self._advanced_at) * self._share
        if not available:
            return
        self._advanced_at = self._runtime.time
        if available >= self._total_work:
            self._pending_work.clear()
            self._total_work = 0.0
            return
        self._total_work -= available
        pending = self._pending_work
        for actor in sorted(pending, key=pending.__getitem__):
            if pending[actor] * len(pending) > available:
                break
            available -= pending.pop(actor)
        for actor in pending:
            pending[actor] -= available / len(pending)
