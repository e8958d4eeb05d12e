"""A real peer whose clients are emulated (`emulated_clients.py`). More clients can join, and clients can die."""

import shutil
import sys
import time
from ipaddress import IPv4Network
from itertools import islice
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import msgspec

from scenarios.real.hosts import Process, World
from scenarios.simulated.mesh_documents import GOSSIP_PORT, MeshDocuments
from smeg.crdt.range_digest import EMPTY
from smeg.documents.certificates import Role
from smeg.documents.keys import new_secret, node_key, x25519_public
from smeg.edges.disk.store import Store
from smeg.errors import LocalError
from smeg.util.replacing import replace
from smeg.wire.payloads import PayloadKind, pack
from tests.helpers.nodes import Node
from tests.helpers.seeds import SEED
from tests.measuring import emulated_clients
from tests.measuring.watching import wait_until
from tests.released.programs import SOURCES as REPOSITORY

MESH = "large"
SOURCES = IPv4Network("198.18.0.0/16")
"""The addresses of the clients."""


class Crowd:
    """Prepares the state of `peer`, whose daemon the caller starts. The mesh has so many `clients`, and so many
    `newcomers` can join later. The clients are called c0, c1 and so on."""

    def __init__(self, world: World, clients: int, newcomers: int = 0) -> None:
        self.peer = Node(world.host("peer"), world.wireguard(), heartBeatInterval=None)
        self._clients = clients
        self._orders = emulated_clients.Orders()
        self._host = world.host("crowd")
        self._host.run(["ip", "route", "add", "local", str(SOURCES), "dev", "lo"])
        self.peer.host.run(["ip", "route", "add", "default", "via", str(self._host.address(4))])
        # SQLite cannot open a file through the link that leads into a host.
        with TemporaryDirectory() as state:
            self._cast = self._write_mesh(Path(state), clients + newcomers)
            shutil.copytree(state, self.peer.host.folder / "state")
        self.program = self._start_program()

    def _write_mesh(self, state: Path, room: int) -> emulated_clients.Cast:
        entropy = Random(SEED).randbytes
        store = Store(state, entropy)
        own, address = store.load(), str(self.peer.host.address(4))
        peer = node_key(own.identity)
        signer = MeshDocuments(MESH, own.identity, own.curve, room, int(time.time()), entropy)
        documents = [*signer.shared, signer.record("peer", address, signer.credential, own.identity, Role.PEER)]
        roles = []
        for number, source in enumerate(map(str, islice(SOURCES.hosts(), room))):
            identity, curve, wireguard = (new_secret(entropy) for _ in range(3))
            key = node_key(identity)
            certificate, credential = signer.admit(key, x25519_public(wireguard), x25519_public(curve), Role.CLIENT)
            record = signer.record(f"c{number}", source, credential.hash, identity, Role.CLIENT, (peer,))
            of_client, introduction = [certificate.raw, credential.raw, record], None
            if number < self._clients:
                documents += of_client
            else:
                introduction = pack(PayloadKind.INTRODUCTION, [EMPTY, *signer.shared, *of_client])
            roles.append(emulated_clients.Role(source, key, curve.reveal(), introduction))
        store.save_mesh(replace(signer.mesh, interface=f"smeg-{MESH}", documents=tuple(documents)))
        store.close()
        curve_key = x25519_public(own.curve)
        return emulated_clients.Cast(signer.mesh.id, (address, GOSSIP_PORT), peer, curve_key, documents, roles)

    def _start_program(self) -> Process:
        (self._host.folder / emulated_clients.CAST).write_bytes(msgspec.msgpack.encode(self._cast))
        self._give_orders()
        limit = ["prlimit", f"--nofile={len(self._cast.roles) + 100}"]
        argv = [*limit, sys.executable, "-P", "-m", emulated_clients.__name__]
        program = self._host.start(argv, env={"PYTHONPATH": str(REPOSITORY)})
        is_ready = (self._host.folder / emulated_clients.CONNECTED).exists
        wait_until(lambda: is_ready() or not program.running, "the emulated clients are ready")
        return program

    def _give_orders(self) -> None:
        draft = self._host.folder / "draft"
        draft.write_bytes(msgspec.msgpack.encode(self._orders))
        draft.replace(self._host.folder / emulated_clients.ORDERS)

    def check_program(self) -> None:
        """Raises `LocalError` if the program of the clients has ended, because then no figure would be true."""
        if not self.program.running:
            raise LocalError("crowd-ended", f"the emulated clients have ended: {self.program.log.read_text()[-2000:]}")

    def connect(self) -> None:
        """All clients begin to dial the peer."""
        self.check_program()
        self._orders.playing = self._clients
        self._give_orders()

    def join(self) -> str:
        """A newcomer that an admin has admitted already introduces itself. Returns its name."""
        self._orders.playing += 1
        self._give_orders()
        return f"c{self._orders.playing - 1}"

    def kill(self, count: int) -> list[str]:
        """So many clients lose power: not even their TCP answers any more. Returns their names."""
        numbers = range(self._orders.silent, self._orders.silent + count)
        self._orders.silent += count
        self._give_orders()
        routes = (f"route add blackhole {self._cast.roles[number].source} table local\n" for number in numbers)
        self._host.run(["ip", "-batch", "-"], input="".join(routes))
        return [f"c{number}" for number in numbers]

    @property
    def connected(self) -> int:
        """The living clients that the peer has let in. The peer's own count includes unfinished handshakes."""
        return int((self._host.folder / emulated_clients.CONNECTED).read_text())

    @property
    def living(self) -> int:
        return self._orders.playing - self._orders.silent
