"""One real peer with thousands of connected clients shares a network, offers an exit, loads rules, admits a newcomer
and restarts. `played_clients.py` plays the clients. `make bench` measures these steps, and a test runs them, too."""

from __future__ import annotations

import shutil
import signal
import sys
import time
from collections.abc import Callable, Iterator
from ipaddress import IPv4Network
from itertools import islice
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from scenarios.real.hosts import World
from scenarios.simulated.mesh_documents import GOSSIP_PORT, MeshDocuments
from smeg.documents.certificates import Role
from smeg.documents.keys import new_secret, node_key, x25519_public
from smeg.edges.disk.store import Store
from smeg.replacing import replace
from tests.measuring import played_clients
from tests.measuring.processes import processor_seconds, resident_mib
from tests.nodes import Node, wait_for, wait_for_value
from tests.seeds import SEED

MESH = "large"
SOURCES = IPv4Network("198.18.0.0/16")
"""The addresses of the clients."""
LAN, ADDRESS_IN_LAN = "2001:db8:7::/64", "2001:db8:7::1"
REST_SECONDS = 45.0
IDLE_SECONDS = 120.0
"""From one epoch of a calm mesh to the next."""


class CrowdedPeer:
    def __init__(self, world: World, clients: int) -> None:
        self._clients = clients
        backend = world.wireguard()
        self.peer = Node(world.host("peer"), backend, heartBeatInterval=None)
        self._newcomer = Node(world.host("newcomer"), backend, heartBeatInterval=None, role="client")
        self._crowd = world.host("crowd")
        self._crowd.run(["ip", "route", "add", "local", str(SOURCES), "dev", "lo"])
        self.peer.host.run(["ip", "route", "add", "default", "via", str(self._crowd.address(4))])
        self.peer.host.run(["ip", "address", "add", f"{ADDRESS_IN_LAN}/64", "dev", "eth0"])
        # SQLite cannot open a file through the link that leads into a host.
        with TemporaryDirectory() as state:
            self._write_mesh(Path(state))
            shutil.copytree(state, self.peer.host.folder / "state")

    def _write_mesh(self, state: Path) -> None:
        entropy = Random(SEED).randbytes
        store = Store(state, entropy)
        own, address = store.load(), str(self.peer.host.address(4))
        signer = MeshDocuments(MESH, own.identity, own.curve, self._clients, int(time.time()), entropy)
        documents = [*signer.shared, signer.record("peer", address, signer.credential, own.identity, Role.PEER)]
        lines, relays = [], (node_key(own.identity),)
        for number, source in enumerate(islice(SOURCES.hosts(), self._clients)):
            identity, curve, wireguard = (new_secret(entropy) for _ in range(3))
            keys = node_key(identity), x25519_public(wireguard), x25519_public(curve)
            certificate, credential = signer.admit(*keys, Role.CLIENT)
            record = signer.record(f"c{number}", str(source), credential.hash, identity, Role.CLIENT, relays)
            documents += [certificate.raw, credential.raw, record]
            lines.append(f"{source} {curve.reveal().hex()}\n")
        store.save_mesh(replace(signer.mesh, interface=f"smeg-{MESH}", documents=tuple(documents)))
        store.close()
        (self._crowd.folder / "clients").write_text("".join(lines))
        self._arguments = [signer.mesh.id, f"{address}:{GOSSIP_PORT}", x25519_public(own.curve).hex(), "clients"]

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
        limit = ["prlimit", f"--nofile={self._clients + 100}"]
        self._crowd.start([*limit, sys.executable, "-P", played_clients.__file__, *self._arguments])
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
