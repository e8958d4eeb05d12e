"""Starts, replaces and ends the actors of each mesh together. This is a part of `Node`.

If one of them fails, all are started again from what is on disk, and no other mesh notices. If a mesh ends, its
interface is removed first, then its actors stop, then the store deletes the mesh.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from math import inf

from actors.address import ActorKind, Address
from actors.factory import ActorFactory
from actors.meshes import MeshEntry, Meshes, MeshPhase
from actors.supervision import DAY, Supervisor
from actors.wiring import OF_A_MESH, Directory, Slot
from smeg import messages as m
from smeg.core import Message
from smeg.errors import Problem
from smeg.local.settings import Origin
from smeg.model.stored import Ended, StoredMesh

LOAD_RETRY = 5.0
"""Seconds until a mesh that could not be read is read again."""
WEEK = 7 * DAY
"""seconds for which `status` shows that a mesh has ended, if the node is in other meshes. If it is in none, this is
shown until it enters one."""


class MeshSupervision:
    """`send_directory` sends a new directory to all actors. New actors begin only when they get it. `wall` gives
    seconds since 1970."""

    def __init__(
        self,
        factory: ActorFactory,
        supervisor: Supervisor,
        meshes: Meshes,
        send_directory: Callable[[], Iterable[Message]],
        wall: Callable[[], int],
    ) -> None:
        self._factory = factory
        self._supervisor = supervisor
        self._meshes = meshes
        self._send_directory = send_directory
        self._wall = wall

    # Beginning.

    def start(self, entry: MeshEntry) -> None:
        """Start the actors of a mesh. The caller has to send the new directory."""
        entry.has_cleaner = False
        for role in OF_A_MESH:
            self._start_actor(role, entry)
        # The actors have the documents now, and a large mesh has many. They are read again for the next start.
        entry.stored = replace(entry.stored, documents=())
        # Tell Control before the new actors begin, because they may soon send it messages about this mesh.
        self._supervisor.tell([(ActorKind.CONTROL, "")], entry.announcement())

    def _start_actor(self, role: ActorKind, entry: MeshEntry) -> Address:
        return self._supervisor.start(self._factory.make_mesh_actor(role, entry, self._meshes.values()))

    def started(self, started: m.MeshStarted) -> Iterable[Message]:
        """The actors of the mesh report that it works."""
        entry = self._meshes.in_phase(started.mesh, MeshPhase.RUNNING, MeshPhase.RESTARTING)
        if entry is None or entry.started:
            return []
        entry.started = True
        if entry.origin is not Origin.RESUMED:
            self._supervisor.clear_ended_meshes()
        entry.origin, entry.token = Origin.RESUMED, None
        about = {"name": started.name, "id": started.mesh}
        answers = entry.answer({"mesh": about, "address": started.address, "interface": started.interface})
        return [self._supervisor.report(), *answers]

    # Failure.

    def failed(self, mesh: str, problem: Problem, wait: float, now: float) -> Iterable[Message]:
        """An actor of the mesh has failed. Start all actors of the mesh again after `wait` seconds."""
        entry = self._meshes.in_phase(mesh, MeshPhase.RUNNING)
        if entry is None:
            return [self._supervisor.report()]
        if not entry.started and entry.origin is not Origin.RESUMED:
            return self.stop(mesh, problem, now)
        return self._replace(entry, wait, now)

    def restart(self, mesh: str, now: float) -> Iterable[Message]:
        """Start all actors of the mesh again, with what is on disk now."""
        entry = self._meshes.in_phase(mesh, MeshPhase.RUNNING)
        if entry is None or self._supervisor.is_shutting_down:
            return []
        self._supervisor.tell([(ActorKind.HEARTBEAT, mesh)], m.Restarting())
        return self._replace(entry, 0.0, now)

    def _replace(self, entry: MeshEntry, wait: float, now: float) -> Iterable[Message]:
        """End the actors of the mesh, and start them again from disk after `wait` seconds."""
        entry.phase = MeshPhase.RESTARTING
        mesh = entry.stored.id
        lost = [*entry.answer(None, entry.interrupted), *entry.interrupt()]
        stopped = self._supervisor.stop(self._slots(mesh), now, lambda at: self._load_at(at + wait, mesh))
        return [entry.announcement(), *lost, *stopped, *self._send_directory()]

    def device_failed(self, mesh: str, actor_id: int) -> None:
        """A device actor has failed. If something waits for its end, it now also waits for a new actor that removes the
        interface."""
        is_ending = self._supervisor.is_shutting_down or self._meshes[mesh].phase is MeshPhase.STOPPING
        groups = self._supervisor.awaiting(actor_id)
        if is_ending and groups and (cleaner := self.start_cleaner(mesh)) is not None:
            for group in groups:
                group.add(cleaner.actor_id)
            cleaner.tell(m.Release())
            cleaner.tell(m.Stop())

    def store_failed(self, mesh: str, now: float) -> None:
        """If the store could not read the mesh, try again later."""
        entry = self._meshes.get(mesh)
        if entry is not None and isinstance(entry.store_request, m.LoadMesh):
            entry.store_request = None
            self._load_at(now + LOAD_RETRY, mesh)

    def _load_at(self, time: float, mesh: str) -> Iterable[Message]:
        self._supervisor.call_at(time, lambda _: self._load(mesh))
        return []

    def _load(self, mesh: str) -> Iterable[Message]:
        """Read a mesh from disk, to start its actors again."""
        entry = self._awaiting_restart(mesh)
        if entry is None:
            return []
        entry.store_request = m.LoadMesh(mesh)
        return [entry.store_request]

    def loaded(self, stored: StoredMesh) -> Iterable[Message]:
        """The store has read the mesh: start its actors."""
        entry = self._awaiting_restart(stored.id)
        if entry is None:
            return []
        entry.stored, entry.origin, entry.phase, entry.store_request = stored, Origin.RESUMED, MeshPhase.RUNNING, None
        self.start(entry)
        return self._send_directory()

    def _awaiting_restart(self, mesh: str) -> MeshEntry | None:
        """The mesh, if its actors still have to be started again."""
        return None if self._supervisor.is_shutting_down else self._meshes.in_phase(mesh, MeshPhase.RESTARTING)

    # Ending.

    def stop(self, mesh: str, problem: Problem | None, now: float) -> Iterable[Message]:
        """End the mesh on this node: remove its interface, stop its actors, and delete it from the disk."""
        entry = self._meshes.in_phase(mesh, MeshPhase.RUNNING, MeshPhase.RESTARTING)
        if entry is None:
            return []
        before = self._supervisor.why_ended(mesh)
        if problem is not None and before is not None and entry.tickets:
            # This node tried to return to the mesh. The refusal of its old token does not explain what happened before.
            problem = replace(problem, message=f"{before.message}; {problem.message}")
        entry.phase, entry.problem = MeshPhase.STOPPING, problem
        if problem is not None and not entry.tickets:
            entry.ended = Ended(mesh, problem, self._wall())
            self.show_ended(entry.ended, now)
        self.start_cleaner(mesh)
        self._supervisor.tell([(ActorKind.DEVICE, mesh)], m.Release())
        # `status` has to show the reason at once: the mesh is no longer listed, and its actors may take seconds to end.
        report = self._supervisor.report()
        return [report, *self._supervisor.stop(self._slots(mesh), now, lambda _: self._forget(mesh))]

    def show_ended(self, ended: Ended, now: float) -> None:
        """Let `status` show why a mesh has ended on this node."""
        left = ended.at + WEEK - self._wall()
        others = any(entry.phase is not MeshPhase.STOPPING for entry in self._meshes.values())
        if left > 0 or not others:
            self._supervisor.add_problem(ended.problem, now + left if others else inf, ended.mesh)

    def start_cleaner(self, mesh: str) -> Address | None:
        """A device actor that has failed cannot remove its interface. Start another one for that. Its messages reach
        nobody."""
        entry, slot = self._meshes.get(mesh), (ActorKind.DEVICE, mesh)
        if entry is None or entry.has_cleaner or self._supervisor.addresses([slot]):
            return None
        entry.has_cleaner = True
        address = self._start_actor(ActorKind.DEVICE, entry)
        address.tell(Directory(0, {}))
        return address

    def _forget(self, mesh: str) -> Iterable[Message]:
        self._supervisor.forget(self._slots(mesh))
        entry = self._meshes[mesh]
        entry.store_request = m.ForgetMesh(mesh, entry.ended)
        # `MeshStopped` is repeated here. The actors may have sent other messages after theirs, or failed before they
        # sent it.
        return [*self._send_directory(), m.MeshStopped(mesh, entry.problem), entry.store_request]

    def forgotten(self, mesh: str, kept: str) -> Iterable[Message]:
        """The store has deleted the mesh. If this node had keys of an admin, they are still in the folder `kept`."""
        entry = self._meshes.pop(mesh, None)
        if entry is None:
            return []
        about = {"name": entry.stored.name, "id": mesh}
        lost = entry.interrupt()
        if kept and (entry.problem is not None or not entry.tickets):
            # No reply will mention the folder.
            message = f"this node has left {entry.stored.name}, but its root and admin keys are still in {kept}"
            hint = "move them to a safe place, or to the folder of this mesh on another member"
            self._supervisor.add_problem(Problem("authority-kept", message, hint))
            lost.append(self._supervisor.report())
        if entry.problem is not None:
            return [*entry.answer(None, entry.problem), *lost]
        return [*entry.answer({"mesh": about, "keys": kept} if kept else {"mesh": about}), *lost]

    @staticmethod
    def _slots(mesh: str) -> list[Slot]:
        return [(role, mesh) for role in OF_A_MESH]
