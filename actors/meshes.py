"""The meshes of a daemon: what `Node` remembers of each, and which ones a user may create, join or ask.

This is a plain object that belongs to one actor. It raises an exception for what it refuses, and starts nothing.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from ipaddress import IPv4Network

from actors.runtime import Runtime
from smeg import messages as m
from smeg.answers.mesh_view import find_mesh
from smeg.core import Message
from smeg.device.interface_names import interface_name
from smeg.dns_labels import spelt
from smeg.documents.keys import new_secret
from smeg.documents.tokens import Token
from smeg.errors import LocalError, Problem
from smeg.local import authority
from smeg.local.settings import Keys, Origin
from smeg.model.device import MAX_INTERFACE_NAME
from smeg.model.ipv4 import network_of
from smeg.model.stored import Ended, StoredMesh

MAX_MESHES = 64
MAX_TICKETS = 256


class MeshPhase(Enum):
    RUNNING = auto()
    RESTARTING = auto()
    """Its actors were ended and are not started again yet."""
    STOPPING = auto()


@dataclass(slots=True)
class MeshEntry:
    """A mesh of this node, as `Node` sees it."""

    stored: StoredMesh
    origin: Origin
    token: Token | None = None
    tickets: list[int] = field(default_factory=list)
    """The requests that wait until this mesh has started or is gone."""
    forwarded: deque[int] = field(default_factory=lambda: deque(maxlen=MAX_TICKETS))
    """Requests that were passed on to the mesh. If its actors fail, they are answered here. A second answer does no
    harm."""
    phase: MeshPhase = MeshPhase.RUNNING
    started: bool = False
    """Whether its actors have ever reported that it works."""
    has_cleaner: bool = False
    """Whether a device actor that failed was replaced by one that only removes the interface."""
    store_request: m.LoadMesh | m.ForgetMesh | None = None
    """The request that the store has not answered yet. It is repeated if the store is replaced."""
    problem: Problem | None = None
    port: int = 0
    """The UDP port of its interface, or the one that the interface will try first. 0 if there is none yet."""
    ended: Ended | None = None
    """The reason to remember, if the mesh ended although nobody here asked for it."""

    def announcement(self) -> m.MeshAnnounced:
        """The state of the mesh, for the actors that display it."""
        restarting = self.phase is MeshPhase.RESTARTING
        joining = "joining" if self.origin is Origin.JOINED else "starting"
        return m.MeshAnnounced(self.stored.id, self.stored.name, "restarting" if restarting else joining)

    def answer(self, result: Mapping[str, object] | None, problem: Problem | None = None) -> list[Message]:
        """Answer all requests that wait for the mesh."""
        tickets, self.tickets = self.tickets, []
        return [m.Reply(ticket, result, problem) for ticket in tickets]

    def track_request(self, request: m.Request) -> None:
        """Remember a request that is passed on to the mesh. It is answered by the mesh, or when the mesh ends."""
        if request.command == "leave-mesh":
            self.tickets = [*self.tickets[-MAX_TICKETS:], request.ticket]
        else:
            self.forwarded.append(request.ticket)

    def interrupt(self) -> list[Message]:
        """Answer all requests that were passed on to the mesh: they were interrupted."""
        tickets = list(self.forwarded)
        self.forwarded.clear()
        return [m.Reply(ticket, problem=self.interrupted) for ticket in tickets]

    @property
    def interrupted(self) -> Problem:
        name = self.stored.name
        return Problem("interrupted", f"{name} stopped or restarted before it answered", "see `smeg-cli status`")


class Meshes(dict[str, MeshEntry]):
    """All meshes by id."""

    def __init__(self, runtime: Runtime) -> None:
        super().__init__()
        self._runtime = runtime

    def in_phase(self, mesh: str, *phases: MeshPhase) -> MeshEntry | None:
        """The mesh with this id, if it is in one of these phases."""
        entry = self.get(mesh)
        return entry if entry is not None and entry.phase in phases else None

    def resume(self, stored: Iterable[StoredMesh]) -> None:
        """Add the meshes that were on disk."""
        self.update((mesh.id, MeshEntry(mesh, Origin.RESUMED)) for mesh in stored)

    def create(self, name: str, keys: Keys, ticket: int, routed: Collection[IPv4Network]) -> MeshEntry:
        """Create a mesh, for a request. `routed`: the IPv4 networks that this host reaches. Raises
        `LocalError`."""
        self._check_room()
        name = spelt(name)
        if any(entry.stored.name == name for entry in self.values()):
            raise LocalError("name-taken", f"this node is already in a mesh called {name}", "choose another name")
        entropy = self._runtime.entropy
        wireguard, wall = new_secret(entropy), self._runtime.wall()
        taken = [*routed, *(network_of(mesh).network for mesh in self)]
        stored = authority.create_mesh(name, keys.identity, keys.curve, wireguard, "", 0, entropy, wall, taken)
        return self._add(MeshEntry(stored, Origin.FOUNDED, None, [ticket]))

    def join(self, token: Token, ticket: int) -> MeshEntry:
        """Add the mesh of a token, for a request. Raises `LocalError`."""
        self._check_room()
        if token.mesh in self:
            message = f"this node is already starting or joining {token.name}"
            raise LocalError("mesh-not-ready", message, "wait a moment, then see `smeg-cli list-meshes`")
        wireguard = new_secret(self._runtime.entropy)
        stored = StoredMesh(token.mesh, token.name, token.admin.root, "", 0, wireguard, ())
        return self._add(MeshEntry(stored, Origin.JOINED, token, [ticket]))

    def find_running(self, text: str) -> MeshEntry:
        """The mesh with this name or id. Raises `LocalError`, also while the mesh starts, restarts or stops."""
        names = {mesh: entry.stored.name for mesh, entry in self.items()}
        entry = find_mesh(names, text, self)
        name = entry.stored.name
        if not entry.started or entry.phase is MeshPhase.STOPPING:
            raise LocalError("mesh-not-ready", f"{name} is starting or stopping", "try again soon")
        if entry.phase is MeshPhase.RESTARTING:
            raise LocalError("mesh-not-ready", f"{name} is being restarted", "try again soon")
        return entry

    def _add(self, entry: MeshEntry) -> MeshEntry:
        taken = {other.stored.interface for other in self.values()}
        entry.stored = replace(entry.stored, interface=interface_name(entry.stored.name, entry.stored.id, taken))
        assert len(entry.stored.interface.encode()) <= MAX_INTERFACE_NAME
        self[entry.stored.id] = entry
        return entry

    def _check_room(self) -> None:
        if len(self) >= MAX_MESHES:
            raise LocalError(
                "too-many-meshes", f"a node can be in at most {MAX_MESHES} meshes", "leave another mesh first"
            )
