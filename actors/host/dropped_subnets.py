"""Detects that a foreign firewall drops the answers from one subnet, while other traffic passes.

The chains of `dropped_packets.py` look each answer up in an interval set, which has a counter for each element. So the
number of rules does not depend on the number of subnets. The sets can be long, and are read only while the totals of
their flow show that packets vanish. Requests are not counted by subnet, because a firewall may refuse them on purpose.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address
from itertools import islice, pairwise, product

from msgspec import Struct, field

from actors.host.dropped_packets import (
    ANSWERS_TO_HOST,
    ESTABLISHED,
    EXPIRY_SECONDS,
    FORWARDED_ANSWERS,
    POINTS,
    Drops,
    Flow,
    next_drops,
)
from actors.host.layout import Layout
from smeg.model.host_setup.kernel_routing import Address, Network

MAX_RANGES = 256
"""The elements of one set; further subnets are not counted. In a user namespace, the whole table has to fit into the
default buffer of a netlink socket, and a flow's full sets take half of that."""
ReadCounters = Callable[[str], Mapping[Address, int]]
"""Returns the packets of each element of the set with this name, by the element's first address."""


class _Range(Struct, frozen=True):
    """Addresses that have the same longest prefix match, `subnet`."""

    first: Address
    last: Address
    subnet: Network

    def __str__(self) -> str:
        is_whole = (self.first, self.last) == (self.subnet.network_address, self.subnet.broadcast_address)
        return str(self.subnet) if is_whole else f"{self.first}-{self.last}"


def counting_sets(layout: Layout) -> dict[str, dict[int, list[str]]]:
    """The elements of the sets that count, by name and family."""
    sets: dict[str, dict[int, list[str]]] = {}
    for (flow, family), ranges in _counted_ranges(layout).items():
        elements = list(map(str, ranges))
        for point in POINTS:
            sets.setdefault(flow.subnet_set(point), {})[family] = elements
    return sets


def _counted_ranges(layout: Layout) -> dict[tuple[Flow, int], tuple[_Range, ...]]:
    remote = (each for mesh in layout.meshes for each in (*mesh.remote_subnets, *mesh.offered_subnets, *mesh.bridged))
    subnets = {ANSWERS_TO_HOST: frozenset(remote), FORWARDED_ANSWERS: frozenset(layout.routed_subnets)}
    meshes = frozenset(layout.own_meshes)
    return {(flow, family): _ranges(subnets[flow], meshes, family) for flow, family in product(subnets, (4, 6))}


@lru_cache(maxsize=8)
def _ranges(subnets: frozenset[Network], meshes: frozenset[Network], family: int) -> tuple[_Range, ...]:
    """The `meshes` are left out, or the answers of members would pass for those of a subnet that covers them."""
    networks = [each for each in subnets | meshes if each.version == family]
    address = IPv4Address if family == 4 else IPv6Address
    ranges = (_Range(address(first), address(last), each) for first, last, each in _longest_matches(networks))
    return tuple(islice((each for each in ranges if each.subnet not in meshes), MAX_RANGES))


def _longest_matches(networks: Collection[Network]) -> Iterator[tuple[int, int, Network]]:
    """Split nested networks into disjoint intervals, as nftables demands. Yields the first and the last address of
    each, and its narrowest network."""
    starting_at: dict[int, list[Network]] = {}
    for network in sorted(networks, key=lambda each: each.prefixlen):
        starting_at.setdefault(int(network.network_address), []).append(network)
    bounds = sorted({*starting_at, *(int(each.broadcast_address) + 1 for each in networks)})

    enclosing: list[Network] = []  # The narrowest is last.
    for first, following in pairwise(bounds):
        while enclosing and int(enclosing[-1].broadcast_address) < first:
            enclosing.pop()
        enclosing += starting_at.get(first, ())
        if enclosing:
            yield first, following - 1, enclosing[-1]


class _Suspicion(Struct):
    """The evidence about the subnets of one flow and family, since its packets have begun to vanish."""

    last_loss_at: float = 0.0
    counts: Counter[tuple[Network, str]] | None = None
    """The packets by subnet and point, as they were last read."""
    drops: dict[Network, Drops] = field(default_factory=dict)

    def record(self, counts: Counter[tuple[Network, str]], now: float) -> None:
        before, self.counts = self.counts, counts
        if before is None or not before <= counts:  # Loading the table resets the counters.
            return
        growth = counts - before
        for subnet in {subnet for subnet, _ in growth}:
            by_point = {point: growth[subnet, point] for point in POINTS}
            if drops := next_drops(self.drops.pop(subnet, None), by_point, now):
                self.drops[subnet] = drops


class SubnetDropMonitor:
    """Finds the subnets whose answers keep being dropped while none of them passes."""

    def __init__(self, read_counters: ReadCounters) -> None:
        self._read_counters = read_counters
        self._ranges: Mapping[tuple[Flow, int], tuple[_Range, ...]] = {}
        self._suspicions: dict[tuple[Flow, int], _Suspicion] = {}

    def set_layout(self, layout: Layout) -> None:
        self._ranges = _counted_ranges(layout)
        for key, suspicion in self._suspicions.items():
            counted = {each.subnet for each in self._ranges[key]}
            suspicion.drops = {subnet: drops for subnet, drops in suspicion.drops.items() if subnet in counted}

    def reset(self) -> None:
        self._suspicions.clear()

    def record(self, increments: Counter[str], now: float) -> None:
        """`increments` has the growth of each named counter since the last call. Raises what `read_counters` does."""
        for (flow, family), ranges in self._ranges.items():
            totals = {point: increments[flow.counter(family, point)] for point in POINTS}
            has_loss = totals["entered"] > totals["passed"]
            if ranges and has_loss:
                self._suspicions.setdefault((flow, family), _Suspicion()).last_loss_at = now

            suspicion = self._suspicions.get((flow, family))
            if suspicion is None:
                continue
            if any(totals.values()) or increments[flow.counter(family, ESTABLISHED)]:
                suspicion.record(self._count_by_subnet(flow, family), now)
            suspicion.drops = {subnet: drops for subnet, drops in suspicion.drops.items() if not drops.has_expired(now)}
            if now >= suspicion.last_loss_at + EXPIRY_SECONDS:
                del self._suspicions[flow, family]

    def dropped(self, now: float) -> dict[Flow, list[Network]]:
        """The subnets to report, IPv4 first."""
        found: dict[Flow, list[Network]] = {}
        for flow, family in filter(self._suspicions.__contains__, self._ranges):
            drops = self._suspicions[flow, family].drops
            subnets = [subnet for subnet in drops if drops[subnet].is_persistent(now)]
            found.setdefault(flow, []).extend(sorted(subnets, key=lambda each: int(each.network_address)))
        return found

    def _count_by_subnet(self, flow: Flow, family: int) -> Counter[tuple[Network, str]]:
        counts: Counter[tuple[Network, str]] = Counter()
        for point in POINTS:
            packets = self._read_counters(f"{flow.subnet_set(point)}{family}")
            for each in self._ranges[flow, family]:
                if each.first in packets:
                    counts[each.subnet, point] += packets[each.first]
        return counts
