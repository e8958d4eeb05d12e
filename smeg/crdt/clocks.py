"""Estimates the offset of this host's wall clock from the median of the members' clocks.

Members send their time when they begin an anti-entropy round. A large offset is reported to the user, because
certificates and tokens expire by the uncorrected clock. Settings (`setting_timers.py`) and garbage collection
(`gc_driver.py`) use the corrected time.
"""

from math import inf
from statistics import median_high, median_low

from msgspec import Struct

from smeg.documents.certificates import MAX_TIME
from smeg.documents.keys import NodeKey
from smeg.errors import Problem, RemoteError
from smeg.problems.clock_check import TOLERATED_SKEW_SECONDS, skew_text
from smeg.problems.daemon import CLOCK_DIFFERS
from smeg.wire.payloads import PayloadKind, expect, pack

MAX_SAMPLES = 16
SAMPLE_LIFETIME_SECONDS = 3600.0
IGNORED_ERROR = 3
"""Offsets of up to this many seconds are attributed to rounding and link latency."""
QUEUE_DRAIN_SECONDS = 10.0
"""After a suspend, the messages that were queued in the sockets are read within this time."""
_TIMESTAMP_BYTES = 8


def time_payload(wall: int) -> bytes:
    """The payload with the time on this host, in seconds since 1970."""
    return pack(PayloadKind.CLOCK, [wall.to_bytes(_TIMESTAMP_BYTES, "big")])


def _median_nearest_zero(offsets: list[int]) -> int:
    """The value between the two medians that is nearest to 0. It is 0 unless most offsets have the same sign."""
    low = median_low(offsets)
    high = median_high(offsets)
    if low > 0:
        return low
    if high < 0:
        return high
    return 0


class _Sample(Struct, frozen=True):
    received_at: float
    ahead: int
    """Seconds by which this host's clock was ahead of the other member's."""


class ClockOffset(Struct, frozen=True):
    """Seconds by which this host's clock is ahead of the median of all known clocks, its own included. An even number
    of clocks has two medians."""

    estimate: int = 0
    """The offset from the median that is nearer to this host's clock."""
    upper_bound: int = 0
    """The offset from the median that shows the earlier time."""
    is_checked: bool = False
    """Whether the estimate is reliable: both medians agree, or no more samples can be expected."""


class Clocks:
    """Samples the members' clocks. In all methods `wall` is in seconds since 1970, and `now` in monotonic seconds."""

    def __init__(self) -> None:
        self._samples: dict[NodeKey, _Sample] = {}
        """By member, the oldest first."""
        self._wall_at_zero = 0.0
        """The wall time at monotonic time 0. It changes when the wall clock is set."""
        self.problem: Problem | None = None
        """Set while this host's clock is wrong."""
        self._had_several_samples = False
        self._woke_at = -inf

    def host_woke(self, now: float) -> None:
        """Discard the samples after a suspend: timestamps queued during it would make this clock seem ahead."""
        self._woke_at = now
        self._samples.clear()
        self.problem = None

    def compare(self, sender: NodeKey, items: list[bytes], wall: int, now: float) -> None:
        """Add a sample from a member's `CLOCK` payload, and update `problem`. Raises `RemoteError`."""
        (encoded,) = expect(items, _TIMESTAMP_BYTES)
        theirs = int.from_bytes(encoded, "big")
        if theirs > MAX_TIME:
            raise RemoteError("malformed", "the time is out of range")

        if now < self._woke_at + QUEUE_DRAIN_SECONDS:
            return
        if self._was_clock_set(wall, now):
            self._wall_at_zero = wall - now
            self._samples = {}
            self.problem = None

        self._samples.pop(sender, None)  # The sender moves to the end of the order.
        self._samples[sender] = _Sample(now, wall - theirs)
        newest = list(self._samples.items())[-MAX_SAMPLES:]
        self._samples = {node: sample for node, sample in newest if sample.received_at > now - SAMPLE_LIFETIME_SECONDS}
        self._update_problem()

    def offset(self, wall: int, now: float, other_members: int) -> ClockOffset:
        """Estimate the offset from the current samples. Zero and unchecked if there are none."""
        if not self._samples or self._was_clock_set(wall, now):
            return ClockOffset()

        offsets = [0]  # This host's own clock counts, too.
        for sample in self._samples.values():
            offsets.append(sample.ahead if abs(sample.ahead) > IGNORED_ERROR else 0)

        low = median_low(offsets)
        high = median_high(offsets)
        medians_agree = high - low <= TOLERATED_SKEW_SECONDS
        has_all_samples = len(self._samples) >= min(other_members, MAX_SAMPLES)
        is_checked = medians_agree or has_all_samples
        return ClockOffset(estimate=_median_nearest_zero(offsets), upper_bound=high, is_checked=is_checked)

    def _was_clock_set(self, wall: int, now: float) -> bool:
        """Whether this host's clock has jumped, which voids all samples."""
        return abs(wall - now - self._wall_at_zero) > TOLERATED_SKEW_SECONDS

    def _update_problem(self) -> None:
        ahead = _median_nearest_zero([sample.ahead for sample in self._samples.values()])
        has_several_samples = len(self._samples) > 1
        if abs(ahead) <= TOLERATED_SKEW_SECONDS:
            self.problem = None
        elif self.problem is None or has_several_samples != self._had_several_samples:
            self.problem = _skew_problem(ahead, has_several_samples)
        self._had_several_samples = has_several_samples


def _skew_problem(ahead: int, has_several_samples: bool) -> Problem:
    difference = f"this host's clock is {skew_text(ahead)}, compared with"
    if has_several_samples:
        return CLOCK_DIFFERS.problem(f"{difference} those of most other members", correction=f"{-ahead:+d}")
    return CLOCK_DIFFERS.problem(f"{difference} that of another member", "undecided")
