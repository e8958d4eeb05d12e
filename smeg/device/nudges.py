"""Schedules the first handshakes of new tunnels: one end starts at once, the other a little later, and never too many
at a time.

This is needed because after a restart, the other end keeps using the old session for up to 15 s.
"""

from __future__ import annotations

from collections.abc import Iterable

from smeg.model.device import DeviceState
from smeg.model.slack import Slack

NUDGE_EVERY = 0.25
NUDGES = 32
"""So many peers are nudged at a time, every so many seconds."""
SECOND_NUDGE = 1.5
"""seconds that the end with the higher key waits for the other to start. Two handshakes that cross undo each other for
5 s."""
NEW_SECOND_NUDGE = 0.5
"""The same for a node that has just started: the others may have tried to reach it before it was ready."""
MOVED_NUDGE = 0.3
"""The same for a tunnel with a new relay: the other end may not notice the change."""


class Nudges:
    """The schedule of one interface. Times are monotonic seconds."""

    def __init__(self, slack: Slack[bytes]) -> None:
        self._slack = slack
        self._first: dict[bytes, float] = {}
        """When to nudge each peer."""
        self._second: dict[bytes, float] = {}
        """The same for peers that are only nudged if they have not shaken hands by then."""
        self._rests_until = 0.0

    def new(self, keys: Iterable[bytes], target: DeviceState, now: float, wait: float = SECOND_NUDGE) -> None:
        """These peers are new on the interface. `wait`: seconds that the other end has to start where it should, on a
        fast line."""
        for key in keys:
            # A client's keep-alive has already started a handshake, maybe before the peer knew the client.
            if target.public_key < key and not target.peers[key].keepalive:
                self._first[key] = now
            else:
                self._second[key] = now + wait + self._slack.of(key)

    def again(self, keys: Iterable[bytes], now: float) -> None:
        """Nudge these peers again, because their tunnels may be broken."""
        self._first |= dict.fromkeys(keys, now)

    def due(self, now: float) -> tuple[list[bytes], list[bytes]]:
        """Returns the peers to nudge now, and the peers to nudge only if they have never shaken hands."""
        first = _take(self._first, now, NUDGES)
        second = _take(self._second, now, NUDGES - len(first))
        if len(first) + len(second) == NUDGES:
            self._rests_until = now + NUDGE_EVERY
        return first, second

    def next_look(self) -> float | None:
        soonest = min((*self._first.values(), *self._second.values()), default=None)
        return max(soonest, self._rests_until) if soonest is not None else None


def _take(waiting: dict[bytes, float], now: float, most: int) -> list[bytes]:
    """Removes and returns peers that are due."""
    due = [key for key, at in waiting.items() if at <= now][:most]
    for key in due:
        del waiting[key]
    return due
