"""Finds the DNS servers behind this host's own resolver, for queries that the resolver has sent to the daemon.

Such a query must not go back to that resolver, which would send it to the daemon again.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from ipaddress import ip_address

from smeg.edges.dns import resolved
from smeg.edges.dns.nameservers import Server, announced_servers, servers_of_resolved
from smeg.edges.system.commands import run
from smeg.schedule import Schedule

VALID_FOR = 5.0
"""Seconds for which the result of a check is used."""
POLL_EVERY = 0.01
_STUBS = ("127.0.0.53", "127.0.0.54")
"""The addresses at which systemd-resolved listens."""


def upstream_servers() -> list[Server]:
    if resolved.is_running():
        return [server for server in servers_of_resolved() if server[0] not in _STUBS]
    return [server for server in dict.fromkeys(announced_servers()) if not ip_address(server[0]).is_loopback]


def objection_to_plain_dns() -> str:
    """Why no query may leave this host unencrypted. Empty if queries may. This can take seconds."""
    if not resolved.is_running():
        return ""
    shown = run([resolved.PROGRAM, "dnsovertls"])
    if not shown.worked:
        return f"it is not known whether systemd-resolved demands DNS over TLS: {shown.error}"
    is_demanded = any(line.split()[-1:] == ["yes"] for line in shown.output.splitlines())
    return "systemd-resolved demands DNS over TLS, which smeg-node does not speak" if is_demanded else ""


class PlainDnsCheck:
    """Runs `objection_to_plain_dns` in the background, and only when a query depends on the result."""

    def __init__(self) -> None:
        self.objection = ""
        """The result of the last check."""
        self._valid_until: float | None = None
        self._thread = ThreadPoolExecutor(1, "DNS over TLS")
        self._running: Future[str] | None = None
        self._waiting: list[Callable[[float], None]] = []

    def when_known(self, proceed: Callable[[float], None], now: float) -> None:
        """Call `proceed` with the time as soon as `objection` is up to date. The caller limits how many calls wait."""
        if self._valid_until is not None and now < self._valid_until:
            proceed(now)
            return
        self._waiting.append(proceed)
        self._running = self._running or self._thread.submit(objection_to_plain_dns)

    def act(self, schedule: Schedule) -> None:
        if self._running is None:
            return
        if not self._running.done():
            schedule.wake_at(schedule.now + POLL_EVERY)
            return
        self.objection, self._valid_until = self._running.result(), schedule.now + VALID_FOR
        waiting, self._waiting, self._running = self._waiting, [], None
        for proceed in waiting:
            proceed(schedule.now)

    def close(self) -> None:
        self._thread.shutdown(wait=False)
