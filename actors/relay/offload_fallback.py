"""Decides for which pairs of members the daemon forwards all packets, because the kernel seems to lose them.

The relay cannot see whether offloaded packets arrive: a filter may drop them on their way out. But the two ends notice
the silence, and make a new handshake, which the daemon forwards. So if a pair replaces a session soon after its
offload, the pair *falls back* to the daemon for a while. Its next session after that is a *trial* of the kernel.

Restarts, roaming and outages cause early handshakes, too. A needless fallback only costs CPU time, so any early
handshake begins one. But only those without another explanation count as *failures*, which lengthen the fallback and
are reported. Throughout, `ends` are the WireGuard keys of a pair, and times are monotonic seconds.
"""

from collections.abc import Container
from math import inf

from msgspec import Struct

EARLY_HANDSHAKE = 20.0
"""Seconds after an offload within which a new handshake suggests that the kernel loses the packets."""
SILENCE_NOTICED_AFTER = 1.5
"""No member notices a silence in fewer seconds. An earlier handshake has another cause, as when both ends begin one."""
FIRST_FALLBACK = 100.0
"""Seconds of the first fallback. WireGuard rekeys after 120 s, so the trial is the next regular session."""
FALLBACK_FACTOR = 4
LONGEST_FALLBACK = 3600.0
REPORTED_FAILURES = 2
"""So many failures in a row are reported. A pair with an end behind another relay needs one more, because this relay
sees neither the restarts nor the moves of that end."""


class _Fallback(Struct):
    seconds: float = 0.0
    until: float = -inf
    failures: int = 0
    used_until: float = -inf
    """When the pair's last session ends."""
    trial_ends_at: float = inf

    @property
    def ends_at(self) -> float:
        """When to forget the pair: it has passed its trial, or has left this relay."""
        return min(self.trial_ends_at, max(self.until, self.used_until))


class OffloadFallbacks:
    """Tracks the pairs that have fallen back to forwarding in userspace, with an exponential backoff for each."""

    def __init__(self) -> None:
        self._pairs: dict[frozenset[bytes], _Fallback] = {}

    def is_active(self, ends: frozenset[bytes], now: float) -> bool:
        return ends in self._pairs and now < self._pairs[ends].until

    def begin(self, ends: frozenset[bytes], now: float, *, is_failure: bool) -> None:
        """The pair has replaced an offloaded session early."""
        self.expire(now)
        pair = self._pairs.setdefault(ends, _Fallback())
        if is_failure:
            pair.failures += 1
            pair.seconds = min(FALLBACK_FACTOR * pair.seconds, LONGEST_FALLBACK)
        pair.seconds = max(pair.seconds, FIRST_FALLBACK)
        pair.until = now + pair.seconds
        pair.trial_ends_at = inf

    def note_daemon_failed(self, ends: frozenset[bytes], now: float) -> None:
        """The pair has also lost a session that the daemon forwarded. So the cause is not the kernel."""
        if (pair := self._pairs.get(ends)) is not None:
            pair.failures = 0
            pair.seconds = 0.0
            pair.until = min(pair.until, now + FIRST_FALLBACK)

    def note_offload(self, ends: frozenset[bytes], now: float) -> None:
        if (pair := self._pairs.get(ends)) is not None:
            pair.trial_ends_at = min(pair.trial_ends_at, now + EARLY_HANDSHAKE)

    def note_sessions_end(self, ends: frozenset[bytes], at: float) -> None:
        if (pair := self._pairs.get(ends)) is not None:
            pair.used_until = at

    def expire(self, now: float) -> None:
        self._pairs = {ends: pair for ends, pair in self._pairs.items() if now < pair.ends_at}

    def reported(self, neighbours: Container[bytes], now: float) -> dict[frozenset[bytes], float]:
        """The pairs in use for which the kernel has failed repeatedly, and until when that holds without news."""
        reported = {}
        for ends, pair in self._pairs.items():
            sees_both_ends = all(end in neighbours for end in ends)
            needed = REPORTED_FAILURES if sees_both_ends else REPORTED_FAILURES + 1
            until = min(pair.used_until, pair.trial_ends_at)
            if pair.failures >= needed and now < until:
                reported[ends] = until
        return reported
