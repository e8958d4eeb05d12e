"""A stream of pings, for tests that count the packets that a change costs."""

from __future__ import annotations

import re
from itertools import count

from scenarios.real.hosts import Host
from tests.nodes import wait_for

FEW = 7
"""pings of a stream that a busy machine may drop. A handshake that fails costs fifty."""
_numbers = count(1)


class Pings:
    """Pings an address ten times a second, until `stop` is called or the world ends."""

    def __init__(self, host: Host, address: str) -> None:
        log = host.folder / f"ping-{next(_numbers)}.log"
        self._process = host.start(["ping", "-n", "-i0.1", "-W30", address], log=log)

    def answered(self) -> set[int]:
        """The sequence numbers of the answered pings. The first ping has the number 1."""
        return {int(number) for number in re.findall(r"icmp_seq=(\d+) ttl=", self._process.log.read_text())}

    def wait_for_answers(self, more: int = 10) -> None:
        expected = len(self.answered()) + more
        wait_for("pings are answered", lambda: len(self.answered()) >= expected, 20)

    def lost(self) -> int:
        """How many pings before the last answered one had no answer."""
        answered = self.answered()
        return max(answered) - len(answered)

    def stop(self) -> None:
        self._process.kill9()
