"""Watches real daemons during a trial. Every wait has a limit, and what has not happened by then took `inf` seconds."""

import re
import time
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from datetime import datetime
from math import inf
from statistics import median

from smeg.errors import LocalError
from tests.helpers.nodes import Node

PATIENCE = 90.0
"""In seconds."""
_PRUNED = re.compile(r"^(\S+) \[[a-z ]+\] pruned .*\bname=(\S+)", re.MULTILINE)
_STARTS_AND_STOPS = re.compile(r"^(\S+) \[[a-z ]+\] (mesh-works|stopping)\b", re.MULTILINE)


def seconds_until(holds: Callable[[], object], limit: float = PATIENCE) -> float:
    """A daemon that does not answer is asked again. The longer it takes, the less often `holds` is called."""
    began = time.monotonic()
    while (waited := time.monotonic() - began) < limit:
        with suppress(LocalError):
            if holds():
                return time.monotonic() - began
        time.sleep(min(0.1 + waited / 20, 1.0))
    return inf


def wait_until(holds: Callable[[], object], what: str) -> None:
    """For something without which a trial cannot go on. Raises `TimeoutError`."""
    if seconds_until(holds) == inf:
        raise TimeoutError(f"not within {PATIENCE:g} s: {what}")


def duration(seconds: float) -> str:
    return "missed" if seconds == inf else f"{seconds:.1f} s"


def durations(seconds: Collection[float]) -> str:
    reached = [each for each in seconds if each != inf]
    times = f"median {median(reached):.1f} s, longest {max(reached):.1f} s; " if reached else ""
    return f"{times}{len(seconds) - len(reached)} of {len(seconds)} missed"


def alive(node: Node) -> int:
    """The members that a daemon takes for alive, itself included. Raises `LocalError`."""
    return sum(mesh["alive"] for mesh in node.call("list-meshes")["meshes"])


def was_running(node: Node, at: float) -> bool:
    """Whether the node's daemon had loaded its mesh and was not stopping at this time, in seconds since 1970."""
    lines = _STARTS_AND_STOPS.findall(node.log())
    return [event for time, event in lines if datetime.fromisoformat(time).timestamp() <= at][-1:] == ["mesh-works"]


class Prunes:
    """The members that a daemon has pruned, from the character `start` of its log on. `deaths` has the time at which
    each dead member died, by name, in seconds since 1970."""

    def __init__(self, node: Node, deaths: Mapping[str, float], start: int) -> None:
        self._node, self._deaths, self._start = node, deaths, start

    def _logged(self) -> list[tuple[str, float]]:
        lines = _PRUNED.findall(self._node.log(), self._start)
        return [(name, datetime.fromisoformat(at).timestamp()) for at, name in lines]

    def of_living(self) -> list[tuple[str, float]]:
        """The name and the time for each prune of a living member."""
        return [(name, at) for name, at in self._logged() if at < self._deaths.get(name, inf)]

    def false(self) -> int:
        """How often the daemon has pruned a living member."""
        return len(self.of_living())

    def seconds_until_known(self, dead: Collection[str]) -> list[float]:
        """For each of these dead members: the seconds from its death until the daemon pruned it."""
        known = {name: at for name, at in reversed(self._logged()) if at >= self._deaths.get(name, inf)}
        return [known.get(name, inf) - self._deaths[name] for name in dead]
