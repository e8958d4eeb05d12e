"""Debounces the kernel's notifications of foreign changes to links, addresses and routes into one check."""

from actors.wireguard_device.descriptors import SetDescriptors
from actors.wireguard_device.interface import Interface
from smeg.util.schedule import Schedule

CHECK_DELAY = 0.5
"""Seconds from a change that the kernel reports until it is checked, because more changes may follow."""


class LinkChanges:
    def __init__(self, interface: Interface, set_descriptors: SetDescriptors) -> None:
        self._interface = interface
        self._set_descriptors = set_descriptors
        self._check_at: float | None = None

    def listen(self) -> None:
        """Have the actor poll the netlink sockets. Call this whenever the interface was created or removed."""
        self._set_descriptors(self._interface.descriptors)

    def read_notifications(self, now: float) -> bool:
        """Return whether another process has changed something, and schedule a check if so."""
        changed = self._interface.poll_host_changed()
        if changed and self._check_at is None:
            self._check_at = now + CHECK_DELAY
        return changed

    def take_due_check(self, schedule: Schedule) -> bool:
        """Return True, once, when the scheduled check is due."""
        if not schedule.is_due(self._check_at):
            return False
        self._check_at = None
        return True
