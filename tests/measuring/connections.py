"""One real peer with thousands of connected clients shares a network, offers an exit, loads rules, admits a newcomer
and restarts. `emulated_clients.py` emulates the clients. `make bench` measures these steps, and a test runs them,
too."""

import signal
import time
from collections.abc import Callable, Iterator

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, wait_for, wait_for_value
from tests.measuring.crowd import MESH, Crowd
from tests.measuring.processes import processor_seconds, resident_mib

LAN, ADDRESS_IN_LAN = "2001:db8:7::/64", "2001:db8:7::1"
REST_SECONDS = 45.0
IDLE_SECONDS = 120.0
"""From one epoch of a calm mesh to the next."""


class CrowdedPeer:
    def __init__(self, world: World, clients: int) -> None:
        self._clients = clients
        self._crowd = Crowd(world, clients)
        self.peer = self._crowd.peer
        self._newcomer = Node(world.host("newcomer"), world.wireguard(), heartBeatInterval=None, role="client")
        self.peer.host.run(["ip", "address", "add", f"{ADDRESS_IN_LAN}/64", "dev", "eth0"])

    def steps(self) -> dict[str, Callable[[], None]]:
        """Each step ends when it has seen its effect."""
        return {
            "starts, until all clients are connected": self._start,
            "shares a network": self._share,
            "offers an exit": self._offer_exit,
            "loads rules": self._load_rules,
            "admits a newcomer, until that reaches the shared network": self._admit,
            "restarts, until all clients are connected": self._restart,
        }

    def wait_for_all_clients(self) -> None:
        def counts() -> dict[str, int]:
            self._crowd.check_program()
            status = self.peer.call("status")
            assert not [actor for actor in status["actors"] if actor["restarts"]], status["actors"]
            return {
                "not connected": max(0, self._clients - status["gossip"]["connections"]),
                "not alive": sum(mesh["members"] - mesh["alive"] for mesh in status["meshes"]),
                "unknown": max(0, self._clients + 1 - sum(mesh["members"] for mesh in status["meshes"])),
            }

        wait_for_value("the clients", counts, {"not connected": 0, "not alive": 0, "unknown": 0}, 60)

    def _start(self) -> None:
        self.peer.start()
        self._crowd.connect()
        self.wait_for_all_clients()

    def _share(self) -> None:
        self.peer.cli("share", LAN)
        self._wait_for_nftables(LAN)

    def _offer_exit(self) -> None:
        self.peer.cli("exit", "offer")
        self._wait_for_nftables("masquerade")

    def _load_rules(self) -> None:
        self.peer.call("rules-apply", mesh=MESH, text="allow: [{from: all, ports: 4433}, {from: tag:staff}]")
        self._wait_for_nftables("4433")

    def _wait_for_nftables(self, text: str) -> None:
        wait_for(f"nftables has {text}", lambda: text in self.peer.host.run(["nft", "list", "ruleset"]).stdout, 30)

    def _admit(self) -> None:
        self._newcomer.start()
        self._newcomer.call("join-mesh", token=self.peer.call("invite", mesh=MESH, tags=["staff"])["token"])
        self._wait_for_pings()

    def _wait_for_pings(self) -> None:
        wait_for("the newcomer reaches the shared network", lambda: self._newcomer.pings(ADDRESS_IN_LAN), 30)

    def _restart(self) -> None:
        self.peer.stop(signal.SIGTERM)
        self.peer.start()
        self.wait_for_all_clients()
        self._wait_for_pings()


def measure(clients: int) -> Iterator[tuple[str, str]]:
    with World() as world:
        crowded = CrowdedPeer(world, clients)
        for name, step in crowded.steps().items():
            began = time.monotonic()
            step()
            assert crowded.peer.daemon is not None
            pid = crowded.peer.daemon.pid
            yield f"the peer {name}", f"{time.monotonic() - began:.1f} s, {resident_mib(pid):.0f} MiB"
        time.sleep(REST_SECONDS)
        used = processor_seconds(pid)
        time.sleep(IDLE_SECONDS)
        share = (processor_seconds(pid) - used) / IDLE_SECONDS
        crowded.wait_for_all_clients()
        yield "the peer is idle", f"{share:.0%} of a core, {resident_mib(pid):.0f} MiB"
