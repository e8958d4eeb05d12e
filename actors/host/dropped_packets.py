"""Detects that a foreign firewall drops mesh traffic, whichever firewall that is.

nftables counters count the traffic at four priorities of the input, output and forward hooks. smegmesh has no chain
between the first two counters or between the last two, so packets that vanish there were dropped by a foreign chain.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import product

from msgspec import Struct

from smeg.errors import Problem
from smeg.model.host_setup.nft_text import MESHES, REPLY, REQUEST, Chains, only_ipv
from smeg.problems.host import FORWARDING_DROPPED, INBOUND_DROPPED, OWN_TRAFFIC_DROPPED
from smeg.problems.kind import DEFAULT_REMEDY, ProblemKind
from smeg.wire.own_pings import ECHO_ID

NOTHING_PASSES_SECONDS = 10.0
"""The minimum time from the first drop until it is reported, with no packet passing meanwhile."""
DROPPING_SECONDS = 4.0
"""The minimum time from the first drop to the last. A firewall that is being reloaded drops packets for a moment."""
EXPIRY_SECONDS = 60.0
"""The problem clears this long after the last drop, even if no packet has passed."""
POINTS = {"entered": -8, "before_rules": 4, "after_rules": 11, "passed": 2**31 - 1}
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
    """One kind of traffic that is counted. `selector` is its nftables match, and `kind` the problem of its loss."""

    name: str
    hook: str
    selector: str
    kind: ProblemKind
    description: str

    def counter(self, family: int, point: str) -> str:
        return f"{self.name}{family}_{point}"


_FORWARDED = "that this host forwards for members"
_FLOWS = (
    _Flow("requests", "forward", f"iifname {MESHES} {REQUEST}", FORWARDING_DROPPED, f"requests {_FORWARDED}"),
    _Flow("answers", "forward", f"oifname {MESHES} {REPLY}", FORWARDING_DROPPED, f"answers {_FORWARDED}"),
    _Flow("requests_out", "output", REQUEST, OWN_TRAFFIC_DROPPED, "requests of this host into the meshes"),
    _Flow("answers_in", "input", REPLY, OWN_TRAFFIC_DROPPED, "answers from the meshes to this host"),
    _Flow("answers_out", "output", REPLY, OWN_TRAFFIC_DROPPED, "answers of this host to members"),
    _Flow("requests_in", "input", REQUEST, INBOUND_DROPPED, "requests of members to this host"),
)


def counting_chains(hook: str) -> Chains:
    """One chain for each of `POINTS`. Every packet passes all four, so each rule accepts right after it has counted.
    `accept` ends only that chain."""
    counted = [(flow, family) for family in (6, 4) for flow in _FLOWS if flow.hook == hook]
    for point, priority in POINTS.items():
        rules = (
            f"{only_ipv(family)} {flow.selector} counter name {flow.counter(family, point)} accept"
            for flow, family in counted
        )
        yield f"count_{hook}_{point}", f"filter hook {hook} priority {priority}", [*_NOT_COUNTED[hook], *rules]


def was_dropped(counts: Mapping[str, int]) -> bool:
    """Whether a foreign chain has dropped packets, of which none has passed. `counts` are by point."""
    dropped_before_rules = counts["entered"] and not counts["before_rules"]
    return bool(dropped_before_rules or counts["after_rules"])


class Drops(Struct, frozen=True):
    first_at: float
    last_at: float

    def is_persistent(self, now: float) -> bool:
        return self.last_at - self.first_at >= DROPPING_SECONDS and now - self.first_at >= NOTHING_PASSES_SECONDS

    def has_expired(self, now: float) -> bool:
        return now >= self.last_at + EXPIRY_SECONDS


class DropMonitor:
    """Reports a flow whose packets keep being dropped while none of them passes."""

    def __init__(self) -> None:
        self._drops: dict[tuple[_Flow, int], Drops] = {}
        """By flow and family, the drops since a packet has last passed."""

    def record(self, increments: Counter[str], now: float) -> None:
        """`increments` has the growth of each counter since the last call."""
        if not increments and not self._drops:
            return
        for flow, family in product(_FLOWS, (4, 6)):
            counts = {point: increments[flow.counter(family, point)] for point in POINTS}
            drops = self._drops.get((flow, family))
            if counts["passed"]:
                self._drops.pop((flow, family), None)
            elif was_dropped(counts):
                self._drops[flow, family] = Drops(first_at=drops.first_at if drops else now, last_at=now)
            elif drops and drops.has_expired(now):
                del self._drops[flow, family]

    def problems(self, list_suspects: ListSuspectChains, now: float) -> Iterator[Problem]:
        persistent = [key for key, drops in self._drops.items() if drops.is_persistent(now)]
        for flow in _FLOWS:
            families = [family for family in (4, 6) if (flow, family) in persistent]
            if families:
                versions = " and ".join(f"IPv{family}" for family in families)
                message = f"another firewall drops the {versions} {flow.description}"
                commands = ", ".join(f"`{each}`" for each in list_suspects(flow.hook, families))
                remedy = "suspects" if commands else DEFAULT_REMEDY
                yield flow.kind.problem(message, remedy, commands=commands, hook=flow.hook)
