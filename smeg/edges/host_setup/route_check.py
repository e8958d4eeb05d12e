"""Decides when the kernel is asked where packets go: after a rule or a route has changed, at most once a second."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection

from smeg.edges.netlink.host_watch import RouteWatch
from smeg.edges.netlink.route_decoding import OverlapFilter, is_own_route
from smeg.edges.netlink.route_lookup import look_up
from smeg.errors import Problem
from smeg.host.layout import Layout
from smeg.host.misrouting import TunnelPackets, routing_problems
from smeg.model.host_setup.kernel_routing import Network
from smeg.problems.interfaces import DEVICE_FAILED
from smeg.schedule import Schedule

CONFIRMATIONS = 3
PAUSE_SECONDS = 1.0
FLOOD_PAUSE_SECONDS = 10.0
"""The pause after more changes of routes than could be read."""


class RouteChanges:
    """Notices changes of the routes that matter. A router's other routes change all day, so each such change is
    followed by a pause, in which the kernel collects the next changes. `close` has to be called."""

    def __init__(self) -> None:
        self._watch = RouteWatch()
        self._overlaps = OverlapFilter(())
        self._paused_until: float | None = None

    def follow(self, networks: Collection[Network]) -> None:
        self._overlaps = OverlapFilter(networks)

    def descriptors(self, schedule: Schedule) -> tuple[int, ...]:
        """The descriptors to wait for now."""
        if schedule.is_due(self._paused_until):
            self._paused_until = None
        return self._watch.descriptors if self._paused_until is None else ()

    def has_changed(self, now: float) -> bool:
        changes = self._watch.take_changes()
        if changes is None:
            self._paused_until = now + FLOOD_PAUSE_SECONDS
            return True
        matters = any(is_own_route(each) or self._overlaps(each) for each in changes)
        if changes and not matters:
            self._paused_until = now + PAUSE_SECONDS
        return matters

    def close(self) -> None:
        self._watch.close()


class RouteCheck:
    """The kernel's answers are judged by the rules and routes in a layout, which may be outdated a moment after they
    were read. And smegmesh may be about to restore its own. So a wrong answer becomes a problem only when it is given
    `CONFIRMATIONS` times in a row, each time with a layout that was read anew."""

    def __init__(self) -> None:
        self.problems: list[Problem] = []
        self._found: deque[list[Problem]] = deque([[]] * CONFIRMATIONS, maxlen=CONFIRMATIONS)
        self._layout: Layout | None = None
        self._tunnels: TunnelPackets = {}
        self._has_failed = False
        self._paused_until = 0.0

    @property
    def needs_layout_at(self) -> float | None:
        """When the host has to be read again, to confirm a wrong answer. None if no answer waits for that."""
        return None if self.problems == self._found[-1] else self._paused_until

    def act(self, layout: Layout, tunnels: TunnelPackets, schedule: Schedule) -> None:
        if layout is self._layout:
            return
        is_settled = self.needs_layout_at is None and not self._has_failed
        if is_settled and (layout, tunnels) == (self._layout, self._tunnels):
            self._layout = layout
        elif schedule.is_due(self._paused_until):
            self._layout, self._tunnels, self._paused_until = layout, tunnels, schedule.now + PAUSE_SECONDS
            self._found.append(self._look(layout, tunnels))
            self.problems = [each for each in self._found[-1] if all(each in found for found in self._found)]

    def _look(self, layout: Layout, tunnels: TunnelPackets) -> list[Problem]:
        self._has_failed = False
        try:
            return routing_problems(layout, tunnels, look_up)
        except OSError as error:
            self._has_failed = True
            return [DEVICE_FAILED.problem(f"cannot look up routes: {error.strerror}")]
