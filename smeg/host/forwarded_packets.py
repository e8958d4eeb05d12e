"""Notices that another firewall drops the packets that this host forwards for members, whichever firewall that is.

The packet path counts these packets at four points of the kernel's forward hook. No chain of smegmesh lies between the
first two points, or between the last two. So another program has dropped the packets that vanish there.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import product

from smeg.errors import Problem
from smeg.host.nft_text import MESHES, base_chain, only
from smeg.problems.host import FORWARDING_DROPPED
from smeg.problems.kind import USUAL

READ_SECONDS = 10.0
"""The time between two readings of the counters."""
QUIET_READINGS = 6
"""After so many readings without a dropped packet, the problem is over even if no packet has passed."""
_POINTS = {"entered": -9, "before_rules": 4, "after_rules": 11, "passed": 2**31 - 1}
"""The priority of each point. The tables with the rules of the meshes filter at 5 and at 10."""
_DIRECTIONS = {
    "requests": f"iifname {MESHES} ct direction original",
    "answers": f"oifname {MESHES} ct direction reply",
}
_FLOWS = tuple(product(_DIRECTIONS, (4, 6)))


def counting_chains() -> Iterator[str]:
    """The counters and their chains, as text for the table of the packet path."""
    for point, priority in _POINTS.items():
        names = {flow: _counter(point, *flow) for flow in _FLOWS}
        yield from (f"  counter {name} {{ }}\n" for name in names.values())
        rules = (f"{only(family)} {_DIRECTIONS[way]} counter name {name}" for (way, family), name in names.items())
        yield base_chain(f"count_{point}", f"filter hook forward priority {priority}", rules)


def _counter(point: str, direction: str, family: int) -> str:
    return f"{direction}{family}_{point}"


class DropWatch:
    """Drops are a problem if two readings show them, and no packet of that family and direction has passed since."""

    def __init__(self) -> None:
        self._counts: Mapping[str, int] = {}
        self._readings = 0
        self._drops: dict[tuple[str, int], tuple[int, int]] = {}
        """By direction and family, the first and the last reading that showed only drops."""

    def read(self, counts: Mapping[str, int]) -> None:
        """`counts` are the packets of each counter. They begin at 0 again when the table is loaded."""
        was_reset = any(counts.get(name, 0) < count for name, count in self._counts.items())
        new = {name: count - (0 if was_reset else self._counts.get(name, 0)) for name, count in counts.items()}
        self._counts = counts
        self._readings += 1
        for flow in _FLOWS:
            entered, before_rules, after_rules, passed = (new.get(_counter(point, *flow), 0) for point in _POINTS)
            first, last = self._drops.get(flow, (self._readings, self._readings))
            if not passed and (after_rules or (entered and not before_rules)):
                self._drops[flow] = first, self._readings
            elif passed or self._readings >= last + QUIET_READINGS:
                self._drops.pop(flow, None)

    def problem(self, suspects: Callable[[Collection[int]], Sequence[str]] = lambda _: ()) -> Problem | None:
        """`suspects` returns the commands that list the chains which can drop forwarded packets of these families."""
        flows = [flow for flow, (first, last) in self._drops.items() if last > first]
        if not flows:
            return None
        dropped = " and ".join(f"IPv{family} {way}" for way, family in flows)
        message = f"another firewall drops the {dropped} that this host forwards for members"
        commands = ", ".join(f"`{each}`" for each in suspects({family for _, family in flows}))
        return FORWARDING_DROPPED.problem(message, "suspects" if commands else USUAL, commands=commands)
