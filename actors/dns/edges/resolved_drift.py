"""Finds the interfaces whose settings in systemd-resolved another program has cleared or replaced.

systemd-networkd does that when it restarts, if one of its files matches the interface. So does `resolvectl revert`.
"""

import os
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress

from actors.dns.edges.resolved_scopes import UnknownScopesError, read_link_scopes
from smeg.documents.endpoints import Endpoint

READ_AGAIN_SECONDS = 60.0
"""resolved is asked this often, in case a change touches none of `_STATE_PATHS`."""
_STATE_PATHS = ("/run/systemd/resolve/netif", "/run/systemd/resolve/resolv.conf", "/run/systemd/netif/links")
"""Where resolved and networkd save the settings of links. Only the change times are read."""

Registrations = Mapping[str, Collection[str]]
"""The domains of each interface."""


class DriftMonitor:
    """Queries resolved in the background. `on_drift` is called with each such interface, `warn` with each new error."""

    def __init__(self, on_drift: Callable[[str], None], warn: Callable[[str], None]) -> None:
        self._on_drift = on_drift
        self._warn = warn
        self._error = ""
        self._executor = ThreadPoolExecutor(1, "resolved settings")
        self._running: Future[list[str]] | None = None
        self._change_times: list[int] = []
        self._read_again_at = 0.0

    @property
    def is_reading(self) -> bool:
        return self._running is not None

    def check(self, server: str, expected: Registrations, now: float) -> None:
        """Start reading, if the settings may have changed. `server` is `ADDRESS:PORT`."""
        change_times = _change_times()
        may_have_changed = change_times != self._change_times or now >= self._read_again_at
        if expected and may_have_changed and not self.is_reading:
            self._change_times = change_times
            self._read_again_at = now + READ_AGAIN_SECONDS
            self._running = self._executor.submit(_drifted, server, expected)

    def take_drifted(self) -> list[str]:
        """The result of a read that has just ended."""
        if self._running is None or not self._running.done():
            return []
        finished, self._running = self._running, None
        try:
            drifted = finished.result()
            self._error = ""
        except UnknownScopesError as error:
            if str(error) != self._error:
                self._warn(str(error))
            drifted = []
            self._error = str(error)

        for interface in drifted:
            self._on_drift(interface)
        return drifted

    def close(self) -> None:
        self._executor.shutdown(wait=False)


def _drifted(server: str, expected: Registrations) -> list[str]:
    """The interfaces that lack the server or one of their domains. What the host's owner has added is no drift."""
    drifted: list[str] = []
    for interface, scope in read_link_scopes(expected).items():
        servers = {str(Endpoint(*each)) for each in scope.servers}
        expected_domains = {domain.removeprefix(".") for domain in expected[interface]}
        if server not in servers or not scope.domains.issuperset(expected_domains):
            drifted.append(interface)
    return drifted


def _change_times() -> list[int]:
    times = []
    for path in _STATE_PATHS:
        with suppress(OSError):
            times.append(os.stat(path).st_ctime_ns)
    return times
