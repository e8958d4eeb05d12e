"""Finds the path MTU to one member by probing, as in RFC 8899 (packetization layer path MTU discovery).

Some links silently drop packets above their MTU. Then small packets arrive, but every download hangs. So probes of
known sizes are sent, and the largest one that is answered counts. The result may be too small for any tunnel.

Random loss must not lower it. So a size that was missed is probed many times, and for longer if smaller probes are
lost, too.
"""

from enum import Enum, auto
from math import inf

from smeg.model.tunnels.interface import MIN_MTU
from smeg.util.schedule import Schedule

SMALL_PROBE = 64
"""Bytes of a packet that gets through on every path that works."""
STEP_BYTES = 20
"""The difference between two sizes that are probed."""
ANSWER_TIMEOUT = 1.0
"""Seconds to wait for an answer. On a slow link it is twice the round-trip time."""
RETRIES = 2
"""Rounds that have to repeat a miss before the size is lowered."""
CONGESTED_RETRIES = 6
"""The same on a path that loses packets at random, or on which a round trip takes longer than `ANSWER_TIMEOUT`. The
reason for that may be a full queue, which drops large packets and still has room for small ones."""
COPIES = 8
"""The extra probes of the current size in a retry. If half of all probes are lost, `RETRIES` rounds lose all of these
once in 65,000 times."""
CHECK_INTERVAL = 15.0
"""Seconds between two checks whether packets of the found size still get through."""
RAISE_INTERVAL = 600.0
"""Seconds until larger packets are tried again (PMTU_RAISE_TIMER)."""


class _Round(Enum):
    ROUTINE = auto()
    """Probes only the current size, every `CHECK_INTERVAL`."""
    CONFIRMATION = auto()
    """Adds a small probe, which tells an outage from a low MTU. It is the first round, and repeats during an outage."""
    FULL_SEARCH = auto()
    """Probes all sizes: after a miss, and every `RAISE_INTERVAL` while the size is reduced."""


class PathMtuSearch:
    """The search for one member. Times are monotonic seconds."""

    def __init__(self, mtu: int) -> None:
        self.size = mtu
        """The largest packet that gets through, in bytes. `SMALL_PROBE` if not even `MIN_MTU` does."""
        self.round_trip = 0.0
        """The round-trip time of small packets in seconds. The caller keeps it up to date."""
        self._mtu = mtu
        self._round: _Round | None = None
        """The kind of the latest round. None before the first."""
        self._next_step_at = -inf
        """When to send the next round of probes or, after sending, when to evaluate the answers."""
        self._sent_at: float | None = None
        """When the packets were sent whose answers are awaited."""
        self._answered: set[int] = set()
        self._misses = 0
        """Rounds in a row without an answer at the current size."""
        self._largest_in_retries = 0
        """The largest probe that was answered in those rounds."""
        self._got_no_answer = False
        """Whether not even a small probe was answered in the last round."""
        self._raise_at = inf

    @property
    def is_searching(self) -> bool:
        return self._sent_at is not None or self._round is None

    def restart(self) -> None:
        """Measure again, because the path is used again or has changed. A reduced size counts as a first miss."""
        self._round = None
        self._next_step_at = -inf
        self._sent_at = None
        self._misses = 1 if self.size < self._mtu else 0
        self._largest_in_retries = 0
        self._got_no_answer = False
        self.size = max(self.size, MIN_MTU)

    def take_due(self, schedule: Schedule) -> list[int]:
        """Evaluate the last round of probes if it is over, and return the sizes of the probes to send now."""
        now = schedule.now
        if self._sent_at is not None and schedule.is_due(self._next_step_at):
            self._evaluate(now)
        if not schedule.is_due(self._next_step_at):
            return []

        self._round = self._next_round(now)
        self._sent_at = now
        self._next_step_at = now + max(ANSWER_TIMEOUT, 2 * self.round_trip)
        self._answered.clear()

        if self._round is _Round.FULL_SEARCH:
            copies = [self.size] * COPIES if self._misses else []
            # The copies come last, so that a short queue drops them and not the other sizes.
            return [*self._large_sizes(), *copies, SMALL_PROBE]
        return [self.size] if self._round is _Round.ROUTINE else [self.size, SMALL_PROBE]

    def _large_sizes(self) -> list[int]:
        return [*range(MIN_MTU, self._mtu, STEP_BYTES), self._mtu]

    def _next_round(self, now: float) -> _Round:
        is_outage = self._got_no_answer and self.size == self._mtu
        may_be_too_large = self._misses > 0 and not is_outage
        if may_be_too_large or now >= self._raise_at:
            return _Round.FULL_SEARCH
        if self._round is None or self._misses:
            return _Round.CONFIRMATION
        return _Round.ROUTINE

    def note_answer(self, size: int, sent_at: float) -> None:
        """Record a reply. A small probe counts only if it was sent after the large ones, which may just be queued."""
        was_sent_after_large = self._sent_at is not None and sent_at >= self._sent_at
        if size != SMALL_PROBE or was_sent_after_large:
            self._answered.add(size)

    def _evaluate(self, now: float) -> None:
        self._sent_at = None
        largest = max(self._answered, default=0)
        # An outage may have ended after the large packets were sent, and before a small packet was.
        outage_just_ended = self._got_no_answer and largest == SMALL_PROBE
        self._got_no_answer = not self._answered and self._round is not _Round.ROUTINE

        may_retry = outage_just_ended or self._misses < self._retries(largest)
        if largest < self.size and may_retry:
            self._misses += 1
            self._largest_in_retries = max(self._largest_in_retries, largest)
            return  # `_next_step_at` has passed, so the next round follows at once.

        largest = max(largest, self._largest_in_retries)
        self._misses = self._largest_in_retries = 0
        self._next_step_at = now + CHECK_INTERVAL
        if not self._answered:
            return  # Not even a small packet got through, so the size is not the reason.

        has_tried_to_raise = self._round is _Round.FULL_SEARCH and now >= self._raise_at
        if largest != self.size or has_tried_to_raise:
            self._raise_at = now + RAISE_INTERVAL if largest < self._mtu else inf
        self.size = largest

    def _retries(self, largest: int) -> int:
        """How many rounds have to repeat a lower result. `largest` was answered in the last round."""
        is_slow = self.round_trip > ANSWER_TIMEOUT
        known_to_fit = max(largest, self._largest_in_retries)
        fitting = {size for size in (SMALL_PROBE, *self._large_sizes()) if size <= known_to_fit}
        loses_at_random = not fitting <= self._answered
        return CONGESTED_RETRIES if is_slow or loses_at_random else RETRIES
