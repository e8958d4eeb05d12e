"""Compares the throughput of WireGuard over TCP with that of the last release, without a limit and at 50 Mbit/s."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from statistics import median
from typing import NamedTuple

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, form_mesh
from tests.measuring.pairs import BLOCKED
from tests.measuring.processes import IPERF, processes_of, processor_seconds, speed
from tests.measuring.release import compared, launcher, released
from tests.measuring.watching import wait_until
from tests.released.kept import NEWEST

MESH = "home"
SECONDS = 5
DIRECTIONS = {"to the peer": ("client", "peer"), "to the client": ("peer", "client")}
"""The sender and the receiver."""


def shaper(rate: str) -> list[str]:
    """The command that limits what a host sends to a rate like `50mbit`."""
    return ["tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", rate, "burst", "32kb", "latency", "50ms"]


class Transfer(NamedTuple):
    rate: float
    """In Mbit/s."""
    per_cpu_second: float
    """The Mbit for each CPU second of both daemons and their wireguard-go."""


class Pair:
    """A client whose UDP is blocked, and its peer, both of one version."""

    def __init__(self, world: World, launch: Sequence[str]) -> None:
        peer = Node(world.host("peer"), world.wireguard(), heartBeatInterval=None)
        client = Node(world.host("client"), world.wireguard(), heartBeatInterval=None, role="client")
        client.host.run(["nft", "-f", "-"], input=BLOCKED)
        self.nodes = {"peer": peer, "client": client}
        for node in self.nodes.values():
            node.start(*launch)
        form_mesh([peer, client], MESH)
        wait_until(lambda: client.pings(peer.address(MESH)), "the tunnel works")

    def slow_down(self) -> None:
        for node in self.nodes.values():
            node.host.run(shaper("50mbit"))

    def transfer(self, sender: str, receiver: str) -> Transfer:
        server = self.nodes[receiver]
        address = server.address(MESH)
        used_before = self._cpu_seconds()
        rate = speed(self.nodes[sender].host, server.host, address, SECONDS)
        return Transfer(rate, rate * SECONDS / (self._cpu_seconds() - used_before))

    def _cpu_seconds(self) -> float:
        total = 0.0
        for node in self.nodes.values():
            for pid in processes_of(node.host):
                with suppress(FileNotFoundError, ProcessLookupError):  # It may have ended meanwhile.
                    if Path(f"/proc/{pid}/comm").read_text().strip() != IPERF:
                        total += processor_seconds(pid)
        return total


def measure(transfers: int) -> Iterator[tuple[str, str]]:
    with released(NEWEST) as release, World() as world, World() as old_world:
        today, before = Pair(world, ()), Pair(old_world, launcher(release))
        yield from _compare("unlimited link", today, before, transfers)
        today.slow_down()
        before.slow_down()
        yield from _compare("50 Mbit/s", today, before, transfers)


def _compare(link: str, today: Pair, before: Pair, transfers: int) -> Iterator[tuple[str, str]]:
    """The versions take turns, so that a change in the machine's load affects both alike."""
    for direction, ends in DIRECTIONS.items():
        done: dict[Pair, list[Transfer]] = {today: [], before: []}
        for number in range(transfers):
            for pair in (before, today) if number % 2 else (today, before):
                done[pair].append(pair.transfer(*ends))
        rate, old_rate = (median(each.rate for each in done[pair]) for pair in (today, before))
        yield f"{link}, {direction}", compared(rate, old_rate, "{:.1f} Mbit/s", NEWEST)
        mbit, old_mbit = (median(each.per_cpu_second for each in done[pair]) for pair in (today, before))
        yield f"{link}, {direction}, per CPU second", compared(mbit, old_mbit, "{:.0f} Mbit", NEWEST)
