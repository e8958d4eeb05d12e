"""Decides when the rounds of `reachability` change the accepted outcome, and when the next round begins.

| The change | Rounds that have to agree |
|---|---|
| The node can be dialled after all. | two, a second apart |
| Nobody has dialled the node at its present endpoints, and its WireGuard does not answer, as behind a NAT. | the same |
| Testers outside have dialled the node there before, or only its gossip port fails. | four, over at least 35 s |

On a bad line, rounds that are a second apart fail together, and one lost packet can make a TCP connection too late.
Each further change has to wait longer, up to an hour.
"""

from __future__ import annotations

from math import inf

from smeg.backoff import Backoff
from smeg.local.connectivity.dial_backs import Outcome

QUICK_PAUSES = (1.0,)
"""Seconds between the rounds that have to contradict the accepted outcome."""
CAUTIOUS_PAUSES = (5.0, 10.0, 20.0)
"""The same if a bad line may be the reason for the failures."""
RETRIES = 4
"""How often an inconclusive round is repeated while a change is likely."""
RETRY_AFTER = 5.0
FIRST_INTERVAL = 30.0
"""Seconds between two rounds after a start, or after the endpoints have changed."""
INTERVAL_GROWTH = 4
"""The factor by which the interval grows after each round that changes nothing."""
LONGEST_INTERVAL = 900.0
FIRST_HOLD = 30.0
"""Seconds from one change until the next is allowed. The time doubles with each change."""
LONGEST_HOLD = 3600.0
HOLD_RESET_AFTER = 4 * LONGEST_HOLD
"""Seconds without a change after which the next change counts as the first."""


class Hysteresis:
    def __init__(self) -> None:
        self.accepted = Outcome.DIALLABLE
        self.is_proven = False
        """Whether the accepted outcome is that the node can be dialled, and testers outside its network have dialled it
        at its present endpoints."""
        self._contradictions = 0
        """Consecutive rounds that would change the role."""
        self._retries_left = 0
        self._held_until = -inf
        self._hold_backoff = Backoff(None, FIRST_HOLD, LONGEST_HOLD, HOLD_RESET_AFTER)
        self._interval = FIRST_INTERVAL

    def endpoints_changed(self) -> None:
        """The accepted outcome may be outdated, so the next change does not have to wait."""
        self.is_proven = False
        self._held_until = -inf
        self._interval = FIRST_INTERVAL
        self._contradictions = 0
        self._retries_left = RETRIES

    def count_round(self, outcome: Outcome | None, now: float, from_outside: bool = True) -> float:
        """`outcome` is None if the round was inconclusive. Returns the seconds until the next round."""
        wait = self._count(outcome, now)
        self.is_proven = self.accepted is Outcome.DIALLABLE and (
            self.is_proven or (from_outside and outcome is Outcome.DIALLABLE)
        )
        return wait

    def _count(self, outcome: Outcome | None, now: float) -> float:
        if outcome is None and self._retries_left:
            self._retries_left -= 1
            return RETRY_AFTER
        if outcome is None or (outcome is Outcome.DIALLABLE) == (self.accepted is Outcome.DIALLABLE):
            self._contradictions = self._retries_left = 0
            interval = self._interval
            self._interval = min(INTERVAL_GROWTH * interval, LONGEST_INTERVAL)
            return interval
        self._contradictions += 1
        self._retries_left = RETRIES
        pauses = CAUTIOUS_PAUSES if self.is_proven or outcome is Outcome.NO_TCP else QUICK_PAUSES
        if self._contradictions <= len(pauses):
            return max(pauses[self._contradictions - 1], self._held_until - now)
        if now < self._held_until:
            return self._held_until - now
        self.accepted = outcome
        self._contradictions = self._retries_left = 0
        self._interval = self._hold_backoff.failed(now)
        self._held_until = now + self._interval
        return self._interval
