"""Defines the lifecycle of one mesh on this node as a state machine. `meshes.py` feeds it events and does the work.

`MeshProgress` says how far the mesh has ever come, and only goes forward. `MeshPhase` says what its actors do now, and
changes only by the transition table `_NEXT_PHASE`. An event without a transition is ignored.
"""

from collections.abc import Mapping
from enum import Enum, auto

from msgspec import Struct, field

from actors.node.mailbox import Outbox
from actors.node.supervision import MAX_PENDING_REQUESTS
from actors.runtime.wiring import MESH_ACTORS, Slot
from smeg import messages as m
from smeg.documents.tokens import Token
from smeg.errors import Problem
from smeg.model.membership.departure import Departure
from smeg.model.membership.startup import Origin
from smeg.model.storage.dormancy import Dormancy
from smeg.model.storage.stored_mesh import EndedMesh, StoredMesh
from smeg.problems.clock_check import utc_time
from smeg.problems.members import EVICTED


class MeshProgress(Enum):
    CREATING = auto()
    JOINING = auto()
    SAVED = auto()
    """The mesh was read from disk, and has not been up in this daemon yet."""
    STARTED = auto()


class MeshPhase(Enum):
    RUNNING = auto()
    RESTARTING = auto()
    """The actors are stopping, or the backoff after a failure is running."""
    LOADING = auto()
    """The Store actor reads the mesh from disk."""
    PAUSING = auto()
    """Another daemon has the same keys (`duplicate_identity.py`), so the interface and the actors are stopping."""
    PAUSED_LOADING = auto()
    PAUSED_UNREADABLE = auto()
    PAUSED = auto()
    STOPPING = auto()
    """The membership has ended. The interface is being removed, and the actors are stopping."""
    DELETING = auto()
    """The Store actor deletes the mesh from disk, or marks it as dormant."""


class MeshEvent(Enum):
    RESTART = auto()
    ACTORS_ENDED = auto()
    """All actors have stopped, and the time to retry (`retry_at`) has come, if the phase has one."""
    LOADED = auto()
    LOAD_FAILED = auto()
    PAUSE = auto()
    RESUME = auto()
    END = auto()


_ENDING = (MeshPhase.STOPPING, MeshPhase.DELETING)
_NEXT_PHASE = {
    (MeshPhase.RUNNING, MeshEvent.RESTART): MeshPhase.RESTARTING,
    (MeshPhase.RESTARTING, MeshEvent.ACTORS_ENDED): MeshPhase.LOADING,
    (MeshPhase.LOADING, MeshEvent.LOAD_FAILED): MeshPhase.RESTARTING,
    (MeshPhase.LOADING, MeshEvent.LOADED): MeshPhase.RUNNING,
    **{(phase, MeshEvent.PAUSE): MeshPhase.PAUSING for phase in MeshPhase if phase not in _ENDING},
    (MeshPhase.PAUSING, MeshEvent.ACTORS_ENDED): MeshPhase.PAUSED_LOADING,
    (MeshPhase.PAUSED_LOADING, MeshEvent.LOAD_FAILED): MeshPhase.PAUSED_UNREADABLE,
    (MeshPhase.PAUSED_UNREADABLE, MeshEvent.ACTORS_ENDED): MeshPhase.PAUSED_LOADING,
    (MeshPhase.PAUSED_LOADING, MeshEvent.LOADED): MeshPhase.PAUSED,
    (MeshPhase.PAUSED, MeshEvent.RESUME): MeshPhase.RUNNING,
    # Any disk error in the mesh causes LOAD_FAILED, even a failed write. So the load may still succeed afterwards.
    (MeshPhase.RESTARTING, MeshEvent.LOADED): MeshPhase.RUNNING,
    (MeshPhase.PAUSED_UNREADABLE, MeshEvent.LOADED): MeshPhase.PAUSED,
    **{(phase, MeshEvent.END): MeshPhase.STOPPING for phase in MeshPhase if phase not in _ENDING},
    (MeshPhase.STOPPING, MeshEvent.ACTORS_ENDED): MeshPhase.DELETING,
}
_WAITING_TO_LOAD = (MeshPhase.RESTARTING, MeshPhase.PAUSED_UNREADABLE)
_LOADING = (MeshPhase.LOADING, MeshPhase.PAUSED_LOADING)
_PAUSED = (MeshPhase.PAUSING, MeshPhase.PAUSED_LOADING, MeshPhase.PAUSED_UNREADABLE, MeshPhase.PAUSED)
_ORIGINS = {MeshProgress.CREATING: Origin.FOUNDED, MeshProgress.JOINING: Origin.JOINED}


class MeshEntry(Struct):
    stored: StoredMesh
    progress: MeshProgress
    token: Token | None = None
    request_ids: list[int] = field(default_factory=list)
    """The pending requests to create, join or leave the mesh. They are answered when it is up, or deleted."""
    phase: MeshPhase = MeshPhase.RUNNING
    deadline: float = 0.0
    """When to give up on stopping the actors, in the phases PAUSING and STOPPING."""
    is_ephemeral: bool = False
    """Whether this node leaves the mesh when its daemon is shut down."""
    started_cleanup_actor: bool = False
    """Whether a WireGuard device actor was started only to remove the interface."""
    port: int = 0
    """The UDP port of its interface, or the one that the interface will try first. 0 if there is none yet."""
    problem: Problem | None = None
    """Why the mesh has ended. None if this node has left it."""
    departure: Departure = field(default_factory=Departure)
    ended: EndedMesh | None = None
    """The record of `problem` that the Store saves for `status`. None if the mesh was never established."""
    dormancy: Dormancy | None = None
    """Set if the Store is to keep the mesh that has ended."""
    recovery: m.Publish | None = None
    """Set if `recover` has woken the mesh, until it is up."""
    retry_at: float = 0.0
    """The earliest time to read the mesh again, while `is_waiting_to_load`."""

    def advance(self, event: MeshEvent) -> bool:
        """Take the transition for `event`. Returns whether the current phase has one."""
        next_phase = _NEXT_PHASE.get((self.phase, event))
        self.phase = next_phase or self.phase
        return next_phase is not None

    @property
    def origin(self) -> Origin:
        return _ORIGINS.get(self.progress, Origin.RESUMED)

    @property
    def is_on_disk(self) -> bool:
        return self.progress in (MeshProgress.SAVED, MeshProgress.STARTED)

    @property
    def is_ending(self) -> bool:
        return self.phase in _ENDING

    @property
    def is_paused(self) -> bool:
        return self.phase in _PAUSED

    @property
    def is_waiting_to_load(self) -> bool:
        return self.phase in _WAITING_TO_LOAD

    @property
    def is_waiting_or_loading(self) -> bool:
        return self.phase in _WAITING_TO_LOAD + _LOADING

    @property
    def is_member(self) -> bool:
        return self.is_on_disk and not self.is_ending

    @property
    def is_configured_join(self) -> bool:
        """Whether this is an automatic join with the configured token, for which no command waits."""
        return self.progress is MeshProgress.JOINING and not self.request_ids

    @property
    def slots(self) -> list[Slot]:
        """The keys (actor kind and mesh id) under which the supervisor has the mesh's actors."""
        return [(kind, self.stored.id) for kind in MESH_ACTORS]

    @property
    def interrupted(self) -> Problem:
        name = self.stored.name
        return Problem("interrupted", f"{name} stopped or restarted before it answered", "see `smeg-cli status`")

    def announcement(self) -> m.MeshAnnounced:
        state = "joining" if self.progress is MeshProgress.JOINING else "starting"
        if self.is_paused:
            state = "paused"
        elif self.is_waiting_or_loading:
            state = "restarting"
        return m.MeshAnnounced(self.stored.id, self.stored.name, state)

    def store_requests(self) -> list[Outbox]:
        """The request to the Store actor whose reply ends this phase, if there is one."""
        if self.phase in _LOADING:
            return [m.LoadMesh(self.stored.id)]
        if self.phase is MeshPhase.DELETING:
            return [m.ForgetMesh(self.stored.id, self.ended, self.dormancy, self.departure.deletes_keys)]
        return []

    def add_request(self, request_id: int) -> None:
        """Keep only the newest ids. Older ones have timed out, because the control socket limits pending requests."""
        self.request_ids = [*self.request_ids[-MAX_PENDING_REQUESTS:], request_id]

    def answer_requests(self, result: Mapping[str, object] | None, problem: Problem | None = None) -> list[Outbox]:
        replies: list[Outbox] = [m.Reply(request_id, result, problem) for request_id in self.request_ids]
        self.request_ids = []
        return replies


class DormantGoal(Enum):
    WAIT = auto()
    """For the eviction to be undone."""
    WAKE = auto()
    DELETE = auto()


class DormantEntry(Struct):
    """A mesh from which this node was evicted. `dormant_meshes.py` does the work."""

    mesh: str
    name: str
    dormancy: Dormancy
    hour_ends_at: float
    goal: DormantGoal = DormantGoal.WAIT
    awaits_store: bool = False
    """Whether the Store actor was asked for the step that the goal needs."""
    retry_at: float = 0.0
    request_id: int | None = None
    """Of `leave-mesh`."""
    undone: m.EvictionUndone | None = None

    def set_goal(self, goal: DormantGoal) -> None:
        self.goal = goal
        self.awaits_store = False
        self.retry_at = 0.0

    @property
    def hint(self) -> str:
        """Replaces the hint of `evicted`."""
        return EVICTED.hint("dormant", until=f"{utc_time(self.dormancy.until):%Y-%m-%d}")
