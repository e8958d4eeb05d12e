"""Runs `echo_stream.py` between two hosts, and tells from its log when traffic was back after a fault."""

import sys
import time
from bisect import bisect_left
from collections.abc import Sequence
from math import inf
from statistics import median

from scenarios.real.hosts import Host
from tests.measuring import echo_stream
from tests.measuring.watching import seconds_until, wait_until

STEADY = 5.0
"""Traffic is back at the first echo from which, for this many seconds, `GOOD_SHARE` of all are answered in time."""
GOOD_SHARE = 0.95
LONGEST_RTT = 1.0
WATCH = 60.0
"""Seconds after a fault for which traffic and the TCP connection are awaited."""


def steady_from(answered: Sequence[float]) -> float:
    """When traffic became steady, or `inf`. `answered` has the sorted times at which the answered echoes were sent."""
    needed = GOOD_SHARE * STEADY / echo_stream.INTERVAL
    for index, at in enumerate(answered):
        if bisect_left(answered, at + STEADY) - index >= needed:
            return at
    return inf


class Stream:
    def __init__(self, sender: Host, receiver: Host, address: str) -> None:
        """Starts the traffic, and waits until it is steady. Raises `TimeoutError`."""
        program = [sys.executable, "-I", "-S", echo_stream.__file__]
        self._log = sender.folder / "stream.log"
        receiver.start(program)
        sender.start([*program, address], log=self._log)
        self.wait_until_steady()

    def wait_until_steady(self) -> None:
        since = time.monotonic()
        wait_until(lambda: self._back_at(since, LONGEST_RTT) < inf and self._events("tcp", since), "traffic flows")

    def recovery(self, fault_at: float, longest_rtt: float = LONGEST_RTT) -> str:
        """Wait until traffic is back after a fault at this monotonic time, and describe what has happened."""

        def is_over() -> bool:
            back_at = self._back_at(fault_at, longest_rtt)
            return back_at < inf and self._fate_of_tcp(back_at) != "stalled"

        seconds_until(is_over, fault_at + WATCH - time.monotonic())
        back_at = self._back_at(fault_at, longest_rtt)
        if back_at < inf:
            return f"back after {back_at - fault_at:.1f} s; TCP {self._fate_of_tcp(back_at)}"
        return f"not back within {WATCH:g} s: {self._quality(fault_at)}; TCP {self._fate_of_tcp(fault_at + WATCH / 2)}"

    def _events(self, kind: str, since: float) -> list[tuple[float, float]]:
        """The time and the RTT of each."""
        # The last line may be incomplete.
        lines = (line.split() for line in self._log.read_text().split("\n")[:-1])
        events = [(float(line[1]), float(line[2])) for line in lines if line[0] == kind]
        return sorted(event for event in events if event[0] >= since)

    def _back_at(self, since: float, longest_rtt: float) -> float:
        return steady_from([at for at, rtt in self._events("udp", since) if rtt <= longest_rtt])

    def _fate_of_tcp(self, since: float) -> str:
        if self._events("closed", -inf):
            return "was reset"
        return "survived" if self._events("tcp", since) else "stalled"

    def _quality(self, since: float) -> str:
        until = time.monotonic() - LONGEST_RTT
        rtts = [rtt for at, rtt in self._events("udp", since) if at < until]
        loss = max(0.0, 1 - len(rtts) * echo_stream.INTERVAL / (until - since))
        return f"{100 * loss:.0f} % loss" + (f", RTT {1000 * median(rtts):.0f} ms" if rtts else "")
