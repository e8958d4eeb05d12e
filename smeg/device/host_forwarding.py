"""The host of one interface. It has to forward the packets that members rely on, and its packet filters have to let
them through. Other programs may change both at any time."""

from __future__ import annotations

from collections.abc import Callable

from smeg.device.descriptors import Watch
from smeg.device.interface import Interface
from smeg.errors import Problem
from smeg.model.forwarding import Mode, Need, Setting, ensure
from smeg.schedule import Schedule

CHECK_DELAY = 0.5
"""Seconds from a change that the kernel reports until it is checked, because more changes may follow."""
PAUSE_FACTOR = 20.0
"""The pause after a check of the packet filters, as a multiple of the time that it took. Other programs may change
something all the time."""


class HostForwarding:
    """`watch` sets the descriptors for which the actor waits. Times are monotonic seconds, as `clock` gives them."""

    def __init__(self, interface: Interface, watch: Watch, clock: Callable[[], float]) -> None:
        self._interface = interface
        self._watch = watch
        self._clock = clock
        self._paused_until = 0.0
        self._closed = False
        self.problems: tuple[Problem, ...] = ()
        """The problems that keep this host from forwarding packets for others."""
        self._check_at: float | None = None
        """When to check the changes of other programs. None if there are none."""

    def listen(self) -> None:
        """Listen for changes while there is an interface. Call this whenever the interface was created or removed."""
        self._watch(self._interface.descriptors if not self._closed else ())

    def notice_changes(self, now: float) -> bool:
        """Whether another program has changed something. If so, a check follows soon."""
        changed = self._interface.has_changed()
        if changed and self._check_at is None:
            self._check_at = max(now + CHECK_DELAY, self._paused_until)
        return changed

    def is_due(self, schedule: Schedule) -> bool:
        """Whether the caller has to check the host now."""
        due = schedule.is_due(self._check_at)
        if due:
            self._check_at = None
        return due

    def ensure_forwarding(self, need: Need, mode: Mode, opens_filters: bool) -> Setting | None:
        """Forward packets for others as far as that is allowed. Returns the setting that was turned on for it."""
        if self._interface.backend is None:
            return None
        setting, problems = ensure(self._interface.backend, mode, need, self._interface.name)
        began = self._clock()
        self.problems = (*problems, *self._interface.let_pass(need, opens_filters))
        ended = self._clock()
        self._paused_until = ended + PAUSE_FACTOR * (ended - began)
        return setting

    def close(self) -> None:
        """Stop listening for changes."""
        self._closed = True
        self.listen()
