"""Keeps the functions of 1.6.0 that restore the kill switch, and that report readiness to systemd."""

from __future__ import annotations

import os
import socket
import threading
import time
from collections.abc import Collection
from pathlib import Path

from smeg.config.configuration import defaults
from smeg.edges.host_setup.kill_switch import rearm_kill_switch
from smeg.edges.system.interfaces import ipv6_addresses
from smeg.edges.system.sd_notify import READY, notify
from smeg.replacing import replace

POLL_EVERY = 0.05
_READY_TIMEOUT = 10.0


def restore_kill_switch(folder: Path) -> bool:
    return rearm_kill_switch(replace(defaults(socket.gethostname(), root=True, environ={}), state_dir=folder))


def notify_ready(interfaces: Collection[str]) -> None:
    """Report readiness once the addresses of these interfaces can be bound, or after a timeout. Does not block."""
    if "NOTIFY_SOCKET" in os.environ:
        threading.Thread(target=_await_addresses, args=(set(interfaces),), name="ready", daemon=True).start()


def _await_addresses(waiting: set[str]) -> None:
    deadline = time.monotonic() + _READY_TIMEOUT
    while time.monotonic() < deadline:
        if waiting <= {each.interface for each in ipv6_addresses() if each.is_routable and not each.tentative}:
            break
        time.sleep(POLL_EVERY)
    notify(READY)
