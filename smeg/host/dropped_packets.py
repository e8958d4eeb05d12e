"""Notices that another firewall drops the packets of the meshes, whichever firewall that is.

The packet path counts these packets at four points of the kernel's hooks for input, output and forwarding. No chain of
smegmesh lies between the first two points, or between the last two. So another program has dropped the packets that
vanish there.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import product

from msgspec import Struct

from smeg.errors import Problem
from smeg.host.nft_text import MESHES, Chains, only
from smeg.host.own_pings import IDENTIFIER
from smeg.problems.host import FORWARDING_DROPPED, MEMBERS_DROPPED, OWN_TRAFFIC_DROPPED
from smeg.problems.kind import USUAL, ProblemKind

NOTHING_PASSES_SECONDS = 10.0
DROPPING_SECONDS = 4.0
"""The least time from the first drop to the last. A firewall that is being reloaded drops packets for a moment."""
FORGET_SECONDS = 60.0
"""So long after the last drop, the problem is over even if no packet has passed."""
_POINTS = {"entered": -9, "before_rules": 4, "after_rules": 11, "passed": 2**31 - 1}
"""The priority of each point. The tables with the rules of the meshes filter at 5 and at 10."""
_NOT_MEASURING = f"icmpv6 type {{ echo-request, echo-reply }} icmpv6 id {IDENTIFIER} accept"
_NOT_COUNTED = {
    "input": (f"iifname != {MESHES} accept", _NOT_MEASURING),
    "output": (f"oifname != {MESHES} accept", _NOT_MEASURING),
    "forward": (),
}
Suspects = Callable[[str, Collection[int]], Sequence[str]]
"""Returns the commands that list the chains which can drop packets of these families at this hook."""


class _Flow(Struct, frozen=True):
    name: str
    hook: str
    selector: str
    kind: ProblemKind
    description: str

    def counter(self, family: int, point: str) -> str:
        return f"{self.name}{family}_{point}"


_REQUEST, _ANSWER = "ct direction original", "ct direction reply"
_FORWARDED = "that this host forwards for members"
_FLOWS = (
    _Flow("requests", "forward", f"iifname {MESHES} {_REQUEST}", FORWARDING_DROPPED, f"requests {_FORWARDED}"),
    _Flow("answers", "forward", f"oifname {MESHES} {_ANSWER}", FORWARDING_DROPPED, f"answers {_FORWARDED}"),
    _Flow("requests_out", "output", _REQUEST, OWN_TRAFFIC_DROPPED, "requests of this host into the meshes"),
    _Flow("answers_in", "input", _ANSWER, OWN_TRAFFIC_DROPPED, "answers from the meshes to this host"),
    _Flow("answers_out", "output", _ANSWER, OWN_TRAFFIC_DROPPED, "answers of this host to members"),
    _Flow("requests_in", "input", _REQUEST, MEMBERS_DROPPED, "requests of members to this host"),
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

    def record(self, new: Counter[str], now: float) -> None:
        """`new` has the packets of each counter since the last call."""
        for flow, family in product(_FLOWS, (4, 6)) if new else list(self._drops):
            entered, before_rules, after_rules, passed = (new[flow.counter(family, point)] for point in _POINTS)
            first, last = self._drops.get((flow, family), (now, now))
            if not passed and (after_rules or (entered and not before_rules)):
                self._drops[flow, family] = first, now
            elif passed or now >= last + FORGET_SECONDS:
                self._drops.pop((flow, family), None)

    def problems(self, suspects: Suspects, now: float) -> Iterator[Problem]:
        if not self._drops:
            return
        for flow in _FLOWS:
            if families := [family for family in (4, 6) if self._is_lasting(flow, family, now)]:
                named = " and ".join(f"IPv{family}" for family in families)
                message = f"another firewall drops the {named} {flow.description}"
                commands = ", ".join(f"`{each}`" for each in suspects(flow.hook, families))
                yield flow.kind.problem(message, "suspects" if commands else USUAL, commands=commands, hook=flow.hook)

    def _is_lasting(self, flow: _Flow, family: int, now: float) -> bool:
        first, last = self._drops.get((flow, family), (now, now))
        return last - first >= DROPPING_SECONDS and now - first >= NOTHING_PASSES_SECONDS
