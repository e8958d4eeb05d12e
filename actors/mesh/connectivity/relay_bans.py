"""Keeps a client away from a live relay that has failed it, for longer each time. It never chooses a relay."""

from collections.abc import Container
from random import Random

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.util.schedule import Schedule

FIRST_BAN = 120.0
"""In seconds. Each further ban is `BAN_FACTOR` times as long, up to `LONGEST_BAN`."""
BAN_FACTOR = 4
LONGEST_BAN = 3600.0
BAN_JITTER = 0.2
"""A ban is shorter by up to this fraction, so that the clients of one peer do not return together."""
SILENCE_FORGIVEN_AFTER = 60.0
"""Seconds of service after which a silent relay gets `FIRST_BAN` again. The client's own dropouts look the same."""


class _Ban(Struct):
    seconds: float
    is_degraded: bool
    """Whether the relay has lost a comparison. Otherwise its tunnel has failed."""
    until: float | None
    """None once it has ended."""


class RelayBans:
    """Exponential backoff for each relay. It remembers the last ban after its end, to make the next one longer."""

    def __init__(self, own: NodeKey) -> None:
        self._random = Random(own)  # The jitter only has to differ between clients.
        self._last: dict[NodeKey, _Ban] = {}

    @property
    def banned(self) -> frozenset[NodeKey]:
        return frozenset(key for key, ban in self._last.items() if ban.until is not None)

    @property
    def degraded(self) -> frozenset[NodeKey]:
        """The banned peers that have lost a comparison."""
        return frozenset(key for key in self.banned if self._last[key].is_degraded)

    def add(self, relay: NodeKey, served: float, now: float, *, is_degraded: bool) -> None:
        """Ban the relay that the client leaves after `served` seconds."""
        seconds = FIRST_BAN
        last = self._last.get(relay)
        if last is not None:
            # Loss comes and goes with the load, so only a long time without it shows that the cause is gone.
            forgiven_after = LONGEST_BAN if last.is_degraded else SILENCE_FORGIVEN_AFTER
            if served < forgiven_after:
                seconds = min(LONGEST_BAN, BAN_FACTOR * last.seconds)
            is_degraded |= relay in self.degraded

        jitter = self._random.uniform(1 - BAN_JITTER, 1)
        self._last[relay] = _Ban(seconds, is_degraded, until=now + seconds * jitter)

    def lift(self, peer: NodeKey) -> None:
        """End a ban early. The next one is still longer."""
        if peer in self._last:
            self._last[peer].until = None

    def expire(self, members: Container[NodeKey], pruned: Container[NodeKey], schedule: Schedule) -> None:
        """A prune explains a silence, and ends its ban. A lossy peer is often pruned by mistake, so its ban stays."""
        for key, ban in list(self._last.items()):
            is_explained_by_prune = key in pruned and not ban.is_degraded
            if key not in members or is_explained_by_prune:
                del self._last[key]
            elif schedule.is_due(ban.until):
                ban.until = None
