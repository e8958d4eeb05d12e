"""Measures WireGuard over TCP: its throughput without a limit and at 50 Mbit/s, and pings beside a transfer."""

from collections.abc import Iterator
from contextlib import suppress
from math import inf
from pathlib import Path
from statistics import median
from typing import NamedTuple

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, start_mesh
from tests.measuring.pairs import BLOCKED, answered_pings
from tests.measuring.processes import IPERF, processes_of, processor_seconds, speed
from tests.measuring.watching import wait_until

MESH = "home"
SECONDS, SLOW_SECONDS = 5, 6
"""The duration of a transfer whose rate is measured, and of one with pings beside it."""
DIRECTIONS = {"to the peer": ("client", "peer"), "to the client": ("peer", "client")}
"""The sender and the receiver."""
PINGS = {
    "ping beside a relayed download at 10 Mbit/s": ("store", "client"),
    "ping beside an upload to the peer at 10 Mbit/s": ("client", "peer"),
}


class Transfer(NamedTuple):
    rate: float
    """In Mbit/s."""
    per_cpu_second: float
    """The Mbit for each CPU second of both daemons and their wireguard-go."""


class Mesh:
    """A client whose UDP is blocked, and its peer."""

    def __init__(self, world: World) -> None:
        self._world = world
        peer = Node(world.host("peer"), world.wireguard(), heartBeatInterval=None)
        client = Node(world.host("client"), world.wireguard(), heartBeatInterval=None, role="client")
        client.host.run(["nft", "-f", "-"], input=BLOCKED)
        self.nodes = {"peer": peer, "client": client}
        start_mesh([peer, client], MESH)
        wait_until(lambda: client.pings(peer.address(MESH)), "the tunnel works")

    def add_store(self) -> None:
        """Add a second client, which the first reaches through the peer."""
        store = Node(self._world.host("store"), self._world.wireguard(), heartBeatInterval=None, role="client")
        store.start()
        store.call("join-mesh", token=self.nodes["peer"].call("invite", mesh=MESH)["token"])
        self.nodes["store"] = store
        wait_until(lambda: self.nodes["client"].pings(store.address(MESH)), "the client reaches the store")

    def limit(self, rate: str) -> None:
        """Limit what the peer and the first client send to a rate like `50mbit`."""
        shaper = f"tc qdisc replace dev eth0 root tbf rate {rate} burst 32kb latency 50ms"
        for name in ("peer", "client"):
            self.nodes[name].host.run(shaper.split())

    def ping_beside_transfer(self, sender: str, receiver: str) -> float:
        """The median RTT in milliseconds. A lost ping counts as infinitely slow."""
        host, server = self.nodes[sender].host, self.nodes[receiver]
        address = server.address(MESH)
        log = host.folder / "ping.log"
        log.write_text("")
        ping = host.start(["ping", "-n", "-D", "-i0.1", address], log=log)
        try:
            speed(host, server.host, address, SLOW_SECONDS)
        finally:
            ping.kill9()
        rtts = {answer.number: answer.milliseconds for answer in answered_pings(log)}
        if not rtts:
            raise TimeoutError("no ping was answered")
        return median(rtts.get(number, inf) for number in range(1, max(rtts) + 1))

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
                with suppress(OSError):  # It may have ended meanwhile.
                    if Path(f"/proc/{pid}/comm").read_text().strip() != IPERF:
                        total += processor_seconds(pid)
        return total


def measure(transfers: int) -> Iterator[tuple[str, str]]:
    """Medians of so many transfers."""
    with World() as world:
        mesh = Mesh(world)
        yield from _throughput("unlimited link", mesh, transfers)
        mesh.limit("50mbit")
        yield from _throughput("50 Mbit/s", mesh, transfers)
        # It joins only now, so that its CPU time is in no figure above.
        mesh.add_store()
        mesh.limit("10mbit")
        for row, ends in PINGS.items():
            yield row, f"{median(mesh.ping_beside_transfer(*ends) for _ in range(transfers)):.0f} ms"


def _throughput(link: str, mesh: Mesh, transfers: int) -> Iterator[tuple[str, str]]:
    for direction, ends in DIRECTIONS.items():
        done = [mesh.transfer(*ends) for _ in range(transfers)]
        yield f"{link}, {direction}", f"{median(each.rate for each in done):.1f} Mbit/s"
        yield f"{link}, {direction}, per CPU second", f"{median(each.per_cpu_second for each in done):.0f} Mbit"
