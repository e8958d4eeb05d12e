"""The processor of a simulated host, which its actors share like threads.

An actor handles a message at once, and then owes the processor time for it. All actors that owe time pay at the same
speed, and an actor gets its next message when it has paid. So one long piece of work delays only its own actor.
"""

from __future__ import annotations

from actors.runtimes.address import Addressable
from actors.runtimes.virtual import VirtualRuntime
from scenarios.simulated import costs
from smeg.core import Message
from smeg.messages import FactsChanged, MembersChanged

SHORTEST_WAIT = 0.005
"""Seconds. An actor whose debt is paid sooner goes on at once, so a host with time to spare needs no events."""
LONGEST_WAIT = 0.1
"""Seconds after which a waiting actor is looked at again, because the share may have grown."""


class Processor:
    """See `actors.runtimes.virtual.Processor`. Debts are in seconds of a whole core."""

    def __init__(self, runtime: VirtualRuntime) -> None:
        self._runtime = runtime
        self._share = 1.0
        self._debts: dict[object, float] = {}
        """By thread."""
        self._total = 0.0
        """The sum of the debts."""
        self._paid_at = 0.0
        self._members: dict[tuple[Addressable, str], MembersChanged] = {}
        """The members that each actor got last, by mesh. New facts are expensive only if they have other members."""
        self.used = 0.0
        """The seconds of a whole core that the actors have needed so far."""

    def set_share(self, share: float) -> None:
        """From now on the host gets this share of a core, which is above 0."""
        self._pay()
        self._share = share

    def handled(self, actor: Addressable, message: Message) -> None:
        if isinstance(message, FactsChanged) and message.members is not self._members.get((actor, message.mesh)):
            self._members[actor, message.mesh] = message.members
            message = message.members
        self.charge(actor, costs.of_message(message))

    def charge(self, thread: object, seconds: float) -> None:
        """`thread` is an actor, or the name of another thread."""
        self._pay()
        self._debts[thread] = self._debts.get(thread, 0.0) + seconds
        self._total += seconds
        self.used += seconds

    def wait_of(self, actor: Addressable) -> float:
        self._pay()
        if self._total < SHORTEST_WAIT * self._share:
            return 0.0
        own = self._debts.get(actor, 0.0)
        wait = sum(min(own, debt) for debt in self._debts.values()) / self._share
        return min(wait, LONGEST_WAIT) if wait >= SHORTEST_WAIT else 0.0

    def _pay(self) -> None:
        """Divide the time since the last call among the actors that owe any."""
        left = (self._runtime.time - self._paid_at) * self._share
        if not left:
            return
        self._paid_at = self._runtime.time
        if left >= self._total:
            self._debts.clear()
            self._total = 0.0
            return
        self._total -= left
        debts = self._debts
        for actor in sorted(debts, key=debts.__getitem__):
            if debts[actor] * len(debts) > left:
                break
            left -= debts.pop(actor)
        for actor in debts:
            debts[actor] -= left / len(debts)
