"""Sends single packets from the hosts of the real world, and reports what happened to each.

One `pinger` process per host does this, so that an echo needs no process of its own. Nothing here waits: the caller
passes a function that is called with the outcome.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass

from scenarios.real import pinger
from scenarios.real.hosts import Host
from scenarios.real.reactor import Reactor

DEFAULT_HOP_LIMIT = 64
ECHO_EXPIRY = 60.0
"""Seconds after which an echo is forgotten."""
MAX_SENT = 20_000
"""Echoes of one host that are waited for. If there are more, the oldest are forgotten."""


@dataclass(frozen=True, slots=True)
class Outcome:
    kind: str
    """`reply`, `exceeded`, `unreachable`, or `failed` if it could not be sent."""
    reporter: str
    """The address that reported this, or why the echo could not be sent."""


OnOutcome = Callable[[Outcome], None]


class Pinger:
    def __init__(self, reactor: Reactor, host: Host, port: int | None) -> None:
        """If `port` is given, connections are accepted there."""
        program = [sys.executable, "-I", "-S", pinger.__file__]
        self._reactor = reactor
        self._process: subprocess.Popen[bytes] = host.converse([*program, *([str(port)] if port else [])])
        assert self._process.stdout is not None
        self._out = self._process.stdout.fileno()
        os.set_blocking(self._out, False)
        self._partial_line = b""
        self._number = 0
        self._sent: dict[int, tuple[float, OnOutcome]] = {}
        reactor.watch(self._out, self._read)

    def send(self, address: str, hops: int, ended: OnOutcome) -> None:
        self._number += 1
        now = time.monotonic()
        while self._sent and (len(self._sent) > MAX_SENT or next(iter(self._sent.values()))[0] < now - ECHO_EXPIRY):
            del self._sent[next(iter(self._sent))]
        self._sent[self._number] = (now, ended)
        assert self._process.stdin is not None
        self._process.stdin.write(f"{self._number} {address} {hops}\n".encode())
        self._process.stdin.flush()

    def _read(self) -> None:
        try:
            data = os.read(self._out, 1 << 16)
        except BlockingIOError:
            return
        if not data:
            self._reactor.forget(self._out)
            return
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        for line in lines:
            number, kind, reporter = line.decode().split()
            if int(number) in self._sent:
                _, ended = self._sent.pop(int(number))
                ended(Outcome(kind, reporter))
