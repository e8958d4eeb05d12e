"""Detects that a foreign firewall drops mesh traffic, whichever firewall that is.

nftables counters count the traffic at four priorities of the input, output and forward hooks. smegmesh has no chain
between the first two counters or between the last two, so packets that vanish there were dropped by a foreign chain.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import product

from msgspec import Struct

from smeg.errors import Problem
from smeg.host.nft_text import MESHES, Chains, only
from smeg.host.own_pings import ECHO_ID
from smeg.problems.host import FORWARDING_DROPPED, INBOUND_DROPPED, OWN_TRAFFIC_DROPPED
from smeg.problems.kind import DEFAULT_REMEDY, ProblemKind

NOTHING_PASSES_SECONDS = 10.0
"""The minimum time from the first drop until it is reported, with no packet passing meanwhile."""
DROPPING_SECONDS = 4.0
"""The minimum time from the first drop to the last. A firewall that is being reloaded drops packets for a moment."""
EXPIRY_SECONDS = 60.0
"""The problem clears this long after the last drop, even if no packet has passed."""
_POINTS = {"entered": -9, "before_rules": 4, "after_rules": 11, "passed": 2**31 - 1}
"""The hook priority of each counter. The tables with the meshes' access rules filter at 5 and at 10."""
_SKIP_OWN_PINGS = f"icmpv6 type {{ echo-request, echo-reply }} icmpv6 id {ECHO_ID} accept"
_NOT_COUNTED = {
    "input": (f"iifname != {MESHES} accept", _SKIP_OWN_PINGS),
    "output": (f"oifname != {MESHES} accept", _SKIP_OWN_PINGS),
    "forward": (),
}
ListSuspectChains = Callable[[str, Collection[int]], Sequence[str]]
"""Returns the commands that list the chains which can drop packets of these families at this hook."""


class _Flow(Struct, frozen=True):
    name: str
    hook: str
    selector: str
    kind: ProblemKind
    description: str

    def counter(self, family: int, point: str) -> str:
        return f"{self.name}{family}_{point}"


_REQUEST, _REPLY = "ct direction original", "ct direction reply"
_FORWARDED = "that this host forwards for members"
_FLOWS = (
    _Flow("requests", "forward", f"iifname {MESHES} {_REQUEST}", FORWARDING_DROPPED, f"requests {_FORWARDED}"),
    _Flow("answers", "forward", f"oifname {MESHES} {_REPLY}", FORWARDING_DROPPED, f"answers {_FORWARDED}"),
    _Flow("requests_out", "output", _REQUEST, OWN_TRAFFIC_DROPPED, "requests of this host into the meshes"),
    _Flow("answers_in", "input", _REPLY, OWN_TRAFFIC_DROPPED, "answers from the meshes to this host"),
    _Flow("answers_out", "output", _REPLY, OWN_TRAFFIC_DROPPED, "answers of this host to members"),
    _Flow("requests_in", "input", _REQUEST, INBOUND_DROPPED, "requests of members to this host"),
)


def counting_chains(hook: str) -> Chains:
    flows = [flow for flow in _FLOWS if flow.hook == hook]
    for point, priority in _POINTS.items():
        rules = (
            f"{only(family)} {flow.selector} counter name {flow.counter(family, point)}"
            for flow, family in product(flows, (4, 6))
        )
        yield f"count_{hook}_{point}", f"filter hook {hook} priority {priority}", [*_NOT_COUNTED[hook], *rules]


class DropMonitor:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._drops: dict[tuple[_Flow, int], tuple[float, float]] = {}
        """By flow and family, the times of the first and the last drop since a packet has passed."""

    def record(self, increments: Counter[str], now: float) -> None:
        """`increments` has the growth of each counter since the last call."""
        for flow, family in product(_FLOWS, (4, 6)) if increments else list(self._drops):
            entered, before_rules, after_rules, passed = (increments[flow.counter(family, point)] for point in _POINTS)
            first, last = self._drops.get((flow, family), (now, now))
            if not passed and (after_rules or (entered and not before_rules)):
                self._drops[flow, family] = first, now
            elif passed or now >= last + EXPIRY_SECONDS:
                self._drops.pop((flow, family), None)

    def problems(self, list_suspects: ListSuspectChains, now: float) -> Iterator[Problem]:
        if not self._drops:
            return
        for flow in _FLOWS:
            if families := [family for family in (4, 6) if self._is_persistent(flow, family, now)]:
                versions = " and ".join(f"IPv{family}" for family in families)
                message = f"another firewall drops the {versions} {flow.description}"
                commands = ", ".join(f"`{each}`" for each in list_suspects(flow.hook, families))
                remedy = "suspects" if commands else DEFAULT_REMEDY
                yield flow.kind.problem(message, remedy, commands=commands, hook=flow.hook)

    def _is_persistent(self, flow: _Flow, family: int, now: float) -> bool:
        first, last = self._drops.get((flow, family), (now, now))
        return last - first >= DROPPING_SECONDS and now - first >= NOTHING_PASSES_SECONDS
