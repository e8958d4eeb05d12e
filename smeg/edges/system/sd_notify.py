"""Reports readiness and watchdog pings to the service manager, by the protocol of sd_notify(3)."""

import os
import socket
from contextlib import suppress

from smeg.util.schedule import Schedule

READY = "READY=1"
STOPPING = "STOPPING=1"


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
