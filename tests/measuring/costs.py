"""Measures a large and a small mesh of real daemons: start, rest, memory, and how soon failures are known.

Both are formed and watched at rest at the same time. Then more hosts join, one after another, and as many are cut off.
Each of these is the relay between two clients at that time.
"""

import random
import re
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import chain, pairwise
from statistics import mean, median

from scenarios.real.hosts import Host, World
from tests.measuring import beside
from tests.measuring.processes import resident_mib, wake_ups
from tests.measuring.programs import Smegmesh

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
    """`form` starts `count` peers. `TRIALS` more peers and two clients can join later."""

    def __init__(self, world: World, count: int) -> None:
        self._program = Smegmesh(world)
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
    sizes = (count, FEWEST_HOSTS) if count > FEWEST_HOSTS else (count,)
    with ExitStack() as worlds:
        meshes = {hosts: Mesh(worlds.enter_context(World()), hosts) for hosts in sizes}
        with ThreadPoolExecutor() as threads:
            list(threads.map(Mesh.form, meshes.values()))
            time.sleep(SETTLE_SECONDS)
            at_rest = list(threads.map(_idle, meshes.values(), meshes))
        for (hosts, mesh), figures in zip(meshes.items(), at_rest, strict=True):
            for figure, value in chain(figures, _joins_and_failures(mesh)):
                yield f"{hosts} hosts: {figure}", value
            mesh.close()


def _joins_and_failures(mesh: Mesh) -> Iterator[tuple[str, str]]:
    yield "one more host starts, joins, and pings all", f"{median(_repeat(mesh.join)):.2f} s"
    mesh.add_clients()
    time.sleep(GRACE_SECONDS)
    until_known, without_answers = zip(*_repeat(mesh.cut_off_relay), strict=True)
    yield "a host was cut off, and all know it", f"{mean(until_known):.2f} s"
    yield "a relay dies: time without answers", f"{mean(without_answers):.2f} s"


def _repeat[Result](trial: Callable[[], Result]) -> Iterator[Result]:
    for _ in range(TRIALS):
        time.sleep(PAUSE_SECONDS)
        yield trial()


def _idle(mesh: Mesh, hosts: int) -> list[tuple[str, str]]:
    counters: dict[tuple[str, str], Callable[[Host], float]] = {
        ("CPU time of an idle host", "{:.3%} of a core"): beside.host_processor_seconds,
        ("wake-ups of an idle daemon", "{:.1f} a second"): mesh.wake_ups,
        ("sent by an idle host", "{:.0f} B/s"): beside.sent_bytes,
    }

    def read() -> list[float]:
        return [mesh.total(counter) for counter in counters.values()]

    first, figures = read(), []
    time.sleep(beside.IDLE)
    for (figure, form), start, end in zip(counters, first, read(), strict=True):
        figures.append((figure, form.format((end - start) / beside.IDLE / hosts)))
    return [*figures, ("memory of the daemon", f"{mesh.total(mesh.resident_mib) / hosts:.1f} MiB")]
