"""Messages about the start and end of meshes and actors."""

from __future__ import annotations

from enum import Enum

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.errors import Problem


class Tick(Struct, frozen=True):
    """A timer that the actor has set for itself has run out."""


class Readable(Struct, frozen=True):
    """Something that the actor watches can be read, or could be read a moment ago."""

    descriptors: frozenset[int] = frozenset()
    """The descriptors that can be read. Empty in the simulator."""


class SleptOrMoved(Struct, frozen=True):
    """This host has slept or moved, so its evidence is outdated (`smeg/local/connectivity/suspend_and_roaming.py`)."""

    has_slept: bool
    """Whether the host was suspended, or the daemon has stood still for long."""
    has_moved: bool
    """Whether the host, or the router in front of the host, has other addresses than before."""


class MeshAnnounced(Struct, frozen=True):
    """A mesh of this node, and its state: joining, starting, restarting or paused."""

    mesh: str
    name: str
    state: str


class MeshStarted(Struct, frozen=True):
    """A mesh works: this node is a member and its record is on disk."""

    mesh: str
    name: str
    address: str
    interface: str
    ephemeral: bool = False
    """Whether this node leaves the mesh when its daemon is stopped for good."""
    known_at: tuple[Endpoint, ...] = ()
    """The gossip endpoints that this node had when it last heard a member before this start."""


class MeshStopped(Struct, frozen=True):
    """A mesh has ended on this node, or could not be started. `problem` has the reason."""

    mesh: str
    problem: Problem | None = None


class MeshRekeyed(Struct, frozen=True):
    """This node has another WireGuard key in the mesh. It is on disk, and the actors of the mesh have to restart with
    it."""

    mesh: str


class ActorState(Struct, frozen=True):
    """The state of one actor, as `status` shows it."""

    name: str
    state: str
    restarts: int
    last_error: str


class SupervisorReport(Struct, frozen=True):
    """The states of all actors of the daemon."""

    actors: tuple[ActorState, ...]


class ProblemsChanged(Struct, frozen=True):
    """All problems that one actor has now, in one mesh or, if `mesh` is empty, with the daemon."""

    mesh: str
    source: str
    """The kind of the actor."""
    problems: tuple[Problem, ...]


class ActorFailed(Struct, frozen=True):
    """An actor has raised an exception, and has ended."""

    name: str
    actor_id: int
    problem: Problem


class ActorStopped(Struct, frozen=True):
    """An actor has ended after a `Stop`."""

    name: str
    actor_id: int


class Release(Struct, frozen=True):
    """Remove everything that the actor holds outside this process, such as the interface, its routes and the socket.
    The mesh or the daemon is ending."""


class Stop(Struct, frozen=True):
    """End after handling all earlier messages."""


class Reload(Struct, frozen=True):
    """Read the configuration file again."""


class Leftovers(Enum):
    """The things that a daemon leaves for the next one when it ends."""

    NOTHING = "nothing"
    TUNNELS = "tunnels"
    """Interfaces and their routes. They are removed a little later, unless the next daemon has started by then."""
    EVERYTHING = "everything"
    """Also the names in `/etc/hosts` and the ports that a router opens, because the next daemon starts at once."""


class Shutdown(Struct, frozen=True):
    """End the daemon in order."""

    stays: Leftovers = Leftovers.NOTHING


class StoppedForGood(Struct, frozen=True):
    """This daemon is about to end, and no other one follows. So an ephemeral member leaves its mesh."""


class Restarting(Struct, frozen=True):
    """This daemon ends, and the next one takes over its interfaces. So members should learn that the host stays up."""
