"""Registers the daemon with systemd-resolved as the DNS server for the meshes' domains, by running `resolvectl`.

A registration belongs to a mesh interface. It is silently lost when resolved restarts or the interface is recreated, so
both are polled. It is also repeated when another program has changed it (`resolved_drift.py`).

It may include *external* domains outside the mesh's zone, and is retried without them if that fails.
While a registration would disable resolved's `FallbackDNS=` servers (`resolved_fallback.py`), it is reverted instead.
"""

import os
import socket
import time
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import Struct

from smeg.edges.dns.host_resolver import PROGRAM, SOCKET, _is_usable
from smeg.edges.dns.host_resolver import is_running as is_running
from smeg.edges.system import root_helper
from smeg.edges.system.command_sequence import CommandSequence
from smeg.edges.system.root_requests import RegisterAtResolved
from smeg.errors import Problem
from smeg.problems.names import RESOLVED_NOT_CONFIGURED
from smeg.util.schedule import Schedule

if TYPE_CHECKING:
    from actors.dns.edges.resolved_drift import DriftMonitor
    from actors.dns.edges.resolved_fallback import FallbackMonitor


CHECK_EVERY = 5.0
"""Seconds between two checks whether anything has to be registered."""
RETRY_AFTER = 60.0
"""Seconds until the next attempt after a failure."""
POLL_EVERY = 0.1
"""Seconds between two checks of a running `resolvectl`."""
TIMEOUT = 20.0
"""Seconds for the commands of one registration."""
WITHDRAW_TIMEOUT = 2.0
"""Seconds for which `withdraw_external_domains` may block."""
_REVERT: tuple[str, ...] = ()
"""Registering no domains means `resolvectl revert`."""

Generation = tuple[int, int, int]
"""The ifindex, and the inode and ctime of resolved's socket. It changes when either is recreated."""


class _Link(Struct):
    """The registration of one mesh interface, which resolved calls a link."""

    interface: str
    domains: tuple[str, ...]
    attempted_for: Generation | None = None
    """The generation at the last attempt to register. None if there has been no attempt."""
    problem: Problem | None = None
    retry_at: float = 0.0
    """The time of the next attempt, if there is a problem."""
    external: tuple[str, ...] = ()
    """The external domains that the host's owner has accepted for this mesh."""


class _Attempt(Struct, frozen=True):
    link: _Link
    commands: CommandSequence | root_helper.CommandsInHelper
    retry_of: str | None = None
    """The error of the attempt that this one repeats without the external domains."""


class ResolvedLinks:
    """Keeps each mesh interface registered, running one `resolvectl` sequence at a time."""

    def __init__(
        self, socket: Path = SOCKET, fallback: FallbackMonitor | None = None, drift: DriftMonitor | None = None
    ) -> None:
        self._socket = socket
        self._fallback = fallback
        self._drift = drift
        self._drift_check_at = 0.0
        """Not sooner than `CHECK_EVERY` after a registration, so that two programs cannot fight in a tight loop."""
        self._is_reverting = False
        """Whether links are being reverted instead of registered, to protect the fallback servers."""
        self._is_checking_fallback = False
        self._links: dict[str, _Link] = {}
        """By mesh id."""
        self._in_progress: _Attempt | None = None
        self._check_at = 0.0

    @property
    def problems(self) -> tuple[Problem, ...]:
        return tuple(link.problem for link in self._links.values() if link.problem is not None)

    @property
    def is_registered(self) -> bool:
        """Whether resolved may have a registration. A failed one counts, as some of its commands may have worked."""
        return not self._is_reverting and any(link.attempted_for is not None for link in self._links.values())

    @property
    def is_avoided(self) -> bool | None:
        """Whether registration is withheld to protect the fallback servers. None while that is unknown."""
        if self._fallback is None or self._fallback.depends_on_fallback is None:
            return None
        return self._is_reverting and bool(self._links)

    @property
    def is_up_to_date(self) -> bool:
        """After `register`: whether nothing is pending or has failed."""
        return self._in_progress is None and not self._is_checking_fallback and not self.problems

    def has_pending_registration(self) -> bool:
        """Whether resolved runs, and a registration is running or still has to be started."""
        if self._in_progress is not None:
            return True
        if not _is_usable(self._socket):
            return False
        for link in self._links.values():
            if link.attempted_for is None or link.attempted_for != _generation(link.interface, self._socket):
                return True
        return False

    def add(self, mesh: str, interface: str, domains: tuple[str, ...], external: tuple[str, ...] = ()) -> None:
        """Set the routing domains of a mesh's interface, for which resolved will query this daemon.

        A leading dot also makes a domain a search domain: with `._short.smeg`, `web` is looked up as `web._short.smeg`.
        """
        old = self._links.get(mesh)
        if old is None or (old.interface, old.domains, old.external) != (interface, domains, external):
            self._links[mesh] = _Link(interface, domains, external=external)
            self._check_at = 0.0

    def remove(self, mesh: str) -> None:
        self._links.pop(mesh, None)

    def register(self, server: str, schedule: Schedule) -> Problem | None:
        """Advance the running registration, or start the next, without blocking. `server` is `ADDRESS:PORT`. Returns
        the problem of a registration that has just failed."""
        problem = None
        if self._in_progress is not None and self._in_progress.commands.poll(schedule.now):
            problem = self._handle_result(self._in_progress, server, schedule.now)
        if self._in_progress is not None:
            schedule.wake_at(schedule.now + POLL_EVERY)
            return None
        if self._drift is not None:
            self._poll_drift(self._drift, schedule)

        if self._links and schedule.is_due(self._check_at):
            self._poll_fallback(schedule.now)
            self._check_at = schedule.now + (POLL_EVERY if self._is_checking_fallback else CHECK_EVERY)
            if not self._is_checking_fallback:
                self._start_next(server, schedule.now)
                self._check_drift(server, schedule.now)
        return problem

    def withdraw_external_domains(self, server: str) -> list[str]:
        """Re-register without the external domains, whose public names would otherwise stay unresolvable once this
        server stops. Blocks for up to `WITHDRAW_TIMEOUT`, and returns the errors."""
        self.close()
        if not self.is_registered:
            return []
        deadline = time.monotonic() + WITHDRAW_TIMEOUT
        links = [link for link in self._links.values() if link.external and link.attempted_for]
        errors = [_register_blocking(link, server, deadline) for link in links]
        return [error for error in errors if error]

    def close(self) -> None:
        if self._in_progress is not None:
            self._in_progress.commands.close()
        if self._fallback is not None:
            self._fallback.close()
        if self._drift is not None:
            self._drift.close()

    def _check_drift(self, server: str, now: float) -> None:
        if self._drift is None or self._in_progress is not None:
            return
        if not self.is_registered or now < self._drift_check_at:
            return

        links = (link for link in self._links.values() if link.attempted_for and link.problem is None)
        expected = {link.interface: (*link.domains, *link.external) for link in links}
        self._drift.check(server, expected, now)

    def _poll_drift(self, drift: DriftMonitor, schedule: Schedule) -> None:
        drifted = drift.take_drifted()
        for link in self._links.values():
            if link.interface in drifted:
                link.attempted_for = None
                self._check_at = schedule.now
        if drift.is_reading:
            schedule.wake_at(schedule.now + POLL_EVERY)

    def _handle_result(self, attempt: _Attempt, server: str, now: float) -> Problem | None:
        """Finish a registration and return its problem, or restart it without the external domains."""
        link = attempt.link
        error = attempt.commands.error
        is_retry = attempt.retry_of is not None
        if error and link.external and not is_retry and not self._is_reverting:
            commands = _start_registration(link.interface, server, link.domains, now)
            self._in_progress = _Attempt(link, commands, retry_of=error)
            return None

        if is_retry and not error:
            error = f"only the mesh's own zone is registered, not the accepted domains: {attempt.retry_of}"
        message = f"cannot register this node's DNS server with systemd-resolved ({link.interface}): {error}"
        link.problem = RESOLVED_NOT_CONFIGURED.problem(message) if error else None
        link.retry_at = now + RETRY_AFTER
        self._in_progress = None
        self._drift_check_at = now + CHECK_EVERY
        # Another mesh may need a registration, too.
        self._check_at = now
        return link.problem

    def _poll_fallback(self, now: float) -> None:
        if self._fallback is None:
            return
        self._is_checking_fallback = not self._fallback.poll(_is_usable(self._socket), now)
        must_revert = bool(self._fallback.depends_on_fallback)
        if self._is_reverting != must_revert:
            self._is_reverting = must_revert
            for link in self._links.values():
                link.attempted_for = None

    def _start_next(self, server: str, now: float) -> None:
        for link in self._links.values():
            generation = _generation(link.interface, self._socket)
            if generation is None:
                # resolved does not run, or the interface does not exist. That is not a problem.
                link.attempted_for = link.problem = None
                continue

            is_retry_due = link.problem is not None and now >= link.retry_at
            if generation != link.attempted_for or is_retry_due:
                link.attempted_for = generation
                domains = _REVERT if self._is_reverting else (*link.domains, *link.external)
                self._in_progress = _Attempt(link, _start_registration(link.interface, server, domains, now))
                return


def _register_blocking(link: _Link, server: str, deadline: float) -> str:
    """Register without the external domains. Returns the error, which is empty on success."""
    with closing(_start_registration(link.interface, server, link.domains, time.monotonic())) as commands:
        while not commands.poll(time.monotonic()):
            if time.monotonic() >= deadline:
                return f"{PROGRAM} did not end in time"
            time.sleep(POLL_EVERY)
        return commands.error


def _run_in_helper(interface: str, server: str, domains: tuple[str, ...], now: float) -> root_helper.CommandsInHelper:
    return root_helper.CommandsInHelper(RegisterAtResolved(interface, server, domains), TIMEOUT)


def run_registration(interface: str, server: str, domains: tuple[str, ...], now: float) -> CommandSequence:
    return CommandSequence(_resolvectl_commands(interface, server, domains), TIMEOUT, now)


_start_registration = root_helper.here_or_in_helper(run_registration, _run_in_helper)


def _resolvectl_commands(interface: str, server: str, domains: tuple[str, ...]) -> list[list[str]]:
    if domains == _REVERT:
        return [[PROGRAM, "revert", interface]]
    # For resolvectl, `~DOMAIN` only routes queries, and a plain domain is a search domain as well.
    options = [domain[1:] if domain.startswith(".") else f"~{domain}" for domain in domains]
    return [
        [PROGRAM, "dns", interface, server],
        # With `DNSOverTLS=yes` in resolved.conf, resolved would otherwise use TLS to this local server.
        [PROGRAM, "dnsovertls", interface, "no"],
        [PROGRAM, "domain", interface, *options],
        # Negative trust anchors: these zones are unsigned, so DNSSEC validation would reject them.
        [PROGRAM, "nta", interface, *(domain.removeprefix(".") for domain in domains)],
        [PROGRAM, "default-route", interface, "false"],
    ]


def _generation(interface: str, path: Path) -> Generation | None:
    """None if resolved does not run or cannot be used, or if the interface does not exist."""
    try:
        found = os.stat(path)
        index = socket.if_nametoindex(interface)
    except OSError:
        return None
    return (index, found.st_ino, found.st_ctime_ns) if _is_usable(path) else None
