"""Detects that a foreign firewall drops mesh traffic, whichever firewall that is.

nftables counters count the traffic at two priorities of the input, output and forward hooks. All of smegmesh's filters
come before the first, so packets that vanish between the two were dropped by a foreign chain.
`dropped_subnets.py` does the same for the answers from each subnet.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import product

from msgspec import Struct

from smeg.errors import Problem
from smeg.model.host_setup.kernel_routing import Network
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
POINTS = {"entered": -6, "passed": 2**31 - 1}
"""The hook priority of each counter. The tables with the meshes' access rules filter at -8 and at -7."""
ESTABLISHED = "established"
"""The counter, at the last point, for the connections that have worked. Those at `POINTS` have all others."""
_ASSURED = "ct status assured"
_MAX_NAMED_SUBNETS = 5
_SKIP_OWN_PINGS = f"icmpv6 type {{ echo-request, echo-reply }} icmpv6 id {ECHO_ID} accept"
_NOT_COUNTED = {
    "input": (f"iifname != {MESHES} accept", _SKIP_OWN_PINGS),
    "output": (f"oifname != {MESHES} accept", _SKIP_OWN_PINGS),
    "forward": (),
}
ListSuspectChains = Callable[[str, Collection[int]], Sequence[str]]
"""Returns the commands that list the chains which can drop packets of these families at this hook."""


class Flow(Struct, frozen=True):
    """One kind of traffic that is counted. `selector` is its nftables match, and `kind` the problem of its loss."""

    name: str
    hook: str
    selector: str
    kind: ProblemKind
    description: str

    def counter(self, family: int, point: str) -> str:
        return f"{self.name}{family}_{point}"

    def subnet_set(self, point: str) -> str:
        """The name of the set that counts by subnet, without its IP version."""
        return f"{self.name}_{point}"


_FORWARDED = "that this host forwards for members"
FORWARDED_ANSWERS = Flow("answers", "forward", f"oifname {MESHES} {REPLY}", FORWARDING_DROPPED, f"answers {_FORWARDED}")
ANSWERS_TO_HOST = Flow("answers_in", "input", REPLY, OWN_TRAFFIC_DROPPED, "answers from the meshes to this host")
_BY_SUBNET = {
    FORWARDED_ANSWERS: f"answers from {{subnets}} {_FORWARDED}",
    ANSWERS_TO_HOST: "answers from {subnets} to this host",
}
"""The flows that are also counted by subnet, with the description of that part."""
_FLOWS = (
    Flow("requests", "forward", f"iifname {MESHES} {REQUEST}", FORWARDING_DROPPED, f"requests {_FORWARDED}"),
    FORWARDED_ANSWERS,
    Flow("requests_out", "output", REQUEST, OWN_TRAFFIC_DROPPED, "requests of this host into the meshes"),
    ANSWERS_TO_HOST,
    Flow("answers_out", "output", REPLY, OWN_TRAFFIC_DROPPED, "answers of this host to members"),
    Flow("requests_in", "input", REQUEST, INBOUND_DROPPED, "requests of members to this host"),
)


def counting_chains(hook: str) -> Chains:
    """One chain for each of `POINTS`. Every packet passes both, so each rule accepts right after it has counted.
    `accept` ends only that chain. The packets of an established connection count once, and only as a sign of life, so a
    new firewall rule shows by the next new connection."""
    for point, priority in POINTS.items():
        by_subnet = (_subnet_rule(flow, point) for flow in _BY_SUBNET if flow.hook == hook)
        established = _total_rules(hook, ESTABLISHED, f"{_ASSURED} ") if point == "passed" else [f"{_ASSURED} accept"]
        rules = [*_NOT_COUNTED[hook], *by_subnet, *established, *_total_rules(hook, point)]
        yield f"count_{hook}_{point}", f"filter hook {hook} priority {priority}", rules


def _total_rules(hook: str, counter: str, condition: str = "") -> list[str]:
    return [
        f"{only_ipv(family)} {flow.selector} {condition}counter name {flow.counter(family, counter)} accept"
        for family, flow in product((6, 4), _FLOWS)
        if flow.hook == hook
    ]


def _subnet_rule(flow: Flow, point: str) -> str:
    """The lookup itself counts. It takes the source from conntrack, because NAT can change the packet's between two
    points. A router's ICMP error is no answer from the subnet, and is not `established`."""
    return f"{flow.selector} ct state established ct reply saddr @{flow.subnet_set(point)}"


def was_dropped(counts: Mapping[str, int]) -> bool:
    """Whether a foreign chain has dropped packets, of which none has passed. `counts` are by point."""
    return counts["entered"] > 0 and counts["passed"] == 0


class Drops(Struct, frozen=True):
    first_at: float
    last_at: float

    def is_persistent(self, now: float) -> bool:
        return self.last_at - self.first_at >= DROPPING_SECONDS and now - self.first_at >= NOTHING_PASSES_SECONDS

    def has_expired(self, now: float) -> bool:
        return now >= self.last_at + EXPIRY_SECONDS


def next_drops(drops: Drops | None, counts: Mapping[str, int], now: float) -> Drops | None:
    """The drops since a packet has last passed, after further packets. `counts` are by point."""
    if counts["passed"]:
        return None
    if was_dropped(counts):
        return Drops(first_at=drops.first_at if drops else now, last_at=now)
    return None if drops and drops.has_expired(now) else drops


class DropMonitor:
    """Reports a flow whose packets keep being dropped while none of them passes."""

    def __init__(self) -> None:
        self._drops: dict[tuple[Flow, int], Drops] = {}
        """By flow and family, the drops since a packet has last passed."""

    def record(self, increments: Counter[str], now: float) -> None:
        """`increments` has the growth of each counter since the last call."""
        if not increments and not self._drops:
            return
        for flow, family in product(_FLOWS, (4, 6)):
            counts = {point: increments[flow.counter(family, point)] for point in POINTS}
            counts["passed"] += increments[flow.counter(family, ESTABLISHED)]
            if drops := next_drops(self._drops.pop((flow, family), None), counts, now):
                self._drops[flow, family] = drops

    def problems(
        self, list_suspects: ListSuspectChains, dropped_subnets: Mapping[Flow, Sequence[Network]], now: float
    ) -> Iterator[Problem]:
        persistent = [key for key, drops in self._drops.items() if drops.is_persistent(now)]
        for flow in _FLOWS:
            families = [family for family in (4, 6) if (flow, family) in persistent]
            subnets = dropped_subnets.get(flow, ())
            if families or subnets:
                message = f"another firewall drops the {_describe(flow, families, subnets)}"
                affected = sorted({*families, *(each.version for each in subnets)})
                commands = ", ".join(f"`{each}`" for each in list_suspects(flow.hook, affected))
                remedy = "suspects" if commands else DEFAULT_REMEDY
                yield flow.kind.problem(message, remedy, commands=commands, hook=flow.hook)


def _describe(flow: Flow, families: Sequence[int], subnets: Sequence[Network]) -> str:
    """The dropped traffic: all of the flow in these `families`, and that from these `subnets`."""
    names = ", ".join(map(str, subnets[:_MAX_NAMED_SUBNETS]))
    if len(subnets) > _MAX_NAMED_SUBNETS:
        names += f" and {len(subnets) - _MAX_NAMED_SUBNETS} more"
    if not families:
        return _BY_SUBNET[flow].format(subnets=names)
    versions = " and ".join(f"IPv{family}" for family in families)
    whole = f"{versions} {flow.description}"
    return f"{whole}; this affects {names}" if subnets else whole
