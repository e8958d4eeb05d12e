"""Compares today's code with a release: start, rest, memory, and how soon failures are known.

Both run at the same time, each in a world of its own, so that other work on the machine slows them alike. A mesh is
formed and watched at rest. Then more hosts join, one after another, and as many are cut off. Each of these is the relay
between two clients at that time.
"""

from __future__ import annotations

import random
import re
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import chain, pairwise
from statistics import mean, median

from scenarios.real.hosts import Host, World
from tests.measuring import beside
from tests.measuring.processes import resident_mib, wake_ups
from tests.measuring.programs import Smegmesh
from tests.measuring.release import compared, released
from tests.released.programs import Environment

FEWEST_HOSTS = 5
SETTLE_SECONDS = 75.0
"""Tunnels that were used are still watched closely for up to a minute."""
TRIALS = 5
PAUSE_SECONDS = 0.5
GRACE_SECONDS = 11.0
"""After this time a new member is watched like any other."""
ANSWER = re.compile(r"^\[([\d.]+)\] .* ttl=", re.MULTILINE)
"""A line of `ping -D`, with the time at which the answer came."""


class Mesh:
    """The hosts of one version of the code."""

    def __init__(self, world: World, count: int, release: Environment | None) -> None:
        self._program = Smegmesh(world, release)
        self._waiting = [world.host(f"h{number}") for number in range(count + TRIALS)]
        self._clients = world.host("asks"), world.host("answers")
        self._peers: list[Host] = []
        self._program.prepare([*self._waiting, *self._clients])

    def form(self) -> None:
        while len(self._waiting) > TRIALS:
            self.join()

    def join(self) -> float:
        """One more peer joins. Returns the seconds from its start until all others have answered its pings."""
        host = self._waiting.pop(0)
        seconds = beside.seconds_to_join(self._program, host, self._peers)
        self._peers.append(host)
        self._program.address(host)
        return seconds

    def close(self) -> None:
        self._program.world.close()

    def total(self, of_host: Callable[[Host], float]) -> float:
        return sum(map(of_host, self._peers))

    def resident_mib(self, host: Host) -> float:
        return resident_mib(self._program.daemons[host].pid)

    def wake_ups(self, host: Host) -> float:
        return wake_ups(self._program.daemons[host].pid)

    def add_clients(self) -> None:
        """Start two clients that have no direct path to each other."""
        for client, other in (self._clients, self._clients[::-1]):
            with (client.folder / "node.yaml").open("a") as settings:
                settings.write("role: client\n")
            for family in (4, 6):
                client.run(["ip", "route", "add", "blackhole", str(other.address(family))])
            beside.seconds_to_join(self._program, client, self._peers)

    def cut_off_relay(self) -> tuple[float, float]:
        """Returns the seconds until all peers know it, and the longest time in which the clients got no answer."""
        asks, answers = self._clients
        log = asks.folder / f"ping-{len(self._peers)}.log"
        ping = asks.start(["ping", "-n", "-D", "-i0.02", "-s1000", self._program.address(answers)], log=log)

        def answered_since(moment: float) -> bool:
            return any(float(at) > moment for at in ANSWER.findall(log.read_text()))

        beside.wait_until(partial(answered_since, 0), "the clients reach each other")
        sent = {peer: beside.sent_bytes(peer) for peer in self._peers}
        # A host may fail at any time between two heartbeats.
        time.sleep(random.uniform(0.5, 1.5))
        relay = max(self._peers, key=lambda peer: beside.sent_bytes(peer) - sent[peer])
        self._peers.remove(relay)
        relay.run(["ip", "link", "set", "eth0", "down"])
        known = beside.seconds_until_known(self._program, relay, self._peers)
        beside.wait_until(partial(answered_since, time.time()), "the clients reach each other again")
        for process in (ping, self._program.daemons[relay]):
            process.kill9()
        times = map(float, ANSWER.findall(log.read_text()))
        return known, max(later - earlier for earlier, later in pairwise(times))


def measure(count: int) -> Iterator[tuple[str, str]]:
    with released() as release, ExitStack() as worlds:
        pairs = {
            hosts: [Mesh(worlds.enter_context(World()), hosts, version) for version in (None, release)]
            for hosts in (count, min(FEWEST_HOSTS, count))
        }
        with ThreadPoolExecutor() as threads:
            list(threads.map(Mesh.form, chain(*pairs.values())))
            time.sleep(SETTLE_SECONDS)
            at_rest = list(threads.map(_idle, pairs.values(), pairs))
        for (hosts, meshes), figures in zip(pairs.items(), at_rest, strict=True):
            for figure, value in chain(figures, _joins_and_failures(meshes)):
                yield f"{hosts} hosts: {figure}", value
            for mesh in meshes:
                mesh.close()


def _joins_and_failures(meshes: Sequence[Mesh]) -> Iterator[tuple[str, str]]:
    today, before = map(median, _in_turn(meshes, Mesh.join))
    yield "one more host starts, joins, and pings all", compared(today, before, "{:.2f} s")
    for mesh in meshes:
        mesh.add_clients()
    time.sleep(GRACE_SECONDS)
    failures = _in_turn(meshes, Mesh.cut_off_relay)
    for index, figure in enumerate(("a host was cut off, and all know it", "a relay dies: time without answers")):
        today, before = (mean(trial[index] for trial in trials) for trials in failures)
        yield figure, compared(today, before, "{:.2f} s")


def _in_turn[Result](meshes: Sequence[Mesh], trial: Callable[[Mesh], Result]) -> list[list[Result]]:
    """The results of `TRIALS` trials for each mesh."""
    results: list[list[Result]] = [[] for _ in meshes]
    for _ in range(TRIALS):
        for mesh, found in zip(meshes, results, strict=True):
            time.sleep(PAUSE_SECONDS)
            found.append(trial(mesh))
    return results


def _idle(meshes: Sequence[Mesh], hosts: int) -> list[tuple[str, str]]:
    counters: dict[tuple[str, str], Callable[[Mesh, Host], float]] = {
        ("processor time of an idle host", "{:.3%} of a core"): lambda _, host: beside.host_processor_seconds(host),
        ("wake-ups of an idle daemon", "{:.1f} a second"): Mesh.wake_ups,
        ("sent by an idle host", "{:.0f} B/s"): lambda _, host: beside.sent_bytes(host),
    }

    def read() -> list[list[float]]:
        return [[mesh.total(partial(counter, mesh)) for mesh in meshes] for counter in counters.values()]

    first, figures = read(), []
    time.sleep(beside.IDLE)
    for (figure, form), starts, ends in zip(counters, first, read(), strict=True):
        today, before = ((end - start) / beside.IDLE / hosts for start, end in zip(starts, ends, strict=True))
        figures.append((figure, compared(today, before, form)))
    today, before = (mesh.total(mesh.resident_mib) / hosts for mesh in meshes)
    return [*figures, ("memory of the daemon", compared(today, before, "{:.1f} MiB"))]
