"""Pings in the background, and notes when each reply arrives, so that the demo can measure an outage."""

import os
import re
import signal
import time
from contextlib import suppress
from threading import Thread
from types import TracebackType
from typing import NamedTuple, Self

from scenarios.real.hosts import Host
from scenarios.real.processes import child_of

_REPLY = re.compile(r"(\d+ bytes from) .*(: icmp_seq=\d+ .*time=.* ms)")


class _Reply(NamedTuple):
    arrival: float
    line: str


class RunningPing:
    """Runs until the end of its `with` block."""

    def __init__(self, host: Host, name: str) -> None:
        argv = ["ping", "-n", "-i", "0.2", name]
        self.command = " ".join(argv)
        self.replies: list[_Reply] = []
        self._name = name
        self._process = host.converse(["env", "LC_ALL=C", *argv])
        self._reader = Thread(target=self._read, daemon=True)
        self._reader.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        pid = child_of(self._process)
        if pid is not None:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self._reader.join()

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            if reply := _REPLY.match(line.decode()):
                # With the IPv6 address, the line would not fit 80 columns.
                self.replies.append(_Reply(time.monotonic(), f"{reply[1]} {self._name}{reply[2]}"))

    def lines(self, start: int, end: int) -> list[str]:
        return [reply.line for reply in self.replies[start:end]]

    def longest_gap(self, since: int) -> tuple[float, int]:
        """The longest wait for a reply with this index or a later one, in seconds, and that reply's index."""
        gaps = []
        for index in range(since, len(self.replies)):
            gaps.append((self.replies[index].arrival - self.replies[index - 1].arrival, index))
        return max(gaps)
