"""Messages about the start and end of meshes and actors."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from smeg.errors import Problem


@dataclass(frozen=True, slots=True)
class Tick:
    """A timer that the actor has set for itself has run out."""


@dataclass(frozen=True, slots=True)
class Readable:
    """Something that the actor watches can be read, or could be read a moment ago."""

    descriptors: frozenset[int] = frozenset()
    """The descriptors that can be read. Empty in the simulator."""


@dataclass(frozen=True, slots=True)
class MeshAnnounced:
    """A mesh of this node, and its state: joining, starting or restarting."""

    mesh: str
    name: str
    state: str


@dataclass(frozen=True, slots=True)
class MeshStarted:
    """A mesh works: this node is a member and its record is on disk."""

    mesh: str
    name: str
    address: str
    interface: str
    ephemeral: bool = False
    """Whether this node leaves the mesh when its daemon is stopped for good."""


@dataclass(frozen=True, slots=True)
class MeshStopped:
    """A mesh has ended on this node, or could not be started. `problem` has the reason."""

    mesh: str
    problem: Problem | None = None


@dataclass(frozen=True, slots=True)
class MeshRekeyed:
    """This node has another WireGuard key in the mesh. It is on disk, and the actors of the mesh have to restart with
    it."""

    mesh: str


@dataclass(frozen=True, slots=True)
class ActorState:
    """The state of one actor, as `status` shows it."""

    name: str
    state: str
    restarts: int
    last_error: str


@dataclass(frozen=True, slots=True)
class SupervisorReport:
    """The states of all actors of the daemon."""

    actors: tuple[ActorState, ...]


@dataclass(frozen=True, slots=True)
class ProblemsChanged:
    """All problems that one actor has now, in one mesh or, if `mesh` is empty, with the daemon."""

    mesh: str
    source: str
    """The kind of the actor."""
    problems: tuple[Problem, ...]


@dataclass(frozen=True, slots=True)
class ActorFailed:
    """An actor has raised an exception, and has ended."""

    name: str
    actor_id: int
    problem: Problem


@dataclass(frozen=True, slots=True)
class ActorStopped:
    """An actor has ended after a `Stop`."""

    name: str
    actor_id: int


@dataclass(frozen=True, slots=True)
class Release:
    """Remove everything that the actor holds outside this process, such as the interface, its routes and the socket.
    The mesh or the daemon is ending."""


@dataclass(frozen=True, slots=True)
class Stop:
    """End after handling all earlier messages."""


@dataclass(frozen=True, slots=True)
class Reload:
    """Read the configuration file again."""


class Leftovers(Enum):
    """The things that a daemon leaves for the next one when it ends."""

    NOTHING = "nothing"
    TUNNELS = "tunnels"
    """Interfaces and their routes. They are removed a little later, unless the next daemon has started by then."""
    EVERYTHING = "everything"
    """Also the names in `/etc/hosts` and the ports that a router opens, because the next daemon starts at once."""


@dataclass(frozen=True, slots=True)
class Shutdown:
    """End the daemon in order."""

    stays: Leftovers = Leftovers.NOTHING


@dataclass(frozen=True, slots=True)
class StoppedForGood:
    """This daemon is about to end, and no other one follows. So an ephemeral member leaves its mesh."""


@dataclass(frozen=True, slots=True)
class Restarting:
    """This daemon ends, and the next one takes over its interfaces. So members should learn that the host stays up."""
