"""Registers this node at systemd-resolved for each mesh interface, again whenever resolved or the interface restarts.

resolved loses a registration when it or the interface ends, and sends no notification. So this checks both regularly.
"""

from __future__ import annotations

import os
import socket
from dataclasses import dataclass
from pathlib import Path

from smeg.edges.system.resolved import SOCKET, Registration, has_program, listens
from smeg.errors import Problem

LOOK_EVERY = 5.0
"""seconds between two checks whether anything has to be registered."""
TRY_AGAIN = 60.0
"""seconds until the next attempt after a failure."""
WATCH_EVERY = 0.1
"""seconds between two checks of a running `resolvectl`."""

Generation = tuple[int, int, int]
"""Identifies one start of an interface and one start of resolved. It differs after each restart."""


@dataclass(slots=True)
class _Link:
    interface: str
    domains: tuple[str, ...]
    told: Generation | None = None
    """The generation of the last registration, successful or not."""
    problem: Problem | None = None
    try_again_at: float = 0.0
    """The time of the next attempt, if there is a problem."""


class ResolvedLinks:
    def __init__(self, socket: Path = SOCKET) -> None:
        self._socket = socket
        self._links: dict[str, _Link] = {}
        """By mesh id."""
        self._running: tuple[Registration, _Link] | None = None
        self._check_at = 0.0

    @property
    def problems(self) -> tuple[Problem, ...]:
        return tuple(link.problem for link in self._links.values() if link.problem is not None)

    @property
    def told(self) -> bool:
        """Whether any interface has been registered."""
        return any(link.told is not None for link in self._links.values())

    def add(self, mesh: str, interface: str, domains: tuple[str, ...]) -> None:
        """Register these domains for this interface from now on. See `Registration`."""
        self._links[mesh] = _Link(interface, domains)
        self._check_at = 0.0

    def remove(self, mesh: str) -> None:
        self._links.pop(mesh, None)

    def look(self, server: str, now: float) -> Problem | None:
        """Continue the running registration, or start the next. `server` is `ADDRESS:PORT`. Returns a problem that has
        just occurred."""
        failed = None
        if self._running is not None:
            registration, link = self._running
            if not registration.look(now):
                return None
            registration.close()
            failed = link.problem = registration.problem
            link.try_again_at = now + TRY_AGAIN
            self._running, self._check_at = None, 0.0
        if now >= self._check_at:
            self._check_at = now + LOOK_EVERY
            self._begin(server, now)
        return failed

    def next_deadline(self, now: float) -> float | None:
        if self._running is not None:
            return now + WATCH_EVERY
        return self._check_at if self._links else None

    def close(self) -> None:
        if self._running is not None:
            self._running[0].close()

    def _begin(self, server: str, now: float) -> None:
        """Start the registration of the first mesh that needs one."""
        for link in self._links.values():
            generation = _generation(link.interface, self._socket)
            if generation is None:
                # resolved does not run, or the interface does not exist. That is not a problem.
                link.told = link.problem = None
            elif generation != link.told or (link.problem is not None and now >= link.try_again_at):
                link.told = generation
                registration = Registration(link.interface, server, link.domains)
                registration.look(now)
                self._running = registration, link
                return


def _generation(interface: str, path: Path) -> Generation | None:
    """None if resolved does not run or cannot be used, or if the interface does not exist."""
    try:
        found = os.stat(path)
        index = socket.if_nametoindex(interface)
    except OSError:
        return None
    return (index, found.st_ino, found.st_ctime_ns) if listens(path) and has_program() else None
