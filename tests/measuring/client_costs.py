"""Compares the CPU time of a client with that of another checkout: idle, idle after traffic, and for a start.

Each version has a mesh of its own. Both run at the same time, so that other load on the machine affects them alike.
"""

import signal
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import mean, median

from scenarios.real.hosts import World
from tests.helpers.nodes import Node
from tests.measuring.beside import host_processor_seconds
from tests.measuring.checkouts import checked_out, compared
from tests.measuring.costs import SETTLE_SECONDS
from tests.measuring.many_daemons import PEERS, Figures, ManyDaemons
from tests.measuring.processes import processor_seconds, wake_ups
from tests.measuring.watching import PATIENCE, alive, wait_until
from tests.released.programs import launcher

STARTS = 15
"""The median of this many starts counts."""
START_SECONDS = 3.0
"""A daemon is asked for the first time after this long, because each question costs it CPU time."""


def _pid(node: Node) -> int:
    assert node.daemon is not None
    return node.daemon.pid


COUNTERS: dict[tuple[str, str], Callable[[Node], float]] = {
    ("CPU time of the daemon", "{:.3%} of a core"): lambda node: processor_seconds(_pid(node), with_children=True),
    ("CPU time with wireguard-go", "{:.3%} of a core"): lambda node: host_processor_seconds(node.host),
    ("wake-ups of the daemon", "{:.1f} a second"): lambda node: wake_ups(_pid(node)),
}


def measure(clients: int, seconds: int, checkout: Path | None = None) -> Figures:
    """`seconds` is how long the idle clients are watched each time."""
    if checkout is None:
        yield "left out", "needs --checkout"
        return
    versions: list[Sequence[str]] = [(), launcher(checked_out(checkout))]
    other = checkout.absolute().name
    with World() as one, World() as two, ThreadPoolExecutor() as threads:
        meshes = [
            ManyDaemons(world, PEERS + clients, PATIENCE, version)
            for world, version in zip((one, two), versions, strict=True)
        ]
        list(threads.map(_form, meshes))
        time.sleep(SETTLE_SECONDS)
        yield from _idle("calm client", meshes, seconds, other)
        yield "pairs that answer", f"; {other}: ".join(threads.map(ManyDaemons.ping, meshes))
        yield from _idle("client after these pings", meshes, seconds, other)
        starts = [[_restart(mesh) for mesh in meshes] for _ in range(STARTS)]
        today, before = map(median, zip(*starts, strict=True))
        yield "CPU time of a client's start, with child processes", compared(today, before, "{:.2f} s", other)


def _form(mesh: ManyDaemons) -> None:
    list(mesh.start())
    list(mesh.join())
    if not set(mesh.clients) <= set(mesh.nodes):
        raise TimeoutError("not all clients have joined")
    mesh.ping()


def _idle(name: str, meshes: Sequence[ManyDaemons], seconds: int, other: str) -> Figures:
    def read() -> list[list[float]]:
        return [[mean(map(counter, mesh.clients)) for mesh in meshes] for counter in COUNTERS.values()]

    first = read()
    time.sleep(seconds)
    for (figure, form), starts, ends in zip(COUNTERS, first, read(), strict=True):
        today, before = ((end - start) / seconds for start, end in zip(starts, ends, strict=True))
        yield f"{name}: {figure}", compared(today, before, form, other)


def _restart(mesh: ManyDaemons) -> float:
    """Restart a client as systemd does. Returns the CPU time of the new daemon until it has rejoined the mesh."""
    client = mesh.clients[0]
    client.stop(signal.SIGUSR1)
    mesh.launch(client)
    time.sleep(START_SECONDS)
    wait_until(lambda: alive(client) == len(mesh.nodes), f"{client.name} is back")
    return processor_seconds(_pid(client), with_children=True)
