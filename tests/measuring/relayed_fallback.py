"""Compares the TCP fallback with that of release 9, with a wireguard-go that does not batch.

A guest whose UDP is blocked exchanges data with its peer, and through that peer with another client.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from math import inf
from statistics import median

from scenarios.real.hosts import World
from smeg.edges.wireguard.programs import FIRST_BATCHING_VERSION, query_version
from smeg.errors import LocalError
from tests.helpers.nodes import Node
from tests.measuring.alternating import RELEASE, Samples, launchers
from tests.measuring.degraded_paths import MESH, Site
from tests.measuring.fallback import shaper
from tests.measuring.pairs import BLOCKED, answered_pings
from tests.measuring.processes import speed
from tests.measuring.release import released
from tests.measuring.watching import wait_until

PROGRAM = "/usr/bin/wireguard-go"
SECONDS, SLOW_SECONDS = 3, 6
"""The duration of a transfer on the fast link, and on the slow one."""
TRANSFERS = {
    "relayed download": ("store", "guest"),
    "relayed upload": ("guest", "store"),
    "download from the peer": ("peer", "guest"),
    "upload to the peer": ("guest", "peer"),
}
"""The sender and the receiver for each row."""
PINGS = {
    "ping beside a relayed download at 10 Mbit/s": ("store", "guest"),
    "ping beside an upload to the peer at 10 Mbit/s": ("guest", "peer"),
}


class Hotel:
    """The mesh of one version."""

    def __init__(self, world: World, launch: Sequence[str]) -> None:
        self._nodes = {}
        for name, role in ("peer", "peer"), ("guest", "client"), ("store", "client"):
            host = world.host(name)
            self._nodes[name] = Node(host, "userspace", role=role, wireguardProgram=PROGRAM, heartBeatInterval=None)
        guest = self._nodes["guest"]
        guest.host.run(["nft", "-f", "-"], input=BLOCKED)
        Site(world, launch).start_mesh(*self._nodes.values())

    def warm_up(self) -> None:
        """The first packets find the paths, which no row is meant to measure."""
        for name in ("peer", "store"):
            address = self._nodes[name].address(MESH)
            wait_until(partial(self._nodes["guest"].pings, address), f"the guest reaches the {name}")
        self.rate("store", "guest", seconds=2)

    def slow_down(self) -> None:
        for name in ("peer", "guest"):
            self._nodes[name].host.run(shaper("10mbit"))

    def rate(self, sender: str, receiver: str, seconds: int = SECONDS) -> float:
        """In Mbit/s."""
        server = self._nodes[receiver]
        return speed(self._nodes[sender].host, server.host, server.address(MESH), seconds)

    def ping_beside_transfer(self, sender: str, receiver: str) -> float:
        """The median RTT in milliseconds. A lost ping counts as infinitely slow."""
        host = self._nodes[sender].host
        log = host.folder / "ping.log"
        ping = host.start(["ping", "-n", "-D", "-i0.1", self._nodes[receiver].address(MESH)], log=log)
        try:
            self.rate(sender, receiver, SLOW_SECONDS)
        finally:
            ping.kill9()
        rtts = {answer.number: answer.milliseconds for answer in answered_pings(log)}
        if not rtts:
            raise TimeoutError("no ping was answered")
        return median(rtts.get(number, inf) for number in range(1, max(rtts) + 1))


def measure(transfers: int) -> Iterator[tuple[str, str]]:
    """Raises `LocalError` without the right wireguard-go, and at the end if a row could not be measured."""
    _check_program()
    samples = Samples()
    with released(RELEASE) as release, ExitStack() as worlds:
        hotels = {}
        for version, launch in launchers(release, 0).items():
            hotels[version] = Hotel(worlds.enter_context(World()), launch)
        for hotel in hotels.values():
            hotel.warm_up()
        for row, ends in TRANSFERS.items():
            for number in range(transfers):
                for version in launchers(release, number):
                    samples.take(row, version, partial(hotels[version].rate, *ends))
            yield from samples.medians(row, "{:.1f} Mbit/s")
        for hotel in hotels.values():
            hotel.slow_down()
        for row, ends in PINGS.items():
            for version, hotel in hotels.items():
                samples.take(row, version, partial(hotel.ping_beside_transfer, *ends))
            yield from samples.medians(row, "{:.0f} ms")
    samples.check_complete()


def _check_program() -> None:
    version = query_version(PROGRAM)
    if version is None or version >= FIRST_BATCHING_VERSION:
        message = f"{PROGRAM} is missing, or is not a wireguard-go without batching"
        raise LocalError("no-old-wireguard", message, "install the package wireguard-go of Debian 12")
