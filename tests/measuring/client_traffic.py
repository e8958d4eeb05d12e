"""Measures the traffic of an idle client, with and without `metered`, and extrapolates it to a month."""

import json
import time

from scenarios.real.hosts import World
from tests.helpers.nodes import Node
from tests.measuring.many_daemons import Figures

SETTLE_SECONDS = 60
MONTH = 30 * 86_400
ETHERNET_HEADER = 14


def measure(peers: int, seconds: int) -> Figures:
    with World() as world:
        backend = world.wireguard()
        founder, *others = (Node(world.host(f"peer{n}"), backend, heartBeatInterval=None) for n in range(peers))
        clients = [
            Node(world.host(name), backend, heartBeatInterval=None, publicEndpoint=None, role="client", metered=metered)
            for name, metered in (("client", False), ("metered", True))
        ]
        founder.start()
        founder.call("new-mesh", name="idle")
        for node in (*others, *clients):
            node.start()
            node.call("join-mesh", token=founder.call("invite", mesh="idle")["token"])
        time.sleep(SETTLE_SECONDS)
        before = {client: _bytes(client) for client in clients}
        time.sleep(seconds)
        for client in clients:
            rate = (_bytes(client) - before[client]) / seconds
            yield f"{client.name}: both directions, with IP headers", f"{rate * MONTH / 1e6:.0f} MB a month"


def _bytes(node: Node) -> int:
    (link,) = json.loads(node.host.run(["ip", "-json", "-stats", "link", "show", "eth0"]).stdout)
    return sum(each["bytes"] - ETHERNET_HEADER * each["packets"] for each in link["stats64"].values())
