"""Detects passively, from the traffic of an exit node's users, that its uplink is down.

Requests to dead servers prove nothing about the uplink. So nftables remembers the destinations that answered recently,
and counts the requests to these *known* destinations in buckets, by the last bits of the address. Several buckets have
to go without an answer. For privacy, only 16 or 24 bits of each address are stored.
"""

from collections import Counter
from math import inf

from smeg.model.host_setup.nft_text import FAMILIES, MESHES, NO_HOOK, RECENT_SECONDS, Chains
from smeg.util.backoff import Backoff

SILENT_SECONDS = 10.0
"""The uplink counts as down after requests have continued this long without an answer to any user."""
MIN_KNOWN_BUCKETS = 3
EXPIRY_SECONDS = 60.0
"""The failure expires this long after the last request, because an exit node without users cannot see a recovery. The
time doubles whenever the users return and still get no answer."""
MAX_EXPIRY_SECONDS = 900.0
_BUCKETS = tuple(f"internet_requests{number}" for number in range(8))
_KNOWN_BUCKETS = tuple(f"known_{name}" for name in _BUCKETS)
_ANSWERS = "internet_answers"
_BEFORE_FIREWALLS, _AFTER_ALL_FIREWALLS = -9, 2**31 - 1  # Hook priorities: a firewall's drop is no uplink failure.
_KEPT_BITS = {4: "0.0.255.255", 6: "0:ff:ff::ff"}


def counting_chains() -> Chains:
    """The name, hook and rules of each chain. The set `@near` has the local networks, which need no uplink, and
    `@answered4` and `@answered6` the known destinations. `nft_text.py` expands a bare `daddr` or `saddr` per family."""
    yield "count_known_destinations", NO_HOOK, _counting_rules(_KNOWN_BUCKETS)
    if_known = [f"{_masked('daddr', family)} @answered{family} jump count_known_destinations" for family in FAMILIES]
    yield "count_destinations", NO_HOOK, [*_counting_rules(_BUCKETS), *if_known]

    request = f"ct state new iifname {MESHES} daddr != @near"
    count_request = f"{request} oifname != {MESHES} jump count_destinations"
    yield "count_internet_requests", f"filter hook forward priority {_AFTER_ALL_FIREWALLS}", [count_request]

    # Without a route, no answer can come. But many exit nodes have none for IPv6, and their users fall back to IPv4.
    without_route = f"meta nfproto ipv4 {request} fib daddr . mark oif missing fib daddr type != local"
    count_unroutable = f"{without_route} jump count_known_destinations"
    yield "count_without_route", "filter hook prerouting priority filter + 40", [count_unroutable]

    # A connection is assured after its first packets, so the packets of a download cost nothing here.
    remember_source = [f"update @answered{family} {{ {_masked('saddr', family)} }}" for family in FAMILIES]
    yield "remember_answers", NO_HOOK, ["ct status assured return", *remember_source]
    from_internet = f"ct state established ct direction reply oifname {MESHES} saddr != @near"
    answer = f"{from_internet} counter name {_ANSWERS} jump remember_answers"
    yield "count_internet_answers", f"filter hook forward priority {_BEFORE_FIREWALLS}", [answer]


def _masked(field: str, family: int) -> str:
    return f"{FAMILIES[family]} {field} & {_KEPT_BITS[family]}"


def _counting_rules(buckets: tuple[str, ...]) -> list[str]:
    return [
        f"{header} daddr & {zeros}{len(buckets) - 1} == {zeros}{number} counter name {name}"
        for header, zeros in (("ip", "0.0.0."), ("ip6", "::"))
        for number, name in enumerate(buckets)
    ]


class UplinkMonitor:
    """Decides from the counters whether the uplink `is_down`. Times are monotonic seconds."""

    def __init__(self) -> None:
        self.is_down = False
        self._unanswered_buckets: set[str] = set()
        self._first_at = self._last_at = 0.0  # Of the unanswered requests.
        self._answered_at = -inf
        self._backoff = Backoff(first=EXPIRY_SECONDS, longest=MAX_EXPIRY_SECONDS, reset_after=4 * MAX_EXPIRY_SECONDS)
        self._expires_after = EXPIRY_SECONDS

    def record(self, increments: Counter[str], now: float) -> None:
        """`increments` has the growth of each nftables counter since the last call."""
        if increments[_ANSWERS]:
            self.reset()
            self._answered_at = now
            self._backoff.succeeded()
            return
        if now >= self._last_at + self._expires_after:
            self.reset()

        buckets = self._relevant_buckets(increments, now)
        if not buckets:
            return
        if not self._unanswered_buckets:
            self._first_at = now
        self._last_at = now
        self._unanswered_buckets |= buckets

        is_silent = self._has_enough_buckets() and now - self._first_at >= SILENT_SECONDS
        if is_silent and not self.is_down:
            self.is_down = True
            self._expires_after = self._backoff.failed(now)

    def reset(self) -> None:
        """Discard the unanswered requests so far, and consider the uplink up."""
        self.is_down = False
        self._unanswered_buckets = set()
        self._expires_after = EXPIRY_SECONDS

    def _relevant_buckets(self, increments: Counter[str], now: float) -> set[str]:
        """The buckets with new requests. Unknown destinations count only if none is known, or the uplink is down."""
        knows_none = now - self._answered_at > RECENT_SECONDS
        of_any_destination = _BUCKETS if knows_none or self.is_down else ()
        return {name for name in (*_KNOWN_BUCKETS, *of_any_destination) if increments[name]}

    def _has_enough_buckets(self) -> bool:
        known = self._unanswered_buckets.intersection(_KNOWN_BUCKETS)
        return len(known) >= MIN_KNOWN_BUCKETS or self._unanswered_buckets.issuperset(_BUCKETS)
