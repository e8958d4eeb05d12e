"""Captures the pings on several hosts, and finds loops."""

import sys
from collections import Counter
from collections.abc import Mapping

from scenarios.real.hosts import Host, Process
from smeg.wire.own_pings import ECHO_ID
from tests.daemons import capture
from tests.daemons.capture import READY, Seen
from tests.helpers.nodes import wait_for


class Captures:
    """Runs `capture.py` on each of these hosts."""

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self._taps: dict[str, Process] = {}
        for name, host in hosts.items():
            argv = [sys.executable, "-IS", capture.__file__]
            self._taps[name] = host.start(argv, log=host.folder / "capture.log")
        for name, tap in self._taps.items():
            wait_for(f"{name} captures", lambda tap=tap: tap.log.read_text().startswith(READY), 20)  # type: ignore[misc]

    def seen(self, name: str) -> list[Seen]:
        assert self._taps[name].running
        return Seen.read(self._taps[name].log.read_text())

    def loops(self) -> list[str]:
        """Signs of loops: packets that passed an interface twice in the same direction, and packets whose hop limit ran
        out."""
        found: list[str] = []
        for name in self._taps:
            seen = self.seen(name)
            # A restarted daemon numbers its own pings from 1 again, with the same identifier.
            twice = Counter(one.passage for one in seen if one.identifier != ECHO_ID)
            found += [f"{name}: {passage}" for passage, times in twice.items() if times > 1]
            found += [f"{name}: {one}" for one in seen if one.kind == "exceeded"]
        return found
