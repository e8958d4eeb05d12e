"""Finds out whether a registration at systemd-resolved would leave this host without DNS servers.

resolved asks the servers of `FallbackDNS=` only while it knows no other. Before version 257 the server of any link
counts, even if it is only for a few domains, as that of a mesh is.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Collection
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from math import inf

from msgspec import Struct

from smeg.edges.dns.host_resolver import settings_fingerprint
from smeg.edges.dns.nameservers import Server
from smeg.edges.dns.resolved_scopes import UnknownScopesError, read_servers
from smeg.edges.system.commands import run

FIXED_IN = 257
READ_AGAIN_SECONDS = 60.0
"""For a host that is at risk. Not every change of its servers shows in a file."""
_FILES = ("/run/systemd/resolve/io.systemd.Resolve", "/run/systemd/resolve/resolv.conf")


class _Reading(Struct, frozen=True):
    is_at_risk: bool = False
    """Whether resolved has fallback servers that a registration would turn off."""
    has_other_servers: bool = False
    error: str = ""


def _read(own: Collection[Server]) -> _Reading:
    try:
        regular, fallback = read_servers()
    except UnknownScopesError as error:
        return _Reading(error=str(error))
    # resolved does not tell its version. busctl is built from the same sources.
    version = re.match(r"systemd (\d+)", run(["busctl", "--version"]).output) if fallback else None
    is_fixed = version is not None and int(version[1]) >= FIXED_IN
    return _Reading(bool(fallback) and not is_fixed, bool(regular - set(own)))


def _fingerprint() -> object:
    changed = []
    for file in _FILES:
        with suppress(OSError):
            changed.append(os.stat(file).st_ctime_ns)
    return changed, settings_fingerprint()


class FallbackMonitor:
    """Asks resolved in the background, after each change of its settings. `own` returns where this daemon answers, and
    `warn` gets the reason why resolved could not be asked."""

    def __init__(self, own: Callable[[], Collection[Server]], warn: Callable[[str], None]) -> None:
        self.depends_on_fallback: bool | None = None
        """Whether the host depends on fallback servers that a registration would turn off. None before `poll` has
        returned True."""
        self._own = own
        self._warn = warn
        self._error = ""
        self._thread = ThreadPoolExecutor(1, "fallback DNS servers")
        self._running: Future[_Reading] | None = None
        self._read_for: object = None
        self._read_at = inf

    def poll(self, resolved_runs: bool, now: float) -> bool:
        """Returns whether `depends_on_fallback` is up to date. Otherwise call this again soon."""
        if self._running is None:
            if not resolved_runs:
                self.depends_on_fallback, self._read_for = False, None
            elif (present := _fingerprint()) != self._read_for or now >= self._read_at:
                self._read_for, self._running = present, self._thread.submit(_read, self._own())
        elif self._running.done():
            self._take(self._running.result(), now)
            self._running = None
        return self._running is None

    def _take(self, reading: _Reading, now: float) -> None:
        if reading.error and reading.error != self._error:
            self._warn(reading.error)
        self._error = reading.error
        self._read_at = now + READ_AGAIN_SECONDS if reading.is_at_risk or reading.error else inf
        if not reading.error or self.depends_on_fallback is None:
            self.depends_on_fallback = reading.is_at_risk and not reading.has_other_servers

    def close(self) -> None:
        self._thread.shutdown(wait=False)
