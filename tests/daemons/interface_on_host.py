"""Sets up a WireGuard interface as a daemon does, but without a daemon: `python -m tests.daemons.interface_on_host
KIND`.

Each line of standard input describes the interface as JSON, and a new process sets it up. That process then kills
itself and leaves the interface behind, or with `"end": true` checks the `adopted` routes and removes it. The answer
is a line with its exit status.
"""

import json
import os
import signal
import sys
from ipaddress import IPv6Interface, IPv6Network
from typing import Any, NoReturn

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret
from smeg.edges.wireguard.backends import open_backend
from smeg.model.tunnels.interface import InterfaceSpec, InterfaceState, WgPeer
from smeg.model.tunnels.operations import difference
from smeg.util.replacing import replace
from tests.edges.interfaces import set_rules

PORT = 51820
GOSSIP_PORT = 51800


def desired_state(now: InterfaceState, given: dict[str, Any]) -> InterfaceState:
    def prefixes(name: str) -> tuple[IPv6Network, ...]:
        return tuple(sorted(IPv6Network(text) for text in given.get(name, ())))

    peers = {}
    for peer in given["peers"]:
        key = bytes.fromhex(peer["key"])
        allowed = tuple(sorted(IPv6Network(text) for text in peer["allowed"]))
        peers[key] = WgPeer(key, allowed, Endpoint(peer["host"], PORT))
    return replace(
        now,
        addresses=(IPv6Interface(given["address"]),),
        routes=prefixes("main"),
        unmarked_routes=prefixes("unmarked"),
        own_routes=prefixes("own"),
        peers=peers,
    )


def set_up(kind: str, given: dict[str, Any]) -> NoReturn:
    backend = open_backend(
        kind, "wireguard-go", InterfaceSpec("smeg-test", Secret(bytes([given["seed"]]) * 32), PORT, 1420)
    )
    now = backend.read()
    goal = desired_state(now, given)
    backend.apply(difference(now, goal, {}))
    set_rules(*given.get("behind", ()), gossip_port=GOSSIP_PORT)
    backend.apply(difference(backend.read(), goal, {}))
    assert backend.read() == goal, (backend.read(), goal)
    if not given.get("end"):
        os.kill(os.getpid(), signal.SIGKILL)
    assert list(map(str, now.unmarked_routes)) == given["adopted"]
    backend.close()
    set_rules()
    sys.exit()


if __name__ == "__main__":
    for line in sys.stdin:
        if not os.fork():
            set_up(sys.argv[1], json.loads(line))
        print(os.waitstatus_to_exitcode(os.wait()[1]), flush=True)
