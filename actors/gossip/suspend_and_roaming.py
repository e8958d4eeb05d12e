"""Detects that this host was suspended or has changed networks. No other code decides that.

Both events invalidate what the host has learned about the network, so the actors discard their path and liveness
measurements on `SleptOrMoved`. Times are monotonic seconds.
"""

from collections.abc import Collection
from math import inf

from actors.gossip.address_discovery import MAX_REPORTS
from smeg import messages as m
from smeg.documents.endpoints import Address, parse_reported_address
from smeg.model.timeouts import MAX_WAKE_UP_DELAY

SHORTEST_SUSPENSION = 1.0
"""Seconds. The two clocks whose difference shows a suspension are not read at the same instant."""
REPORTED_MOVE_INTERVAL = 60.0
"""The minimum seconds between two moves that are known only from members' reports. Some NATs give each connection
another address, and a member may lie."""


class SuspendAndRoamingDetector:
    """`suspended_seconds` is the time for which the host has been suspended since its boot. `sources` are the source
    addresses of packets to the internet."""

    def __init__(self, own_addresses: Collection[str], suspended_seconds: float, sources: Collection[str] = ()) -> None:
        self._own_addresses = frozenset(own_addresses)
        self._sources = frozenset(sources)
        self._suspended_seconds = suspended_seconds
        self._last_wake_up = -inf
        self._reported: dict[tuple[bytes, int], Address] = {}
        """The source address that each member reported last, by its gossip key (`curve`) and the IP version."""
        self._move_reported_at = -inf

    def note_wake_up(self, now: float, deadline: float | None, suspended_seconds: float) -> m.SleptOrMoved | None:
        """Record a wake-up of the daemon, which was scheduled for `deadline`. Returns an event if it was suspended.

        The monotonic clock stops while the host is suspended. It keeps running while a virtual machine is paused or the
        daemon is stopped, which shows as a very late wake-up.
        """
        was_suspended = suspended_seconds - self._suspended_seconds >= SHORTEST_SUSPENSION
        was_stopped = deadline is not None and now - max(deadline, self._last_wake_up) > MAX_WAKE_UP_DELAY
        self._last_wake_up = now
        if not was_suspended and not was_stopped:
            return None
        self._suspended_seconds = suspended_seconds
        return m.SleptOrMoved(has_slept=True, has_moved=False)

    def addresses_read(self, own_addresses: Collection[str], sources: Collection[str] = ()) -> m.SleptOrMoved | None:
        """A host keeps its addresses when its default route moves, or its link comes back. Only `sources` show that."""
        before = self._own_addresses
        self._own_addresses = frozenset(own_addresses)
        has_new_source = not self._sources.issuperset(sources)
        self._sources = frozenset(sources)
        if before == self._own_addresses and not has_new_source:
            return None
        self._reported.clear()
        return m.SleptOrMoved(has_slept=False, has_moved=True)

    def address_reported(self, curve: bytes, raw: bytes, now: float) -> m.SleptOrMoved | None:
        """Record the source address that a member sees for this host. If it differs from that member's previous report,
        the public address of this host's NAT has changed."""
        address = parse_reported_address(raw)
        if address is None:
            return None
        before = self._reported.pop((curve, address.version), address)
        has_moved = before != address and now >= self._move_reported_at + REPORTED_MOVE_INTERVAL
        if has_moved:
            self._move_reported_at = now
            self._reported.clear()
        elif len(self._reported) >= MAX_REPORTS:
            del self._reported[next(iter(self._reported))]  # The oldest report.
        self._reported[curve, address.version] = address
        return m.SleptOrMoved(has_slept=False, has_moved=True) if has_moved else None
