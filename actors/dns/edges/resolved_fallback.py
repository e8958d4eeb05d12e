"""Detects whether registering with systemd-resolved would disable the fallback servers on which this host depends.

resolved uses `FallbackDNS=` only while it knows no other server. Before version 257, any link's server counts, even one
that serves only a few domains, as a mesh's does.
"""

import os
import re
from collections.abc import Callable, Collection
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from math import inf

from msgspec import Struct

from actors.dns.edges.resolved_scopes import UnknownScopesError, read_servers
from smeg.edges.dns.host_resolver import settings_fingerprint
from smeg.edges.dns.nameservers import Server
from smeg.edges.system.commands import run

FIXED_IN_VERSION = 257
READ_AGAIN_SECONDS = 60.0
"""The polling interval on a host at risk, because not every change of servers touches a file."""
_RESOLVED_FILES = ("/run/systemd/resolve/io.systemd.Resolve", "/run/systemd/resolve/resolv.conf")


class _Assessment(Struct, frozen=True):
    is_at_risk: bool = False
    """Whether resolved has fallback servers that a registration would turn off."""
    has_other_servers: bool = False
    error: str = ""


def _assess(own: Collection[Server]) -> _Assessment:
    try:
        regular, fallback = read_servers()
    except UnknownScopesError as error:
        return _Assessment(error=str(error))
    # resolved does not report its version, but busctl comes from the same systemd release.
    version = re.match(r"systemd (\d+)", run(["busctl", "--version"]).output) if fallback else None
    is_fixed = version is not None and int(version[1]) >= FIXED_IN_VERSION
    return _Assessment(is_at_risk=bool(fallback) and not is_fixed, has_other_servers=bool(regular - set(own)))


def _fingerprint() -> object:
    """An opaque value that changes with resolved's files and the host's DNS settings."""
    change_times = []
    for file in _RESOLVED_FILES:
        with suppress(OSError):
            change_times.append(os.stat(file).st_ctime_ns)
    return change_times, settings_fingerprint()


class FallbackMonitor:
    """Queries resolved in the background whenever its settings change. `own` returns this daemon's DNS endpoints, and
    `warn` is called with each new error."""

    def __init__(self, own: Callable[[], Collection[Server]], warn: Callable[[str], None]) -> None:
        self.depends_on_fallback: bool | None = None
        """Whether the host depends on fallback servers that a registration would turn off. None at first."""
        self._own_servers = own
        self._warn = warn
        self._error = ""
        self._executor = ThreadPoolExecutor(1, "fallback DNS servers")
        self._running: Future[_Assessment] | None = None
        self._last_fingerprint: object = None
        self._recheck_at = inf

    def poll(self, resolved_runs: bool, now: float) -> bool:
        """Returns whether `depends_on_fallback` is up to date. Otherwise call this again soon."""
        if self._running is not None:
            if self._running.done():
                self._apply(self._running.result(), now)
                self._running = None
        elif resolved_runs:
            self._start_if_due(now)
        else:
            self.depends_on_fallback = False
            self._last_fingerprint = None
        return self._running is None

    def _start_if_due(self, now: float) -> None:
        fingerprint = _fingerprint()
        if fingerprint != self._last_fingerprint or now >= self._recheck_at:
            self._running = self._executor.submit(_assess, self._own_servers())
            self._last_fingerprint = fingerprint

    def _apply(self, assessment: _Assessment, now: float) -> None:
        if assessment.error and assessment.error != self._error:
            self._warn(assessment.error)
        self._error = assessment.error

        needs_polling = assessment.is_at_risk or bool(assessment.error)
        self._recheck_at = now + READ_AGAIN_SECONDS if needs_polling else inf

        # After an error, an earlier result stays valid.
        if not assessment.error or self.depends_on_fallback is None:
            self.depends_on_fallback = assessment.is_at_risk and not assessment.has_other_servers

    def close(self) -> None:
        self._executor.shutdown(wait=False)
