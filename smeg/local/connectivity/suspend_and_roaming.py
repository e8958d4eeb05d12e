"""Notices that this host has slept or moved. No other code decides that.

What a host has learned about the network before a sleep or a move says nothing about the network afterwards. So each
actor that collects such evidence forgets the evidence on `SleptOrMoved`. Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Collection
from math import inf

from smeg import messages as m
from smeg.local.connectivity.address_discovery import MAX_REPORTS, Address, seen_address

SHORTEST_SUSPENSION = 1.0
"""Seconds. The two clocks whose difference shows a suspension are not read at the same instant."""
LONGEST_DELAY = 8.0
"""Seconds. A daemon that runs even later has not only been slow, and other members have given up waiting for it."""
REPORTED_MOVE_INTERVAL = 60.0
"""The shortest time in seconds between two moves that only members have reported. Some NATs give each connection
another address, and a member may lie."""


class Interruptions:
    """`suspended_seconds` is the time for which the host has been suspended since its boot."""

    def __init__(self, own_addresses: Collection[str], suspended_seconds: float) -> None:
        self._own_addresses = frozenset(own_addresses)
        self._suspended_seconds = suspended_seconds
        self._ran_at = -inf
        self._seen_at: dict[tuple[bytes, int], Address] = {}
        """The address that each member has reported last, by the member's CURVE key and the IP version."""
        self._move_reported_at = -inf

    def daemon_runs(self, now: float, deadline: float | None, suspended_seconds: float) -> m.SleptOrMoved | None:
        """`deadline` is the time at which the caller had asked to run again.

        The monotonic clock stands still while the host is suspended. It goes on while a virtual machine is paused or
        the daemon is stopped, and then the caller runs much too late."""
        was_suspended = suspended_seconds - self._suspended_seconds >= SHORTEST_SUSPENSION
        was_stopped = deadline is not None and now - max(deadline, self._ran_at) > LONGEST_DELAY
        self._ran_at = now
        if not was_suspended and not was_stopped:
            return None
        self._suspended_seconds = suspended_seconds
        return m.SleptOrMoved(has_slept=True, has_moved=False)

    def addresses_read(self, own_addresses: Collection[str]) -> m.SleptOrMoved | None:
        before, self._own_addresses = self._own_addresses, frozenset(own_addresses)
        if before == self._own_addresses:
            return None
        self._seen_at.clear()
        return m.SleptOrMoved(has_slept=False, has_moved=True)

    def address_reported(self, curve: bytes, raw: bytes, now: float) -> m.SleptOrMoved | None:
        """A member has reported the address from which this host's connection comes. If the same member has reported
        another address before, the router in front of this host has moved."""
        address = seen_address(raw)
        if address is None:
            return None
        before = self._seen_at.pop((curve, address.version), address)
        has_moved = before != address and now >= self._move_reported_at + REPORTED_MOVE_INTERVAL
        if has_moved:
            self._move_reported_at = now
            self._seen_at.clear()
        elif len(self._seen_at) >= MAX_REPORTS:
            del self._seen_at[next(iter(self._seen_at))]
        self._seen_at[curve, address.version] = address
        return m.SleptOrMoved(has_slept=False, has_moved=True) if has_moved else None
