"""Decides when the kernel is asked where packets go: after a rule or a route has changed, at most once a second."""

from __future__ import annotations

from collections.abc import Collection
from math import inf

from smeg.edges.system.host_watch import RouteWatch
from smeg.edges.system.route_decoding import Overlapping, is_own_route
from smeg.edges.system.route_lookup import look_up
from smeg.errors import Problem
from smeg.host.layout import Layout
from smeg.host.misrouting import TunnelPackets, routing_problems
from smeg.model.kernel_routing import Network
from smeg.problems.interfaces import DEVICE_FAILED
from smeg.schedule import Schedule

PAUSE_SECONDS = 1.0
FLOOD_PAUSE_SECONDS = 10.0
"""The pause after more changes of routes than could be read."""


class RouteChanges:
    """Notices changes of the routes that matter. A router's other routes change all day, so each such change is
    followed by a pause, in which the kernel collects the next changes. `close` has to be called."""

    def __init__(self) -> None:
        self._watch = RouteWatch()
        self._overlaps = Overlapping(())
        self._paused_until: float | None = None

    def follow(self, networks: Collection[Network]) -> None:
        self._overlaps = Overlapping(networks)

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
    """A wrong answer becomes a problem when it is given twice. In between, smegmesh restores its own routes and
    rules."""

    def __init__(self) -> None:
        self.problems: list[Problem] = []
        self._last_found: list[Problem] = []
        self._checked: tuple[Layout, TunnelPackets] | None = None
        self._paused_until = -inf

    def act(self, layout: Layout, tunnels: TunnelPackets, schedule: Schedule) -> None:
        """The rules and routes are part of the layout."""
        is_settled = (layout, tunnels) == self._checked and self.problems == self._last_found
        if is_settled or not schedule.is_due(self._paused_until):
            return
        self._checked, self._paused_until = (layout, tunnels), schedule.now + PAUSE_SECONDS
        try:
            found = routing_problems(layout, tunnels, look_up)
        except OSError as error:
            found, self._checked = [DEVICE_FAILED.problem(f"cannot look up routes: {error.strerror}")], None
        self.problems = [problem for problem in found if problem in self._last_found]
        self._last_found = found
        if self.problems != found:
            schedule.wake_at(self._paused_until)
