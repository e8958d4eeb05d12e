"""Finds reachable peers when half of the monitored members are silent, as on the small side of a network partition.

The isolated node pings random peers until enough have answered. These *contacts* get its gossip, too. That keeps the
small side connected, although its neighbours on the hash rings are mostly on the other side.

An isolated client also sends heartbeats to a few contacts. Their replies bring it the current round of the roll call
and the failures that it has missed, so it is not pruned, and learns which peers monitor it.
"""

from collections.abc import Set
from random import Random

from smeg.documents.keys import NodeKey
from smeg.model.membership.rings import NOBODY
from smeg.model.timeouts import client_ping_pause
from smeg.util.schedule import Schedule

SILENT_FRACTION = 0.5
"""The fraction of the monitored members that has to be silent."""
SILENT_AFTER = 0.6
"""The fraction of its timeout after which a member counts as silent."""
PING_EVERY = 1.0
"""Seconds between two rounds of pings."""
EAGER_PINGS = 64
EAGER_ROUNDS = 30
LATER_PINGS = 4
"""A round has `EAGER_PINGS` pings at first, and `LATER_PINGS` after `EAGER_ROUNDS` rounds."""
ENOUGH_CONTACTS = 12
MAX_CONTACTS = 24
"""Pinging stops at `ENOUGH_CONTACTS`. Members that ping this node still become contacts, up to `MAX_CONTACTS`."""
CONTACTS_KEPT_FOR = 30.0
"""Seconds for which contacts are kept after the isolation has ended, because they may still be isolated."""


class Isolation:
    """Whether this node is isolated, and the contacts that it has found since."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self.since: float | None = None
        """None while this node is not isolated."""
        self.contacts: list[NodeKey] = []
        self._ended_at = 0.0
        self._ping_at: float | None = None
        self._rounds = 0

    @property
    def is_active(self) -> bool:
        return self.since is not None

    def update(self, silent_fraction: float, now: float) -> None:
        if silent_fraction >= SILENT_FRACTION:
            if not self.is_active:
                self.since = self._ping_at = now
                self._rounds = 0
        elif self.is_active:
            self.since = self._ping_at = None
            self._ended_at = now
        elif now > self._ended_at + CONTACTS_KEPT_FOR:
            self.contacts.clear()

    def add_contact(self, key: NodeKey) -> None:
        """A member has sent a ping or a pong."""
        if self.is_active and key not in self.contacts and len(self.contacts) < MAX_CONTACTS:
            self.contacts.append(key)

    def forget(self, key: NodeKey) -> None:
        if key in self.contacts:
            self.contacts.remove(key)

    def take_due_pings(
        self, peers: tuple[NodeKey, ...], schedule: Schedule, hidden: Set[NodeKey] = NOBODY, *, is_client: bool = False
    ) -> list[NodeKey]:
        """The random peers to ping now. Contacts are left out, and so are the long-dead ephemeral peers in `hidden`."""
        if self.since is None or not schedule.is_due(self._ping_at):
            return []
        pause = client_ping_pause(schedule.now - self.since) if is_client else 0.0
        self._ping_at = schedule.now + max(PING_EVERY, pause)
        if len(self.contacts) >= ENOUGH_CONTACTS:
            return []

        self._rounds += 1
        count = EAGER_PINGS if self._rounds <= EAGER_ROUNDS else LATER_PINGS
        candidates = [key for key in peers if key not in hidden and key not in self.contacts]
        return self._random.sample(candidates, min(count, len(candidates)))
