"""Sends ICMPv6 echo requests from a host of the real testbed, and reports each outcome to a callback.

One long-running `pinger.py` process per host sends them, which saves a process per ping. Nothing here blocks.
"""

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
"""Seconds after which an unanswered echo request is forgotten."""
MAX_SENT = 20_000
"""The limit on one host's outstanding echo requests. Above it, the oldest are forgotten."""


@dataclass(frozen=True, slots=True)
class Outcome:
    kind: str
    """`reply`, `exceeded` (hop limit), `unreachable`, or `failed` if the request could not be sent."""
    reporter: str
    """The source address of the ICMP message, or for `failed` the error."""


OnOutcome = Callable[[Outcome], None]


class Pinger:
    def __init__(self, reactor: Reactor, host: Host, port: int | None) -> None:
        """If `port` is given, the process also accepts TCP connections there, as a target for exit probes."""
        argv = [sys.executable, "-I", "-S", pinger.__file__]
        self._reactor = reactor
        self._process: subprocess.Popen[bytes] = host.converse([*argv, *([str(port)] if port else [])])
        assert self._process.stdout is not None
        self._stdout = self._process.stdout.fileno()
        os.set_blocking(self._stdout, False)
        self._partial_line = b""
        self._last_id = 0
        self._outstanding: dict[int, tuple[float, OnOutcome]] = {}
        reactor.watch(self._stdout, self._read)

    def send(self, address: str, hops: int, on_outcome: OnOutcome) -> None:
        self._last_id += 1
        now = time.monotonic()
        while self._outstanding and (
            len(self._outstanding) > MAX_SENT or next(iter(self._outstanding.values()))[0] < now - ECHO_EXPIRY
        ):
            del self._outstanding[next(iter(self._outstanding))]
        self._outstanding[self._last_id] = (now, on_outcome)
        assert self._process.stdin is not None
        self._process.stdin.write(f"{self._last_id} {address} {hops}\n".encode())
        self._process.stdin.flush()

    def _read(self) -> None:
        try:
            data = os.read(self._stdout, 1 << 16)
        except BlockingIOError:
            return
        if not data:
            self._reactor.forget(self._stdout)
            return
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        for line in lines:
            number, kind, reporter = line.decode().split()
            if int(number) in self._outstanding:
                _, on_outcome = self._outstanding.pop(int(number))
                on_outcome(Outcome(kind, reporter))
