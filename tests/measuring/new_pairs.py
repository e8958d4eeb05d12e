"""Compares the CPU time of a new pair with that of another checkout.

Two clients exchange one ping. That costs a handshake through their relays, a direct path, a preshared key, and path MTU
discovery. All processes of all hosts count, less what they use while idle. Each version has a mesh
of its own, and both run at the same time, so that other load on the machine affects them alike.
"""

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from actors.host.check_times import TUNNELS_ONLY_CHECK_EVERY
from scenarios.real.hosts import World
from tests.helpers.nodes import Node
from tests.measuring.checkouts import checked_out, compared
from tests.measuring.many_daemons import MESH, PEERS, PING_SECONDS, TARGETS, Figures, ManyDaemons
from tests.measuring.processes import processes_of, processor_seconds
from tests.measuring.watching import PATIENCE
from tests.released.programs import launcher

SETTLE = 40.0
"""Seconds after the joins until the hosts count as idle."""
WINDOW = TUNNELS_ONLY_CHECK_EVERY
"""Seconds for which CPU time is counted: a multiple of the daemons' own periodic checks."""


def measure(clients: int, checkout: Path | None = None) -> Figures:
    if checkout is None:
        yield "left out", "needs --checkout"
        return
    versions, other = ((), launcher(checked_out(checkout))), checkout.absolute().name
    count = PEERS + max(clients, 2 * TARGETS + 1)
    with World() as one, World() as two, ThreadPoolExecutor() as threads:
        meshes = [ManyDaemons(world, count, PATIENCE, each) for world, each in zip((one, two), versions, strict=True)]
        list(threads.map(_form, meshes))
        pairs = list(threads.map(_pairs, meshes))
        time.sleep(SETTLE)
        idle = list(threads.map(_cpu_time, meshes, ([], [])))
        busy = list(threads.map(_cpu_time, meshes, pairs))
        today, before = (1000 * (used - base) / len(pairs[0]) for used, base in zip(busy, idle, strict=True))
        yield "CPU time of a new pair, on all hosts", compared(today, before, "{:.0f} ms", other)
        today, before = (1000 * base / len(pairs[0]) for base in idle)
        yield "idle CPU time that was subtracted", compared(today, before, "{:.0f} ms", other)
        complete = (f"{sum(_is_complete(*pair) for pair in each)} of {len(each)}" for each in pairs)
        yield "pairs with a direct path and a preshared key", f"; {other}: ".join(complete)


def _form(mesh: ManyDaemons) -> None:
    list(mesh.start())
    list(mesh.join())
    if not set(mesh.clients) <= set(mesh.nodes):
        raise TimeoutError("not all clients have joined")


def _pairs(mesh: ManyDaemons) -> list[tuple[Node, str]]:
    """Each client with the addresses of the next `TARGETS` clients."""
    clients = mesh.clients
    addresses = {row["name"]: row["address"] for row in clients[0].call("members", mesh=MESH)["members"]}
    return [
        (client, addresses[clients[(number + step) % len(clients)].name])
        for number, client in enumerate(clients)
        for step in range(1, TARGETS + 1)
    ]


def _cpu_time(mesh: ManyDaemons, pairs: Sequence[tuple[Node, str]]) -> float:
    """The CPU time of the mesh during one window, at whose beginning these pairs exchange a ping."""
    pids = [pid for node in mesh.nodes for pid in processes_of(node.host)]
    ends_at, before = time.monotonic() + WINDOW, _used(pids)
    for client, address in pairs:
        client.host.start(["ping", "-nq", "-c1", f"-w{PING_SECONDS}", address])
    time.sleep(max(0.0, ends_at - time.monotonic()))
    return sum(used - before[pid] for pid, used in _used(list(before)).items())


def _used(pids: Sequence[int]) -> dict[int, float]:
    used = {}
    for pid in pids:
        with suppress(OSError):
            used[pid] = processor_seconds(pid, with_children=True)
    return used


def _is_complete(client: Node, address: str) -> bool:
    row = next(row for row in client.call("members", mesh=MESH)["members"] if row["address"] == address)
    return bool(row["path"] == "direct" and row["preshared_key"] != "none")
