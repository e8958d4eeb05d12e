"""What `Node` knows of one mesh, and the phases of its life. `meshes.py` takes it from one phase to the next."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto

from msgspec import Struct, field

from actors.supervision import MAX_TICKETS
from actors.wiring import MESH_ACTORS, Slot
from smeg import messages as m
from smeg.core import Message
from smeg.documents.tokens import Token
from smeg.errors import Problem
from smeg.local.settings import Origin
from smeg.model.stored import Ended, StoredMesh


class MeshPhase(Enum):
    RUNNING = auto()
    RESTARTING = auto()
    """Its actors are stopping, or the wait after a failure is not over. LOADING follows."""
    LOADING = auto()
    """The Store reads it from disk. RUNNING or PAUSED follows."""
    PAUSING = auto()
    """Its interface is being removed, and its actors are stopping. LOADING follows."""
    PAUSED = auto()
    """This daemon has given way to another daemon with its keys (`giving_way.py`). RUNNING follows."""
    STOPPING = auto()
    """It has ended. Its interface is being removed, and its actors are stopping. DELETING follows."""
    DELETING = auto()
    """The Store deletes it from disk."""


class MeshEntry(Struct):
    stored: StoredMesh
    origin: Origin
    """RESUMED as soon as the mesh has worked once."""
    token: Token | None = None
    tickets: list[int] = field(default_factory=list)
    """The requests to create, join or leave the mesh. They are answered when it works, or when it is gone."""
    phase: MeshPhase = MeshPhase.RUNNING
    deadline: float = 0.0
    """While RESTARTING, the earliest time to read the mesh again. While STOPPING, when to give up on its actors."""
    has_worked: bool = False
    """Whether its actors have ever sent `MeshStarted`."""
    is_ephemeral: bool = False
    is_paused: bool = False
    """True from the beginning of a pause until the mesh is started again."""
    had_extra_device: bool = False
    """Whether a WireGuard device actor was started only to remove the interface."""
    port: int = 0
    """The UDP port of its interface, or the one that the interface will try first. 0 if there is none yet."""
    problem: Problem | None = None
    """Why the mesh has ended. None if this node has left it."""
    ended: Ended | None = None
    """The same reason, if the Store has to save it for `status`."""

    @property
    def is_ending(self) -> bool:
        return self.phase in (MeshPhase.STOPPING, MeshPhase.DELETING)

    @property
    def is_member(self) -> bool:
        return self.origin is Origin.RESUMED and not self.is_ending

    @property
    def is_joining_unasked(self) -> bool:
        """Whether this is an attempt of `configured_join.py`."""
        return self.origin is Origin.JOINED and not self.tickets

    @property
    def is_restarting(self) -> bool:
        return self.phase in (MeshPhase.RESTARTING, MeshPhase.LOADING)

    @property
    def slots(self) -> list[Slot]:
        return [(kind, self.stored.id) for kind in MESH_ACTORS]

    @property
    def interrupted(self) -> Problem:
        name = self.stored.name
        return Problem("interrupted", f"{name} stopped or restarted before it answered", "see `smeg-cli status`")

    def announcement(self) -> m.MeshAnnounced:
        """The state of the mesh, for `status`."""
        state = "joining" if self.origin is Origin.JOINED else "starting"
        state = "restarting" if self.is_restarting else state
        return m.MeshAnnounced(self.stored.id, self.stored.name, "paused" if self.is_paused else state)

    def store_requests(self) -> list[Message]:
        """The request to the Store whose answer ends this phase, if there is one."""
        if self.phase is MeshPhase.LOADING:
            return [m.LoadMesh(self.stored.id)]
        return [m.ForgetMesh(self.stored.id, self.ended)] if self.phase is MeshPhase.DELETING else []

    def add_ticket(self, ticket: int) -> None:
        self.tickets = [*self.tickets[-MAX_TICKETS:], ticket]

    def answer_tickets(self, result: Mapping[str, object] | None, problem: Problem | None = None) -> list[Message]:
        replies: list[Message] = [m.Reply(ticket, result, problem) for ticket in self.tickets]
        self.tickets = []
        return replies
