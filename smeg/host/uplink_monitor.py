"""Notices from the traffic of an exit's users that the internet does not answer.

Dead servers say nothing about the internet, however many a user tries. So the packet path remembers which destinations
have answered lately, and counts the requests to these *known* destinations in groups, by the last bits of the address.
Several groups have to go unanswered. Only 16 or 24 bits of each address are kept, so no destination is recorded.
"""

from __future__ import annotations

from collections import Counter
from math import inf

from smeg.backoff import Backoff
from smeg.host.nft_text import FAMILIES, MESHES, RECENT_SECONDS, Chains

SILENT_SECONDS = 10.0
"""Requests have to go on for so long, without any answer to any user."""
MIN_DESTINATIONS = 3
FORGET_SECONDS, LONGEST_FORGET_SECONDS = 60.0, 900.0
"""The silence is forgotten so long after the last request, because an exit without users cannot see that it is over.
The time doubles whenever the users come back in vain."""
_GROUPS = tuple(f"internet_requests{number}" for number in range(8))
_KNOWN_GROUPS = tuple(f"known_{name}" for name in _GROUPS)
_ANSWERS = "internet_answers"
_KEPT_BITS = {4: "0.0.255.255", 6: "0:ff:ff::ff"}


def counting_chains() -> Chains:
    yield "count_known_destinations", "", _counting_rules(_KNOWN_GROUPS)
    known = [f"{_part('daddr', family)} @answered{family} jump count_known_destinations" for family in FAMILIES]
    yield "count_destinations", "", [*_counting_rules(_GROUPS), *known]
    request = f"ct state new iifname {MESHES} daddr != @near"
    leaving = f"{request} oifname != {MESHES} jump count_destinations"
    yield "count_internet_requests", f"filter hook forward priority {2**31 - 1}", [leaving]
    # Without a route, no destination can answer. But many exits have none for IPv6, and their users fall back to IPv4.
    without_route = f"meta nfproto ipv4 {request} fib daddr . mark oif missing fib daddr type != local"
    counting = f"{without_route} jump count_known_destinations"
    yield "count_without_route", "filter hook prerouting priority filter", [counting]
    # A connection is assured after its first packets, so the packets of a download cost nothing here.
    remembering = [f"update @answered{family} {{ {_part('saddr', family)} }}" for family in FAMILIES]
    yield "remember_answers", "", ["ct status assured return", *remembering]
    answer = f"ct state established ct direction reply oifname {MESHES} saddr != @near counter name {_ANSWERS}"
    yield "count_internet_answers", "filter hook forward priority -9", [f"{answer} jump remember_answers"]


def _part(field: str, family: int) -> str:
    return f"{FAMILIES[family]} {field} & {_KEPT_BITS[family]}"


def _counting_rules(groups: tuple[str, ...]) -> list[str]:
    return [
        f"{header} daddr & {zeros}{len(groups) - 1} == {zeros}{number} counter name {name}"
        for header, zeros in (("ip", "0.0.0."), ("ip6", "::"))
        for number, name in enumerate(groups)
    ]


class UplinkMonitor:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self.is_down = False
        self._unanswered: set[str] = set()
        self._first_at = self._last_at = 0.0
        self._answered_at = -inf
        self._backoff = Backoff(first=FORGET_SECONDS, longest=LONGEST_FORGET_SECONDS, calm=4 * LONGEST_FORGET_SECONDS)
        self._forget_after = FORGET_SECONDS

    def record(self, new: Counter[str], now: float) -> None:
        """`new` has the packets of each counter since the last call."""
        if new[_ANSWERS] or now >= self._last_at + self._forget_after:
            self.forget()
        if new[_ANSWERS]:
            self._answered_at = now
            self._backoff.succeeded()
        elif groups := self._telling_groups(new, now):
            self._first_at, self._last_at = self._first_at if self._unanswered else now, now
            self._unanswered |= groups
            if self._are_enough() and now - self._first_at >= SILENT_SECONDS and not self.is_down:
                self.is_down, self._forget_after = True, self._backoff.failed(now)

    def forget(self) -> None:
        """The requests so far no longer count."""
        self.is_down, self._unanswered, self._forget_after = False, set(), FORGET_SECONDS

    def _telling_groups(self, new: Counter[str], now: float) -> set[str]:
        """Unknown destinations begin a silence only while there is no known destination. Then all groups are needed."""
        knows_none = now - self._answered_at > RECENT_SECONDS
        return {name for name in (*_KNOWN_GROUPS, *(_GROUPS if knows_none or self.is_down else ())) if new[name]}

    def _are_enough(self) -> bool:
        known = self._unanswered.intersection(_KNOWN_GROUPS)
        return len(known) >= MIN_DESTINATIONS or self._unanswered.issuperset(_GROUPS)
