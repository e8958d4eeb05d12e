"""Registers this node at systemd-resolved as the DNS server for its names, with `resolvectl` and without blocking.

A registration belongs to a mesh interface. resolved loses it when it or the interface ends, and sends no notification.
So both are checked regularly.

If a registration with outside domains fails, it is repeated without them, so that the mesh's own names still work.
While a registration would turn off the host's fallback servers (`resolved_fallback.py`), it is reverted instead.
"""

from __future__ import annotations

import os
import shutil
import socket
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import Struct

from smeg.edges.system import root_helper
from smeg.edges.system.command_sequence import CommandSequence
from smeg.edges.system.root_requests import RegisterAtResolved
from smeg.errors import Problem
from smeg.problems.names import RESOLVED_UNTOLD
from smeg.schedule import Schedule

if TYPE_CHECKING:
    from smeg.edges.dns.resolved_fallback import FallbackMonitor

SOCKET = Path("/run/systemd/resolve/io.systemd.Resolve")
"""The socket on which resolved listens. The file remains when resolved stops."""
PROGRAM = "resolvectl"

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

Generation = tuple[int, int, int]
"""Identifies one start of an interface and one start of resolved. It differs after each restart."""


def _has_program() -> bool:
    return shutil.which(PROGRAM) is not None


def is_running(path: Path = SOCKET) -> bool:
    """Whether resolved runs."""
    with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as client:
        client.setblocking(False)
        client.connect(str(path))
        return True
    return False


def is_system_resolver(configuration: Path = Path("/etc/resolv.conf"), path: Path = SOCKET) -> bool:
    """Whether the programs of this host use resolved, also for short names, and whether names can be registered there.

    They use it if /etc/resolv.conf is a link to the file that resolved maintains.
    """
    return configuration.resolve() == path.parent / "stub-resolv.conf" and _has_program() and is_running(path)


class _Link(Struct):
    interface: str
    domains: tuple[str, ...]
    registered: Generation | None = None
    """The generation of the last registration, successful or not."""
    problem: Problem | None = None
    retry_at: float = 0.0
    """The time of the next attempt, if there is a problem."""
    outside: tuple[str, ...] = ()
    """Accepted domains outside the zone of the mesh."""


class ResolvedLinks:
    def __init__(self, socket: Path = SOCKET, fallback: FallbackMonitor | None = None) -> None:
        self._socket = socket
        self._fallback = fallback
        self._is_reverting = False
        """Whether each `registered` stands for a reverted registration."""
        self._awaits_fallback = False
        self._links: dict[str, _Link] = {}
        """By mesh id."""
        self._running: tuple[CommandSequence | root_helper.CommandsInHelper, _Link] | None = None
        self._check_at = 0.0
        self._outside_error = ""
        """Why the running registration is being repeated without the outside domains."""

    @property
    def problems(self) -> tuple[Problem, ...]:
        return tuple(link.problem for link in self._links.values() if link.problem is not None)

    @property
    def is_registered(self) -> bool:
        """Whether any interface has been registered."""
        return not self._is_reverting and any(link.registered is not None for link in self._links.values())

    @property
    def is_avoided(self) -> bool | None:
        """Whether resolved must not get the domains. None while that is unknown."""
        if self._fallback is None or self._fallback.depends_on_fallback is None:
            return None
        return self._is_reverting and bool(self._links)

    @property
    def is_up_to_date(self) -> bool:
        """After `register`: whether resolved has all domains, as far as it runs."""
        return self._running is None and not self._awaits_fallback and not self.problems

    def has_pending_registration(self) -> bool:
        """Whether resolved runs, and a registration is running or still has to be started."""
        if self._running is not None:
            return True
        if not (is_running(self._socket) and _has_program()):
            return False
        links = self._links.values()
        return any(
            each.registered is None or each.registered != _generation(each.interface, self._socket) for each in links
        )

    def add(self, mesh: str, interface: str, domains: tuple[str, ...], outside: tuple[str, ...] = ()) -> None:
        """Register these domains for this interface from now on. resolved asks this node only for names under them.

        A domain that begins with a dot also completes short names: with `._short.smeg`, `web` is `web._short.smeg`.
        """
        known = self._links.get(mesh)
        if known is None or (known.interface, known.domains, known.outside) != (interface, domains, outside):
            self._links[mesh] = _Link(interface, domains, outside=outside)
            self._check_at = 0.0

    def remove(self, mesh: str) -> None:
        self._links.pop(mesh, None)

    def register(self, server: str, schedule: Schedule) -> Problem | None:
        """Continue the running registration, or start the next. `server` is `ADDRESS:PORT`. Returns a problem that has
        just occurred."""
        problem = None
        if self._running is not None:
            commands, link = self._running
            if not commands.poll(schedule.now):
                schedule.wake_at(schedule.now + POLL_EVERY)
                return None
            if commands.error and link.outside and not (self._outside_error or self._is_reverting):
                self._outside_error = (
                    f"only the mesh's own zone is registered, not the accepted domains: {commands.error}"
                )
                self._running = _start_registration(link.interface, server, link.domains, schedule.now), link
                schedule.wake_at(schedule.now + POLL_EVERY)
                return None
            error, self._outside_error = commands.error or self._outside_error, ""
            problem = _failure(link.interface, error) if error else None
            link.problem = problem
            link.retry_at = schedule.now + RETRY_AFTER
            self._running = None
            # Another mesh may need a registration, too.
            self._check_at = schedule.now
        if self._links and schedule.is_due(self._check_at):
            self._follow_fallback(schedule.now)
            self._check_at = schedule.now + (POLL_EVERY if self._awaits_fallback else CHECK_EVERY)
            if not self._awaits_fallback:
                self._start_next(server, schedule.now)
        return problem

    def withdraw_external_domains(self, server: str) -> list[str]:
        """Give the outside domains back, and return the errors. Otherwise their public names would stay unreachable
        when this server is turned off. Unlike the other methods, this waits for `resolvectl`."""
        self.close()
        errors, deadline = [], time.monotonic() + WITHDRAW_TIMEOUT
        for link in (each for each in self._links.values() if each.outside and each.registered and self.is_registered):
            with closing(_start_registration(link.interface, server, link.domains, time.monotonic())) as commands:
                while not (has_ended := commands.poll(time.monotonic())) and time.monotonic() < deadline:
                    time.sleep(POLL_EVERY)
                errors.append(commands.error if has_ended else f"{PROGRAM} did not end in time")
        return list(filter(None, errors))

    def close(self) -> None:
        if self._running is not None:
            self._running[0].close()
        if self._fallback is not None:
            self._fallback.close()

    def _follow_fallback(self, now: float) -> None:
        if self._fallback is None:
            return
        self._awaits_fallback = not self._fallback.poll(is_running(self._socket) and _has_program(), now)
        if self._is_reverting != bool(self._fallback.depends_on_fallback):
            self._is_reverting = not self._is_reverting
            for link in self._links.values():
                link.registered = None

    def _start_next(self, server: str, now: float) -> None:
        """Start the registration of the first mesh that needs one."""
        for link in self._links.values():
            generation = _generation(link.interface, self._socket)
            if generation is None:
                # resolved does not run, or the interface does not exist. That is not a problem.
                link.registered = link.problem = None
            elif generation != link.registered or (link.problem is not None and now >= link.retry_at):
                link.registered = generation
                domains = () if self._is_reverting else (*link.domains, *link.outside)
                self._running = _start_registration(link.interface, server, domains, now), link
                return


def _run_in_helper(interface: str, server: str, domains: tuple[str, ...], now: float) -> root_helper.CommandsInHelper:
    return root_helper.CommandsInHelper(RegisterAtResolved(interface, server, domains), TIMEOUT)


def run_registration(interface: str, server: str, domains: tuple[str, ...], now: float) -> CommandSequence:
    return CommandSequence(_commands(_Link(interface, domains), server), TIMEOUT, now)


_start_registration = root_helper.here_or_in_helper(run_registration, _run_in_helper)


def _commands(link: _Link, server: str) -> list[list[str]]:
    if not link.domains:
        return [[PROGRAM, "revert", link.interface]]
    options = [domain[1:] if domain.startswith(".") else f"~{domain}" for domain in link.domains]
    return [
        [PROGRAM, "dns", link.interface, server],
        # With `DNSOverTLS=yes` in resolved.conf, resolved would speak TLS to this server, which is on this host.
        [PROGRAM, "dnsovertls", link.interface, "no"],
        [PROGRAM, "domain", link.interface, *options],
        # The parent zones have no signatures for these domains (DNSSEC), so a resolver that validates would reject the
        # answers. This exempts them.
        [PROGRAM, "nta", link.interface, *(domain.removeprefix(".") for domain in link.domains)],
        [PROGRAM, "default-route", link.interface, "false"],
    ]


def _failure(interface: str, error: str) -> Problem:
    message = f"cannot register this node's DNS server with systemd-resolved ({interface}): {error}"
    return RESOLVED_UNTOLD.problem(message)


def _generation(interface: str, path: Path) -> Generation | None:
    """None if resolved does not run or cannot be used, or if the interface does not exist."""
    try:
        found = os.stat(path)
        index = socket.if_nametoindex(interface)
    except OSError:
        return None
    return (index, found.st_ino, found.st_ctime_ns) if is_running(path) and _has_program() else None
