"""Debounces the outcomes of the dial-back rounds (`reachability.py`), which test whether this node accepts inbound
connections, and schedules the next round.

The accepted outcome changes when two rounds, a second apart, contradict it. On a lossy link such rounds fail together,
and one lost packet can time out a TCP connection. So a failure needs four rounds over at least 35 s if only TCP fails,
or if members outside this network have reached the node at its current endpoints before.

After each change a hold-down timer blocks the next one. It doubles up to an hour, as in route flap damping.
"""

from math import inf

from actors.mesh.connectivity.dial_backs import Outcome
from smeg.util.backoff import Backoff

QUICK_PAUSES = (1.0,)
"""Seconds between the rounds that have to contradict the accepted outcome."""
CAUTIOUS_PAUSES = (5.0, 10.0, 20.0)
"""The same if packet loss may be the reason for the failures."""
RETRIES = 4
"""How often an inconclusive round is repeated while a change is likely."""
RETRY_AFTER = 5.0
FIRST_INTERVAL = 30.0
"""Seconds between two rounds after a start, or after the endpoints have changed."""
INTERVAL_GROWTH = 4
"""The factor by which the interval grows after each round that changes nothing."""
LONGEST_INTERVAL = 900.0
FIRST_HOLD_DOWN = 30.0
MAX_HOLD_DOWN = 3600.0
HOLD_RESET_AFTER = 4 * MAX_HOLD_DOWN
"""Seconds without a change after which the hold-down is reset."""


class Hysteresis:
    """Turns the outcomes of single rounds into the stable one, `accepted`."""

    def __init__(self) -> None:
        self.accepted = Outcome.DIALLABLE
        """Changes only between success and failure, not from one kind of failure to another."""
        self.is_proven = False
        """Whether the accepted outcome is `DIALLABLE`, confirmed from outside this network at the current endpoints."""
        self._contradictions = 0
        """Consecutive rounds that contradict the accepted outcome."""
        self._retries_left = 0
        self._held_until = -inf
        self._hold_backoff = Backoff(first=FIRST_HOLD_DOWN, longest=MAX_HOLD_DOWN, reset_after=HOLD_RESET_AFTER)
        self._interval = FIRST_INTERVAL

    def endpoints_changed(self) -> None:
        """Cancel the hold-down, because the accepted outcome may be outdated."""
        self.is_proven = False
        self._held_until = -inf
        self._interval = FIRST_INTERVAL
        self._contradictions = 0
        self._retries_left = RETRIES

    def count_round(self, outcome: Outcome | None, now: float, from_outside: bool = True) -> float:
        """Apply the outcome of a round (None if inconclusive). Returns the seconds until the next round."""
        wait = self._apply_outcome(outcome, now)
        is_proof = from_outside and outcome is Outcome.DIALLABLE
        self.is_proven = self.accepted is Outcome.DIALLABLE and (self.is_proven or is_proof)
        return wait

    def _apply_outcome(self, outcome: Outcome | None, now: float) -> float:
        if outcome is None and self._retries_left:
            self._retries_left -= 1
            return RETRY_AFTER
        succeeded = outcome is Outcome.DIALLABLE
        was_diallable = self.accepted is Outcome.DIALLABLE
        if outcome is not None and succeeded != was_diallable:
            return self._count_contradiction(outcome, now)
        self._contradictions = self._retries_left = 0
        interval = self._interval
        self._interval = min(INTERVAL_GROWTH * interval, LONGEST_INTERVAL)
        return interval

    def _count_contradiction(self, outcome: Outcome, now: float) -> float:
        self._contradictions += 1
        self._retries_left = RETRIES
        pauses = CAUTIOUS_PAUSES if self.is_proven or outcome is Outcome.NO_TCP else QUICK_PAUSES
        if self._contradictions <= len(pauses):
            return max(pauses[self._contradictions - 1], self._held_until - now)
        if now < self._held_until:
            return self._held_until - now
        # Accept the change, and test again when the next hold-down ends.
        self.accepted = outcome
        self._contradictions = self._retries_left = 0
        self._interval = self._hold_backoff.failed(now)
        self._held_until = now + self._interval
        return self._interval
