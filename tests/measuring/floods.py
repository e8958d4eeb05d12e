"""Floods the gossip port of a real peer that has two other members, and watches its memory and their liveness."""

import time
from base64 import b64decode
from collections.abc import Iterator
from pathlib import Path

from scenarios.real.hosts import World
from scenarios.simulated.mesh_documents import GOSSIP_PORT
from smeg.documents.keys import Secret, x25519_public
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import Node
from tests.measuring import flood_loads
from tests.measuring.processes import processor_seconds, resident_mib
from tests.measuring.watching import Prunes, alive, wait_until


def measure(count: int, seconds: int) -> Iterator[tuple[str, str]]:
    """Each of the last `count` loads gets new daemons."""
    for load in list(flood_loads.LOADS)[-count:]:
        with World() as world:
            yield load, trial(world, load, seconds)


def trial(world: World, load: str, seconds: int) -> str:
    peer, other = (Node(world.host(name), "dry-run", heartBeatInterval=None) for name in ("peer", "other"))
    client, flooder = (
        Node(world.host(name), "dry-run", heartBeatInterval=None, role="client") for name in ("client", "flooder")
    )
    nodes = peer, other, client, flooder
    for node in nodes:
        node.start()
    peer.call("new-mesh", name="home")
    for node in nodes[1:]:
        node.call("join-mesh", token=peer.call("invite", mesh="home")["token"])
    wait_until(lambda: all(alive(node) == len(nodes) for node in nodes), "all are members")
    deaths = {flooder.name: time.time()}
    flooder.kill9()
    prunes = [Prunes(node, deaths, len(node.log())) for node in nodes[:-1]]
    assert peer.daemon is not None
    pid, address = peer.daemon.pid, (str(peer.host.address(4)), GOSSIP_PORT)
    memory, used = resident_mib(pid), processor_seconds(pid)
    keys = x25519_public(curve_key(peer)), curve_key(flooder).reveal()
    connections, sent = call_on(flooder.host, flood_loads.run, load, address, *keys, seconds, timeout=seconds + 60)
    if not peer.daemon.running:
        return "the daemon has ended"
    return (
        f"{connections:,} connections, {sent / seconds / 1e6:.1f} MB/s: {peak_mib(pid) - memory:.0f} MiB more at most, "
        f"{(processor_seconds(pid) - used) / seconds:.0%} of a core, {sum(each.false() for each in prunes)} pruned"
    )


def curve_key(node: Node) -> Secret:
    return Secret(b64decode((node.host.folder / "state" / "curve.key").read_text()))


def peak_mib(pid: int) -> float:
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024
