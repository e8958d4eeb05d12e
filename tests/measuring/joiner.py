"""Measures a real daemon that joins a mesh of thousands, and then idles in it.

The daemon that lets it in has a state folder as so many joins would have left it. The other members exist only as
documents, and `neighbours` emulates those that the two daemons talk to. So this measures one daemon, with the work that
it would have if all members were running.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from actors.control.edges.server import call
from scenarios.simulated.mesh_documents import GOSSIP_PORT, MeshDocuments
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, new_secret, node_key, x25519_public
from smeg.documents.tokens import Contact
from smeg.edges.disk.store import Store
from smeg.errors import LocalError
from smeg.util.replacing import replace
from tests.measuring.neighbours import Neighbours, Person
from tests.measuring.processes import processor_seconds, resident_mib

MESH = "large"
LIMIT = 120.0
"""Seconds that anything may take."""
REST = 45.0
"""Seconds after the join until the mesh is calm."""
IDLE = 120.0
"""Seconds for which the idle daemon is watched: from one epoch of a calm mesh to the next."""
RUNS = 10
"""How often a command is typed. The median counts."""
PROGRAMS = Path(sys.executable).parent


class Daemon:
    """A `smeg-node` on a loopback address of its own, without WireGuard. `settings` are configuration lines."""

    def __init__(self, folder: Path, address: str, settings: str = "") -> None:
        folder.mkdir(mode=0o700)
        self.name, self.address, self.state = folder.name, address, folder / "state"
        self._config, self.socket = folder / "node.yaml", folder / "run" / "control.sock"
        self._config.write_text(
            f"name: {self.name}\nstateDir: {self.state}\nruntimeDir: {self.socket.parent}\ngossipAddress: {address}\n"
            f"publicEndpoint: {address}\nbackend: dry-run\nlogLevel: warning\n{settings}"
        )
        store = Store(self.state, os.urandom)
        own = store.load()
        store.close()
        self.key = node_key(own.identity)
        self.contact = Contact(x25519_public(own.curve), (Endpoint(address, GOSSIP_PORT),))

    def start(self, processes: ExitStack) -> None:
        """Start the daemon, and wait until it answers. It is killed at the end of `processes`."""
        process = processes.enter_context(subprocess.Popen([PROGRAMS / "smeg-node", "--config", self._config]))
        processes.callback(process.kill)
        self.pid = process.pid
        until(self._answers, f"{self.name} answers")

    def _answers(self) -> bool:
        try:
            return bool(self.ask("status"))
        except LocalError:
            return False

    def ask(self, command: str, **arguments: object) -> dict[str, Any]:
        return call(self.socket, command, arguments, LIMIT)

    def knows(self, members: int) -> bool:
        return any(mesh["members"] == members for mesh in self.ask("list-meshes")["meshes"])

    def check_alive(self, members: int) -> None:
        """Raises `LocalError` unless so many members count as alive. Otherwise its work would be that of another
        mesh."""
        (mesh,) = self.ask("list-meshes")["meshes"]
        if mesh["alive"] != members:
            raise LocalError("wrong-liveness", f"{self.name} counts {mesh['alive']} members as alive, not {members}")


def until(holds: Callable[[], bool], what: str) -> None:
    """Raises `TimeoutError` if it does not hold in time."""
    end = time.monotonic() + LIMIT
    while not holds():
        if time.monotonic() > end:
            raise TimeoutError(f"not within {LIMIT:g} s: {what}")
        time.sleep(0.02)


def found_mesh(founder: Daemon, members: int) -> tuple[str, list[Person]]:
    """Write a mesh with so many members into the state folder of its founder. Returns its id and the other members."""
    store = Store(founder.state, os.urandom)
    own = store.load()
    credentials = MeshDocuments(MESH, own.identity, own.curve, members, int(time.time()), os.urandom)
    record = credentials.record(founder.name, founder.address, credentials.credential, own.identity, Role.PEER)
    documents, others = [*credentials.shared, record], []
    for number in range(members - 1):
        identity, curve, wireguard = (new_secret(os.urandom) for _ in range(3))
        address = f"127.80.{number >> 8}.{number & 0xFF}"
        person = Person(node_key(identity), curve, address)
        keys = x25519_public(wireguard), x25519_public(curve)
        certificate, credential = credentials.admit(person.key, *keys, Role.PEER)
        record = credentials.record(f"m{number}", address, credential.hash, identity, Role.PEER)
        documents += [certificate.raw, credential.raw, record]
        others.append(person)
    store.save_mesh(replace(credentials.mesh, documents=tuple(documents)))
    store.close()
    return credentials.mesh.id, others


def measure(members: int) -> Iterator[tuple[str, str]]:
    with tempfile.TemporaryDirectory() as folder, ExitStack() as processes:
        holder = Daemon(Path(folder, "holder"), "127.81.0.1")
        joiner = Daemon(Path(folder, "joiner"), "127.81.0.2")
        mesh, others = found_mesh(holder, members)
        daemons = {daemon.key: daemon.contact for daemon in (holder, joiner)}
        everybody: list[NodeKey] = sorted({holder.key, *(person.key for person in others)})
        neighbours = processes.enter_context(Neighbours(mesh, others, daemons, everybody))
        holder.start(processes)
        until(lambda: holder.knows(members), "the first daemon has read its disk")
        joiner.start(processes)
        neighbours.add_member(joiner.key)
        token = holder.ask("invite", mesh=MESH)["token"]
        began, used = time.monotonic(), processor_seconds(joiner.pid)
        joiner.ask("join-mesh", token=token)
        until(lambda: joiner.knows(members + 1), "the new daemon knows all members")
        yield "until a new daemon has verified all members", f"{time.monotonic() - began:.2f} s"
        yield "CPU time for that", f"{processor_seconds(joiner.pid) - used:.2f} s"
        time.sleep(REST)
        joiner.check_alive(members + 1)
        used = processor_seconds(joiner.pid)
        time.sleep(IDLE)
        share = 100 * (processor_seconds(joiner.pid) - used) / IDLE
        joiner.check_alive(members + 1)
        yield "CPU time of an idle daemon", f"{share:.2f} % of a core"
        yield "memory of an idle daemon", f"{resident_mib(joiner.pid):.0f} MiB"
        for command in ("status", "members"):
            yield f"`smeg-cli {command}`", f"{_typed(joiner, command):.2f} s"


def _typed(daemon: Daemon, command: str) -> float:
    """The seconds that a command takes as a whole program."""
    times = []
    for _ in range(RUNS):
        began = time.monotonic()
        argv: list[str | Path] = [PROGRAMS / "smeg-cli", "--socket", daemon.socket, command]
        subprocess.run(argv, stdout=subprocess.DEVNULL, check=False)
        times.append(time.monotonic() - began)
    return statistics.median(times)
