"""Compares the throughput of WireGuard over TCP with that of a release, on a link of 50 Mbit/s and on a fast one."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from statistics import median

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, form_mesh
from tests.measuring.pairs import BLOCKED
from tests.measuring.processes import speed
from tests.measuring.release import compared, launcher, released
from tests.measuring.watching import wait_until

RELEASE = 7
SECONDS = 5


def shaper(rate: str) -> list[str]:
    """The command that limits what a host sends to a rate like `50mbit`."""
    return ["tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", rate, "burst", "32kb", "latency", "50ms"]


def measure(transfers: int) -> Iterator[tuple[str, str]]:
    with released(RELEASE) as release:
        before, today = rates(transfers, launcher(release)), rates(transfers, ())
    for name, rate in today.items():
        yield name, compared(rate, before[name], "{:.1f} Mbit/s", RELEASE)


def rates(transfers: int, launch: Sequence[str]) -> dict[str, float]:
    """The medians for a client whose UDP is blocked, and its peer."""
    with World() as world:
        peer = Node(world.host("peer"), world.wireguard(), heartBeatInterval=None)
        client = Node(world.host("client"), world.wireguard(), heartBeatInterval=None, role="client")
        client.host.run(["nft", "-f", "-"], input=BLOCKED)
        for node in (peer, client):
            node.start(*launch)
        form_mesh([peer, client], "home")
        wait_until(lambda: client.pings(peer.address("home")), "the tunnel works")
        found = {}
        for link in ("fast link", "50 Mbit/s"):
            for name, sender, receiver in ("to the peer", client, peer), ("to the client", peer, client):
                runs = [speed(sender.host, receiver.host, receiver.address("home"), SECONDS) for _ in range(transfers)]
                found[f"{link}, {name}"] = median(runs)
            for node in (peer, client) if link == "fast link" else ():
                node.host.run(shaper("50mbit"))
        return found
