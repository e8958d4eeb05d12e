"""Reports readiness and watchdog pings to the service manager, by the protocol of sd_notify(3)."""

from __future__ import annotations

import os
import socket
import threading
import time
from collections.abc import Collection
from contextlib import suppress

from smeg.edges.system.interfaces import ipv6_addresses
from smeg.schedule import Schedule

READY = "READY=1"
STOPPING = "STOPPING=1"
READY_TIMEOUT = 10.0
"""The longest time that readiness waits for usable addresses, in seconds."""
POLL_EVERY = 0.05


def notify(state: str) -> None:
    """Send a state. Does nothing if no service manager listens."""
    path = os.environ.get("NOTIFY_SOCKET", "")
    if path.startswith(("/", "@")):
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            # `@` stands for the zero byte at the beginning of the name of an abstract socket.
            sender.connect(f"\0{path[1:]}" if path.startswith("@") else path)
            sender.sendall(state.encode())


class Watchdog:
    """Sends `WATCHDOG=1` four times per watchdog period, if the service manager has set one."""

    def __init__(self) -> None:
        microseconds = os.environ.get("WATCHDOG_USEC", "")
        self._interval = int(microseconds) / 1e6 / 4 if microseconds.isdecimal() else 0.0
        self._due_at = 0.0

    @property
    def is_enabled(self) -> bool:
        return self._interval > 0

    def act(self, schedule: Schedule) -> None:
        if self.is_enabled and schedule.is_due(self._due_at):
            self._due_at = schedule.now + self._interval
            notify("WATCHDOG=1")


def notify_ready(interfaces: Collection[str]) -> None:
    """Report that this service is ready, as soon as other services can bind the addresses of these interfaces, or after
    `READY_TIMEOUT`. Does not block. Services that need the addresses start only then."""
    if "NOTIFY_SOCKET" in os.environ:
        threading.Thread(target=_await_addresses, args=(frozenset(interfaces),), name="ready", daemon=True).start()


def _await_addresses(interfaces: frozenset[str]) -> None:
    deadline = time.monotonic() + READY_TIMEOUT
    while time.monotonic() < deadline and not interfaces <= _bindable_interfaces():
        time.sleep(POLL_EVERY)
    notify(READY)


def _bindable_interfaces() -> set[str]:
    return {each.interface for each in ipv6_addresses() if each.is_routable and not each.tentative}
