"""Debounces the kernel's notifications of foreign changes to links, addresses and routes into one check."""

from __future__ import annotations

from smeg.interface.descriptors import SetDescriptors
from smeg.interface.interface import Interface
from smeg.schedule import Schedule

CHECK_DELAY = 0.5
"""Seconds from a change that the kernel reports until it is checked, because more changes may follow."""


class LinkChanges:
    def __init__(self, interface: Interface, watch: SetDescriptors) -> None:
        self._interface = interface
        self._watch = watch
        self._check_at: float | None = None

    def listen(self) -> None:
        """Listen for changes while there is an interface. Call this whenever the interface was created or removed."""
        self._watch(self._interface.descriptors)

    def read_notifications(self, now: float) -> bool:
        """Read the notifications, and schedule a check if another process has changed something. Returns whether so."""
        changed = self._interface.has_host_changed()
        if changed and self._check_at is None:
            self._check_at = now + CHECK_DELAY
        return changed

    def take_due_check(self, schedule: Schedule) -> bool:
        if not schedule.is_due(self._check_at):
            return False
        self._check_at = None
        return True
