"""Notices from the traffic of an exit's users that the internet does not answer.

One dead server says nothing about the internet. So the packet path counts requests in groups, by the last bits of their
destination, and several groups have to go unanswered. No destination is recorded.
"""

from __future__ import annotations

from collections import Counter

from smeg.backoff import Backoff
from smeg.host.nft_text import MESHES, Chains

SILENT_SECONDS = 10.0
"""Requests have to go on for so long, without any answer to any user."""
MIN_DESTINATIONS = 3
FORGET_SECONDS, LONGEST_FORGET_SECONDS = 60.0, 900.0
"""The silence is forgotten so long after the last request, because an exit without users cannot see that it is over.
The time doubles whenever the users come back in vain."""
_GROUPS = tuple(f"internet_requests{number}" for number in range(8))
_ANSWERS = "internet_answers"


def counting_chains() -> Chains:
    mask = len(_GROUPS) - 1
    rules = [
        f"{header} daddr & {zeros}{mask} == {zeros}{number} counter name {name}"
        for header, zeros in (("ip", "0.0.0."), ("ip6", "::"))
        for number, name in enumerate(_GROUPS)
    ]
    yield "count_destinations", "", rules
    request = f"ct state new iifname {MESHES} daddr != @near"
    leaving = f"{request} oifname != {MESHES} jump count_destinations"
    yield "count_internet_requests", f"filter hook forward priority {2**31 - 1}", [leaving]
    # Many exits have no route for IPv6, and their users fall back to IPv4.
    without_route = (
        f"meta nfproto ipv4 {request} fib daddr . mark oif missing fib daddr type != local jump count_destinations"
    )
    yield "count_without_route", "filter hook prerouting priority filter", [without_route]
    answer = f"ct state established ct direction reply oifname {MESHES} saddr != @near counter name {_ANSWERS}"
    yield "count_internet_answers", "filter hook forward priority -9", [answer]


class InternetSilence:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self.is_lasting = False
        self._unanswered: set[str] = set()
        self._first_at = self._last_at = 0.0
        self._backoff = Backoff(first=FORGET_SECONDS, longest=LONGEST_FORGET_SECONDS, calm=4 * LONGEST_FORGET_SECONDS)
        self._forget_after = FORGET_SECONDS

    def record(self, new: Counter[str], now: float) -> None:
        """`new` has the packets of each counter since the last call."""
        if new[_ANSWERS] or now >= self._last_at + self._forget_after:
            self.is_lasting, self._unanswered, self._forget_after = False, set(), FORGET_SECONDS
        if new[_ANSWERS]:
            self._backoff.succeeded()
        elif groups := {name for name in _GROUPS if new[name]}:
            self._first_at, self._last_at = self._first_at if self._unanswered else now, now
            self._unanswered |= groups
            is_enough = len(self._unanswered) >= MIN_DESTINATIONS and now - self._first_at >= SILENT_SECONDS
            if is_enough and not self.is_lasting:
                self.is_lasting, self._forget_after = True, self._backoff.failed(now)
