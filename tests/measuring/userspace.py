"""Compares userspace networking with wireguard-go on a TUN device: two clients take turns with one peer."""

import json
from collections.abc import Iterator
from pathlib import Path
from statistics import median

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, start_mesh
from tests.measuring.processes import processes_of, resident_mib
from tests.measuring.watching import wait_until

SECONDS = 3
PORT = 5201


def measure(transfers: int) -> Iterator[tuple[str, str]]:
    with World() as world:
        peer = Node(world.host("peer"), "userspace")
        tun = Node(world.host("tun"), "userspace", role="client")
        netstack = Node(world.host("netstack"), "netstack", role="client", localForward=f"{PORT}:peer.home.smeg:{PORT}")
        start_mesh([peer, tun, netstack], "home")
        targets = {netstack: "127.0.0.1", tun: peer.address("home")}
        yield "memory of the idle helper", compared([helper_mib(node) for node in targets], "MiB")
        for name, options in (("sending", ()), ("receiving", ("--reverse",))):
            runs = [
                [rate(node, peer, address, *options) for node, address in targets.items()] for _ in range(transfers)
            ]
            yield name, compared([median(each) for each in zip(*runs, strict=True)], "Mbit/s")
        yield "memory of the helper afterwards", compared([helper_mib(node) for node in targets], "MiB")


def compared(values: list[float], unit: str) -> str:
    return f"{values[0]:.0f} {unit}, which is {values[0] / values[1]:.2f} times the {values[1]:.0f} of wireguard-go"


def rate(client: Node, server: Node, address: str, *options: str) -> float:
    listener = server.host.start(["iperf3", "--server", "--one-off"])
    wait_until(lambda: f":{PORT}" in server.host.run(["ss", "-ltn"]).stdout, "iperf3 listens")
    done = client.host.run(["iperf3", "--json", f"--time={SECONDS}", f"--client={address}", *options])
    listener.wait(30)
    return float(json.loads(done.stdout)["end"]["sum_received"]["bits_per_second"]) / 1e6


def helper_mib(node: Node) -> float:
    names = {Path(f"/proc/{pid}/comm").read_text().strip(): pid for pid in processes_of(node.host)}
    return resident_mib(names.get("smeg-netstack") or names["wireguard-go"])
