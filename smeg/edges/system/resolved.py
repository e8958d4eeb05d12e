"""Registers this node as the DNS server for its names at systemd-resolved, with `resolvectl` and without blocking.

A registration belongs to an interface, and resolved forgets it when the interface is removed.
"""

from __future__ import annotations

import shutil
import socket
import subprocess
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from smeg.errors import Problem

RUNS = Path("/run/systemd/resolve")
"""The folder of resolved. It remains when resolved stops."""
SOCKET = RUNS / "io.systemd.Resolve"
"""The socket on which resolved listens."""
PROGRAM = "resolvectl"
PATIENCE = 5.0
"""seconds for one command."""


def has_program() -> bool:
    return shutil.which(PROGRAM) is not None


def listens(path: Path = SOCKET) -> bool:
    """Whether resolved runs."""
    with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as asking:
        asking.setblocking(False)
        asking.connect(str(path))
        return True
    return False


def is_asked(configuration: Path = Path("/etc/resolv.conf"), path: Path = SOCKET) -> bool:
    """Whether the programs of this host use resolved, also for short names, and whether names can be registered there.

    They use it if /etc/resolv.conf is a link to the file that resolved maintains.
    """
    return configuration.resolve() == path.parent / "stub-resolv.conf" and has_program() and listens(path)


class Registration:
    """Runs the commands of one registration one after another, and stops at the first failure."""

    def __init__(self, interface: str, server: str, domains: Iterable[str]) -> None:
        """`server` is `ADDRESS:PORT`. resolved asks it only for names under `domains`.

        A domain that begins with a dot also completes short names: with `._short.smeg`, `web` is `web._short.smeg`.
        """
        self._interface = interface
        domains = tuple(domains)
        names = tuple(domain.removeprefix(".") for domain in domains)
        self._commands = deque(
            [
                [PROGRAM, "dns", interface, server],
                [PROGRAM, "domain", interface, *(_option(domain) for domain in domains)],
                # The parent zones have no signatures for these domains (DNSSEC), so a resolver that validates would
                # reject the answers. This exempts them.
                [PROGRAM, "nta", interface, *names],
                [PROGRAM, "default-route", interface, "false"],
            ]
        )
        self._running: subprocess.Popen[bytes] | None = None
        self._began = 0.0
        self.problem: Problem | None = None

    def look(self, now: float) -> bool:
        """Check the running command, and start the next one if it has ended. Returns whether the registration is
        over."""
        if self._running is not None:
            status = self._running.poll()
            if status is None and now < self._began + PATIENCE:
                return False
            self._end(status)
        if self.problem is None and self._commands:
            self._begin(now)
        return self._running is None

    def close(self) -> None:
        if self._running is not None:
            self._running.kill()
            self._running.communicate()
            self._running = None

    def _begin(self, now: float) -> None:
        self._began = now
        command = self._commands.popleft()
        try:
            self._running = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                start_new_session=True,
            )
        except OSError as error:
            self._fail(str(error.strerror))

    def _end(self, status: int | None) -> None:
        assert self._running is not None
        if status is None:
            self._running.kill()
        # The process has ended, and its pipe holds all of its output, so this does not block.
        errors = self._running.communicate()[1][:300].decode(errors="replace")
        self._running = None
        if status is None:
            self._fail(f"{PROGRAM} did not end within {PATIENCE:g} s")
        elif status:
            self._fail(" ".join("".join(character if character.isprintable() else " " for character in errors).split()))

    def _fail(self, why: str) -> None:
        message = f"cannot make systemd-resolved ask this node for names ({self._interface}): {why}"
        hint = "`smeg-cli manual dns` explains how to set it up by hand; or set dnsResolved to false"
        self.problem = Problem("resolved-untold", message, hint)


def _option(domain: str) -> str:
    return domain[1:] if domain.startswith(".") else f"~{domain}"
