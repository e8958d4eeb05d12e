"""Keeps the meshes from which this node was evicted for a while (`Dormancy`), and starts one again if that is undone.

A dormant mesh has ended for all other actors, but its files stay. It has one actor, in the slot of its Membership actor
(`actors/membership/dormant.py`). That actor gives way to a join with a new token, and to a daemon with the same keys.
The Store actor replaces the files only when the join has succeeded.
"""

from collections.abc import Iterable

from actors.node.factory import ActorFactory
from actors.node.mailbox import Outbox
from actors.node.mesh_entry import DormantEntry, DormantGoal
from actors.node.meshes import LOAD_RETRY_SECONDS, Meshes
from actors.node.node_problems import NodeProblems
from actors.node.supervision import STOP_TIMEOUT, Supervisor
from actors.runtime.address import ActorKind
from actors.runtime.interface import Runtime
from actors.runtime.wiring import Slot
from smeg import messages as m
from smeg.commands.meshes import LeftMesh
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.errors import LocalError, Problem
from smeg.model.storage.dormancy import HOUR
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.members import ADMIN_KEYS_LEFT_BEHIND
from smeg.util.dns_labels import label_or_text
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule


class DormantMeshes:
    """Drives the entries in `Meshes.dormant`."""

    def __init__(
        self, runtime: Runtime, factory: ActorFactory, supervisor: Supervisor, problems: NodeProblems, meshes: Meshes
    ) -> None:
        self._runtime = runtime
        self._factory = factory
        self._supervisor = supervisor
        self._problems = problems
        self._meshes = meshes
        self._entries = meshes.dormant

    def find(self, text: str) -> DormantEntry | None:
        """The dormant mesh with this name or id, unless a running mesh has that name. Raises `LocalError`."""
        text = label_or_text(text)
        if any(text == entry.stored.name and not entry.is_ending for entry in self._meshes.values()):
            return None
        is_id = len(text) >= SHORT_ID_LENGTH

        def is_meant(entry: DormantEntry) -> bool:
            return text == entry.name or (is_id and entry.mesh.startswith(text))

        found = list(filter(is_meant, self.listed()))
        if len(found) > 1:
            ids = " or ".join(sorted(each.mesh[:SHORT_ID_LENGTH] for each in found))
            raise LocalError("ambiguous-mesh", f"this node was evicted from several meshes called {text}", f"use {ids}")
        return next(iter(found), None)

    def listed(self) -> list[DormantEntry]:
        """Without those that are being deleted, woken or joined again."""
        waiting = (each for each in self._entries.values() if each.goal is DormantGoal.WAIT)
        return [each for each in waiting if each.mesh not in self._meshes or self._meshes[each.mesh].is_ending]

    def add_saved(self, stored: StoredMesh, now: float) -> None:
        assert stored.dormancy is not None
        self._entries[stored.id] = DormantEntry(stored.id, stored.name, stored.dormancy, now + HOUR)

    def leave(self, entry: DormantEntry, request_id: int) -> None:
        entry.set_goal(DormantGoal.DELETE)
        entry.request_id = request_id

    def forward(self, entry: DormantEntry, request: m.Request) -> list[Outbox]:
        """Raises `LocalError`."""
        self._meshes.check_not_paused()
        unanswered = Problem("mesh-not-ready", f"{entry.name} is starting or stopping", "try again soon")
        return self._supervisor.forward(_slot(entry.mesh), request, unanswered)

    def undone(self, undone: m.EvictionUndone) -> None:
        entry = self._entries.get(undone.mesh)
        if entry is None or entry.goal is not DormantGoal.WAIT:
            return
        entry.set_goal(DormantGoal.WAKE)
        entry.undone = undone
        if (reply := _held_reply(entry)) is not None:
            self._supervisor.take_over(_slot(entry.mesh), reply.request_id)

    def make_way(self, mesh: str, now: float) -> bool:
        """Stop the actor for a join. Returns whether the join may begin; otherwise ask again before the next `act`."""
        entry = self._entries.get(mesh)
        if entry is None:
            return True
        if entry.goal is not DormantGoal.WAIT:
            return False
        self._supervisor.stop([_slot(mesh)], now + STOP_TIMEOUT)
        entry.awaits_store = False
        return self._supervisor.have_ended([_slot(mesh)])

    def loaded(self, stored: StoredMesh) -> list[Outbox]:
        """The Store actor has read a mesh that has an entry here."""
        mesh = stored.id
        entry = self._entries[mesh]
        if not entry.awaits_store or not self._supervisor.have_ended([_slot(mesh)]):
            return []

        if entry.goal is DormantGoal.WAKE and stored.dormancy is None:
            assert entry.undone is not None
            self._runtime.log("info", "the eviction was undone", mesh=entry.name)
            self._drop(mesh)
            self._problems.clear_ended_mesh(mesh)
            self._meshes.wake(stored, entry.undone.recovery)
            return [*entry.undone.calls]
        if entry.goal is DormantGoal.WAIT:
            entry.awaits_store = False
            if self._meshes.pause_reason is None:
                self._supervisor.start(self._factory.make_dormant_actor(stored, entry.dormancy))
        return []

    def disk_failed(self, mesh: str, problem: Problem, now: float) -> list[Outbox]:
        entry = self._entries.get(mesh)
        if entry is None or entry.goal is DormantGoal.DELETE:
            return []
        if problem.code == "mesh-unknown":  # The user has deleted its folder.
            entry.set_goal(DormantGoal.DELETE)
        elif entry.awaits_store:
            entry.awaits_store = False
            entry.retry_at = now + LOAD_RETRY_SECONDS

        reply = _held_reply(entry)
        if reply is None:
            return []
        # Only the first reply to a request reaches the client.
        hint = f"{problem.hint}; smeg-node then completes this by itself"
        return [m.Reply(reply.request_id, problem=replace(problem, hint=hint))]

    def deleted(self, mesh: str, keys_folder: str) -> list[Outbox]:
        entry = self._entries.get(mesh)
        if entry is None or entry.goal is not DormantGoal.DELETE:
            return []
        self._drop(mesh)
        if entry.request_id is None:
            self._report_keys(entry, keys_folder)
            return []
        result = LeftMesh(mesh={"name": entry.name, "id": mesh}, changed=True, cancelled_tokens=[], warnings=[])
        return [m.Reply(entry.request_id, (result | {"keys": keys_folder}) if keys_folder else result)]

    def replaced(self, mesh: str, keys_folder: str) -> None:
        """A new membership has taken the place of this mesh."""
        if entry := self._entries.pop(mesh, None):
            self._report_keys(entry, keys_folder)

    def store_restarted(self) -> Iterable[Outbox]:
        """Repeat the requests that the former Store actor may have lost."""
        for mesh, entry in self._entries.items():
            entry.awaits_store = False
            if mesh not in self._meshes:
                yield m.DocumentsLost(mesh)
            elif not self._meshes[mesh].is_on_disk:
                yield m.RejoinBegun(mesh, entry.dormancy)

    def act(self, schedule: Schedule) -> list[Outbox]:
        out: list[Outbox] = []
        for mesh, entry in self._entries.items():
            if mesh not in self._meshes:  # Otherwise it is still ending, or this node is joining it again.
                out += self._count_hour(entry, schedule)
                out += self._pursue_goal(entry, schedule)
        return out

    def _count_hour(self, entry: DormantEntry, schedule: Schedule) -> list[Outbox]:
        if entry.goal is not DormantGoal.WAIT or not schedule.is_due(entry.hour_ends_at):
            return []
        entry.hour_ends_at = schedule.now + HOUR
        later = entry.dormancy.an_hour_later(self._runtime.wall())
        if later is None:
            self._runtime.log("info", "the eviction was not undone in time, so its keys are deleted", mesh=entry.name)
            entry.set_goal(DormantGoal.DELETE)
            return []
        entry.dormancy = later
        return [m.SaveDormancy(entry.mesh, later)]

    def _pursue_goal(self, entry: DormantEntry, schedule: Schedule) -> list[Outbox]:
        """Stop the actor if it is in the way. Once there is none, ask the Store actor for the next step."""
        slot = _slot(entry.mesh)
        is_paused = self._meshes.pause_reason is not None
        if not self._supervisor.have_ended([slot]):
            if is_paused or entry.goal is not DormantGoal.WAIT:
                self._supervisor.stop([slot], schedule.now + STOP_TIMEOUT)
            return []
        if entry.awaits_store or (is_paused and entry.goal is DormantGoal.WAIT):
            return []
        if not schedule.is_due(max(entry.retry_at, self._supervisor.restart_time(slot) or 0.0)):
            return []

        entry.awaits_store = True
        match entry.goal:
            case DormantGoal.WAIT:
                return [m.LoadMesh(entry.mesh)]
            case DormantGoal.WAKE:
                return [m.WakeMesh(entry.mesh)]
            case DormantGoal.DELETE:
                return [m.ForgetMesh(entry.mesh)]

    def _drop(self, mesh: str) -> None:
        del self._entries[mesh]
        self._supervisor.forget([_slot(mesh)])

    def _report_keys(self, entry: DormantEntry, keys_folder: str) -> None:
        if keys_folder:
            message = f"this node was evicted from {entry.name}, and its root or admin key is still in {keys_folder}"
            self._problems.add(ADMIN_KEYS_LEFT_BEHIND.problem(message))


def _held_reply(entry: DormantEntry) -> m.Reply | None:
    """That of the `recover` which is waking the mesh."""
    recovery = entry.undone.recovery if entry.undone is not None else None
    return recovery.answer if recovery is not None else None


def _slot(mesh: str) -> Slot:
    return ActorKind.MEMBERSHIP, mesh
