"""A stream of pings, for tests that count the packets that a change costs."""

import re
import time
from itertools import count

from scenarios.real.hosts import Host
from tests.helpers.nodes import PATIENCE, wait_for

LATE = 20.0 * PATIENCE
"""Seconds after which a ping without an answer counts as lost."""
_numbers = count(1)


class Pings:
    """Pings an address ten times a second, until `stop` is called or the world ends."""

    def __init__(self, host: Host, address: str) -> None:
        self._pings = f"the pings from {host.name} to {address}"
        log = host.folder / f"ping-{next(_numbers)}.log"
        self._process = host.start(["ping", "-n", "-i0.1", "-W30", address], log=log)

    def answered(self) -> set[int]:
        """The sequence numbers of the answered pings. The first ping has the number 1."""
        return {int(number) for number in re.findall(r"icmp_seq=(\d+) ttl=", self._process.log.read_text())}

    def wait_for_answers(self, more: int = 10, through: str = "the mesh") -> None:
        expected = len(self.answered()) + more
        wait_for(f"{self._pings} are answered through {through}", lambda: len(self.answered()) >= expected, 20)

    def unanswered(self) -> list[int]:
        """The pings that were lost since the tunnel began to work: between the first answer and now. Waits for late
        answers. Only a test with the marker `alone` may assert this."""
        self.wait_for_answers(2)
        answered = self.answered()
        sent, deadline = set(range(min(answered), max(answered))), time.monotonic() + LATE
        wait_for("late answers", lambda: sent <= self.answered() or time.monotonic() > deadline, LATE)
        return sorted(sent - self.answered())

    def stop(self) -> None:
        self._process.kill9()
