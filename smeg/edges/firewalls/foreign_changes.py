"""Tells foreign changes of nftables from the daemon's own, so that loading one table has no other one listed again.

The kernel gives each transaction the next generation id. An *own* transaction changes only a table whose owner lists it
right afterwards, or an owned copy. Every other one counts as foreign, and so does one that overlaps with another.
"""

from collections.abc import Callable
from typing import NamedTuple

from smeg.edges.netlink.host_watch import NftablesWatch, nftables_generation


class _OwnRun(NamedTuple):
    """The latest own transactions: all generations after `foreign`, up to `last`."""

    foreign: int
    last: int


_run = _OwnRun(foreign=0, last=0)


def foreign_generation() -> int:
    """The generation id of the last foreign transaction."""
    return _foreign_at(nftables_generation())


def own_transaction[E](load: Callable[[], E]) -> E:
    """Call `load`, which commits one transaction or returns an error, and return its result."""
    global _run
    before = nftables_generation()
    error = load()
    if not error and nftables_generation() == before + 1:
        _run = _OwnRun(_foreign_at(before), before + 1)
    return error


class ForeignChangeWatch(NftablesWatch):
    """Notices only foreign transactions."""

    def __init__(self) -> None:
        super().__init__()
        self._reported = foreign_generation()

    def take_changed(self) -> bool:
        if not super().take_changed():
            return False
        before, self._reported = self._reported, foreign_generation()
        is_unreadable = not self._reported
        return is_unreadable or self._reported != before


def _foreign_at(generation: int) -> int:
    foreign, last = _run
    return foreign if generation == last else generation
