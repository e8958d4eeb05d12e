"""Detects foreign routes and rules that misroute mesh traffic: `RouteChanges` tells when, and `RouteCheck` checks."""

from collections import deque
from collections.abc import Collection

from actors.host.layout import Layout
from actors.host.misrouting import TunnelPackets, routing_problems
from smeg.edges.netlink.host_watch import RouteWatch
from smeg.edges.netlink.route_decoding import OverlapFilter, is_own_route
from smeg.edges.netlink.route_lookup import look_up
from smeg.errors import Problem
from smeg.model.host_setup.kernel_routing import Network
from smeg.problems.interfaces import INTERFACE_FAILED
from smeg.util.schedule import Schedule

CONFIRMATIONS = 3
CHECK_INTERVAL = 1.0
PAUSE_SECONDS = 1.0
FLOOD_PAUSE_SECONDS = 10.0
"""The pause after the netlink socket has overflowed with route changes."""


class RouteChanges:
    """Monitors netlink for relevant route changes. A router's other routes change constantly, so an irrelevant change
    pauses the monitoring, while the kernel queues further ones. `close` has to be called."""

    def __init__(self) -> None:
        self._watch = RouteWatch()
        self._overlaps = OverlapFilter(())
        self._paused_until: float | None = None

    def set_networks(self, networks: Collection[Network]) -> None:
        self._overlaps = OverlapFilter(networks)

    def descriptors(self, schedule: Schedule) -> tuple[int, ...]:
        """The descriptors to poll; none during a pause."""
        if schedule.is_due(self._paused_until):
            self._paused_until = None
        return self._watch.descriptors if self._paused_until is None else ()

    def take_changed(self, now: float) -> bool:
        """Drain the socket. Returns whether a route has changed that is ours or overlaps those of `set_networks`."""
        changes = self._watch.take_changes()
        if changes is None:  # The socket has overflowed, so any route may have changed.
            self._paused_until = now + FLOOD_PAUSE_SECONDS
            return True
        is_relevant = any(is_own_route(each) or self._overlaps(each) for each in changes)
        if changes and not is_relevant:
            self._paused_until = now + PAUSE_SECONDS
        return is_relevant

    def close(self) -> None:
        self._watch.close()


class RouteCheck:
    """Reports misrouting after `CONFIRMATIONS` checks in a row have found it, each with a new snapshot of the host
    (`Layout`). One snapshot may be stale already, or smegmesh may be about to restore its own routes."""

    def __init__(self) -> None:
        self.problems: list[Problem] = []
        self._recent_results: deque[list[Problem]] = deque([[]] * CONFIRMATIONS, maxlen=CONFIRMATIONS)
        """It starts with clean results, so that the first finding needs its confirmations too."""
        self._has_unconfirmed_finding = False
        self._layout: Layout | None = None
        self._tunnels: TunnelPackets = {}
        self._lookup_failed = False
        self._paused_until = 0.0

    @property
    def needs_layout_at(self) -> float | None:
        """When a new snapshot is needed to confirm a finding. None if no finding is unconfirmed."""
        return self._paused_until if self._has_unconfirmed_finding else None

    def act(self, layout: Layout, tunnels: TunnelPackets, schedule: Schedule) -> None:
        """Check a new or changed snapshot, at most once per `CHECK_INTERVAL`. `tunnels` are sample WireGuard packets,
        which change only together with the snapshot."""
        if layout is self._layout:
            return  # A snapshot counts only once. A confirmation needs a new one, even if it is equal.
        is_settled = not self._has_unconfirmed_finding and not self._lookup_failed
        if is_settled and layout == self._layout and tunnels == self._tunnels:
            self._layout = layout
        elif schedule.is_due(self._paused_until):
            self._layout = layout
            self._tunnels = tunnels
            self._paused_until = schedule.now + CHECK_INTERVAL
            latest = self._check(layout, tunnels)
            self._recent_results.append(latest)
            self.problems = [problem for problem in latest if self._is_confirmed(problem)]
            self._has_unconfirmed_finding = self.problems != latest

    def _is_confirmed(self, problem: Problem) -> bool:
        return all(problem in result for result in self._recent_results)

    def _check(self, layout: Layout, tunnels: TunnelPackets) -> list[Problem]:
        self._lookup_failed = False
        try:
            return routing_problems(layout, tunnels, look_up)
        except OSError as error:
            self._lookup_failed = True
            return [INTERFACE_FAILED.problem(f"cannot look up routes: {error.strerror}")]
