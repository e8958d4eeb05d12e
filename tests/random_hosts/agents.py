"""Sends probes from all machines at once, and compares their outcomes with what is expected."""

import json
import os
import select
import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Mapping
from itertools import count
from pathlib import Path
from subprocess import Popen

from scenarios.real.hosts import Host
from tests.helpers.nodes import PATIENCE
from tests.random_hosts.model import NOTHING, sees
from tests.random_hosts.network import USER_ID, Addresses
from tests.random_hosts.probes import CLOSED, DNS, OPEN, Probe

_PROGRAM = Path(__file__).with_name("agent.py").read_text()
_DNS_SERVERS = ("resolver", "web", "neighbour", "desktop", "printer", "depot", "vm")
_QUIET = 0.05
"""Seconds without news after which a round ends, once all expected answers have come."""
_SHORTEST, _LONGEST = 0.2 * PATIENCE, 3.0 * PATIENCE
"""Seconds for which a round waits for expected answers."""
_PADDING = 3000


class Agents:
    """One `agent.py` on each of these machines. `with_user` gets a second one, `user`, that does not run as root."""

    def __init__(self, hosts: Iterable[Host], fills_packets: bool = False, with_user: Host | None = None) -> None:
        self.fills_packets = fills_packets
        """Whether the requests and answers by TCP need full-size packets. Those to DNS servers never do."""
        self._programs = {}
        for host in hosts:
            ports = (OPEN, CLOSED, DNS) if host.name in _DNS_SERVERS else (OPEN, CLOSED)
            self._programs[host.name] = _start(host, 0, ports)
        if with_user is not None:
            self._programs["user"] = _start(with_user, USER_ID, ())
        for program in self._programs.values():
            assert program.stdout.readline() == b"ready\n"
        self._names = {program.stdout.fileno(): name for name, program in self._programs.items()}
        self._unread = dict.fromkeys(self._names, b"")
        self._tokens = (f"t{number}" for number in count())

    def differences(self, wanted: Mapping[Probe, str], addresses: Addresses, seconds: float) -> dict[Probe, str]:
        """Try each probe once. Returns the outcomes that are not as `wanted`.

        The probes that must fail are sent first. So they have had their chance when the others are answered."""
        probes = {next(self._tokens): probe for probe in sorted(wanted, key=lambda each: wanted[each] != NOTHING)}
        self._send(probes, addresses)
        awaited = {token for token, probe in probes.items() if wanted[probe] != NOTHING}
        names = {address: name for (name, _), address in addresses.items()}
        heard, answered = defaultdict(set), set()
        deadline = time.monotonic() + seconds
        while news := self._news(_QUIET if awaited <= answered else deadline - time.monotonic()):
            for machine, kind, token, *source in news:
                if kind == "heard":
                    heard[token].add(sees(machine, names.get(source[0], source[0])))
                else:
                    answered.add(token)
        outcomes = {probe: _outcome(heard[token], token in answered) for token, probe in probes.items()}
        return {probe: outcome for probe, outcome in outcomes.items() if outcome != wanted[probe]}

    def _send(self, probes: Mapping[str, Probe], addresses: Addresses) -> None:
        requests = defaultdict(list)
        for token, probe in probes.items():
            padding = _PADDING if self.fills_packets and probe.protocol == "tcp" and probe.port != DNS else 0
            address = addresses[probe.target, probe.family]
            requests[probe.client].append((token, probe.protocol, address, probe.port, padding))
        for name, program in self._programs.items():
            program.stdin.write(f"{json.dumps(requests[name])}\n".encode())
            program.stdin.flush()

    def _news(self, seconds: float) -> list[list[str]]:
        """The words of the next lines, each after the name of its machine. Empty if none come in that time."""
        lines: list[list[str]] = []
        while not lines and (readable := select.select(list(self._names), [], [], max(seconds, 0))[0]):
            for pipe in readable:
                piece = os.read(pipe, 1 << 16)
                assert piece, f"the agent of {self._names[pipe]} has ended"
                *whole, self._unread[pipe] = (self._unread[pipe] + piece).split(b"\n")
                lines += [[self._names[pipe], *line.decode().split()] for line in whole]
        return lines


def _start(host: Host, user_id: int, ports: Iterable[int]) -> Popen[bytes]:
    return host.converse([sys.executable, "-IS", "-c", _PROGRAM, str(user_id), *map(str, ports)])


def _outcome(heard: set[str], is_answered: bool) -> str:
    """A request that arrives counts, even if its answer is lost."""
    if not heard:
        return "somebody else answers" if is_answered else NOTHING
    return " and ".join(sorted(heard)) + ("" if is_answered else ", but no answer comes")


class Comparison:
    """Compares outcomes again and again, while the daemons catch up with their commands."""

    def __init__(self, agents: Agents, wanted: Mapping[Probe, str], addresses: Addresses) -> None:
        self._agents, self._wanted, self._addresses = agents, wanted, addresses
        self._seconds = _SHORTEST
        self._differing = {probe: "not tried" for probe, outcome in wanted.items() if outcome != NOTHING}

    def agrees(self) -> bool:
        """Whether all probes are as expected in the same round. That is tried once those that differed have agreed."""
        again = {probe: self._wanted[probe] for probe in self._differing}
        self._differing = self._agents.differences(again, self._addresses, self._seconds)
        self._seconds = min(self._seconds * 1.2, _LONGEST)
        if not self._differing:
            self._differing = self._agents.differences(self._wanted, self._addresses, _LONGEST)
        return not self._differing

    def report(self) -> str:
        """A line for each probe that differs. It tries all of them once more."""
        differing = self._differing | self._agents.differences(self._wanted, self._addresses, _LONGEST)
        return "\n".join(
            f"{probe}: expected: {self._wanted[probe]}; found: {outcome}"
            for probe, outcome in sorted(differing.items())
        )
