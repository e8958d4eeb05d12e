"""Starts, restarts, pauses and deletes the meshes of this node, by the state machine in `mesh_entry.py`.

A mesh is created, joined or read from disk (its `origin`), and its six actors are started together. If one of them
fails, all six are restarted from the state on disk, while the interface stays up. When a membership ends, the
interface is removed, the actors stop, and then the Store actor deletes the mesh, or after an eviction keeps it for
`dormant_meshes.py`. While another daemon uses this node's keys, the meshes are paused: they have neither actors nor an
interface, but stay on disk.
"""

from math import inf

from actors.control.reports.shared.lookup import find_mesh
from actors.mesh import mesh_creation
from actors.node.factory import ActorFactory
from actors.node.mailbox import Outbox
from actors.node.mesh_entry import DormantEntry, MeshEntry, MeshEvent, MeshPhase, MeshProgress
from actors.node.node_problems import NodeProblems
from actors.node.supervision import DAY, STOP_TIMEOUT, Supervisor
from actors.runtime.address import ActorKind
from actors.runtime.interface import Runtime
from actors.runtime.wiring import ActorRegistry, Slot
from smeg import messages as m
from smeg.commands.meshes import JoinedMesh, LeftMesh
from smeg.commands.values import MeshName, problem_row
from smeg.documents.keys import new_secret
from smeg.documents.tokens import Token
from smeg.errors import LocalError, Problem
from smeg.model.addressing.ipv4 import derived_network
from smeg.model.membership.departure import Departure
from smeg.model.membership.startup import Keys
from smeg.model.storage.damage import StateDamage
from smeg.model.storage.dormancy import HOUR, Dormancy
from smeg.model.storage.stored_mesh import EndedMesh, StoredMesh
from smeg.model.tunnels.interface_names import former_interface_name, interface_name
from smeg.problems.members import ADMIN_KEYS_LEFT_BEHIND
from smeg.util.dns_labels import label_or_text
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

_NO_INTERFACE = ""
_NO_PORT = 0
_MAX_PORT = 65535
_NO_RECEIVERS = ActorRegistry(0, {}, {})  # Lets an actor begin without any other actor getting its messages.
MAX_MESHES = 64
PORTS_TRIED = 16
LOAD_RETRY_SECONDS = 5.0
END_SHOWN_FOR = 7 * DAY
"""Seconds for which `status` shows why a membership has ended. A node in no mesh shows it until it joins one."""


class Meshes(dict[str, MeshEntry]):
    """By mesh id. An entry's `progress` says how far its mesh has ever come, and `phase` what the actors do now."""

    def __init__(self, runtime: Runtime, factory: ActorFactory, supervisor: Supervisor, problems: NodeProblems) -> None:
        super().__init__()
        self._runtime = runtime
        self._factory = factory
        self._supervisor = supervisor
        self._problems = problems
        self.pause_reason: Problem | None = None
        self.damage = StateDamage()
        self.dormant: dict[str, DormantEntry] = {}
        """By mesh id. Such a mesh has a `MeshEntry` only while it is still ending, or this node joins it again."""
        self.suspended_bridges: frozenset[str] = frozenset()
        """The meshes of the saved `bridge on` that are not bridged while some of them are dormant."""

    def names(self) -> dict[str, str]:
        return {mesh: entry.stored.name for mesh, entry in self.items()}

    def find_running(self, text: str) -> MeshEntry:
        """The mesh with this name or id. Raises `LocalError`, also while the mesh starts, restarts or stops."""
        entry = find_mesh(self.names(), text, self)
        self.check_not_paused()
        if entry.progress is not MeshProgress.STARTED or entry.is_ending:
            raise LocalError("mesh-not-ready", f"{entry.stored.name} is starting or stopping", "try again soon")
        if entry.is_waiting_or_loading:
            raise LocalError("mesh-not-ready", f"{entry.stored.name} is being restarted", "try again soon")
        return entry

    def create(self, name: str, keys: Keys, request_id: int) -> None:
        """Start a new mesh. Raises `LocalError`."""
        self._check_may_add()
        name = label_or_text(name)
        if name in self.names().values():
            raise LocalError("name-taken", f"this node is already in a mesh called {name}", "choose another name")
        entropy = self._runtime.entropy
        wireguard = new_secret(entropy)
        wall = self._runtime.wall()
        taken_ipv4 = [*self._factory.environment.routed(), *(derived_network(mesh) for mesh in self)]
        stored = mesh_creation.create_mesh(
            name, keys.identity, keys.curve, wireguard, _NO_INTERFACE, _NO_PORT, entropy, wall, routed=taken_ipv4
        )
        self._add(MeshEntry(stored, MeshProgress.CREATING, request_ids=[request_id]))

    def join(self, token: Token, *request_ids: int) -> MeshEntry:
        """Start the mesh of a token. Raises `LocalError`."""
        self._check_may_add()
        if token.mesh in self:
            message = f"this node is already starting or joining {token.name}"
            raise LocalError("mesh-not-ready", message, "wait a moment, then see `smeg-cli list-meshes`")
        if token.mesh in self.damage.retrying | self.damage.readable:
            message = f"this node is in {token.name} already, and is reading its files again"
            raise LocalError("mesh-not-ready", message, "wait a moment, then see `smeg-cli status`")
        if token.mesh in self._factory.config.bridged - self.damage.unloaded:
            # The new membership would be bridged like the former one.
            message = f"this node has not yet saved that it no longer bridges {token.name}"
            raise LocalError("mesh-not-ready", message, "try again; if the disk is full, free some space first")
        wireguard = new_secret(self._runtime.entropy)
        stored = StoredMesh(token.mesh, token.name, token.admin.root, _NO_INTERFACE, _NO_PORT, wireguard, admission=())
        return self._add(MeshEntry(stored, MeshProgress.JOINING, token, request_ids=[*request_ids]))

    def check_not_paused(self) -> None:
        if (reason := self.pause_reason) is not None:
            raise LocalError(reason.code, reason.message, reason.hint)

    def _check_may_add(self) -> None:
        self.check_not_paused()
        if (problem := self.damage.node_key_problem) is not None:
            raise LocalError(problem.code, problem.message, problem.hint)
        if len(self) >= MAX_MESHES:
            message = f"a node can be in at most {MAX_MESHES} meshes"
            raise LocalError("too-many-meshes", message, "leave another mesh first")

    def _add(self, entry: MeshEntry) -> MeshEntry:
        """Fill in the name of the mesh's interface, and start the mesh."""
        taken = {other.stored.interface for other in self.values()}
        taken |= {other.stored.former.interface for other in self.values() if other.stored.former is not None}
        entry.stored = replace(entry.stored, interface=interface_name(entry.stored.name, entry.stored.id, taken))
        self[entry.stored.id] = entry
        self.start(entry)
        return entry

    def start(self, entry: MeshEntry) -> None:
        entry.started_cleanup_actor = False
        self._start_interface_actor(entry)
        for actor in self._factory.make_core_actors(entry.stored, entry.origin, entry.token):
            self._supervisor.start(actor)
        self._supervisor.start(self._factory.make_relay_actor(entry.stored))
        # The actors have the documents now, and a large mesh has many. They are read again for the next start.
        entry.stored = replace(entry.stored, documents=())
        # Control ignores a mesh until its name and state are announced, so do that before the new actors begin.
        self._supervisor.tell((ActorKind.CONTROL, ""), entry.announcement())

    def _start_interface_actor(self, entry: MeshEntry) -> None:
        ports = self._ports_to_try(entry.stored)
        # Another mesh may start before this interface has its port. That mesh must try a different one.
        entry.port = ports[0]
        actor = self._factory.make_interface_actor(entry.stored, ports, entry.origin, entry.started_cleanup_actor)
        self._supervisor.start(actor)

    def _ports_to_try(self, stored: StoredMesh) -> tuple[int, ...]:
        """A mesh keeps the UDP port that it had first. It takes another only while that one is in use."""
        old_key_port = _port_of_old_key(stored)
        saved = (stored.listen_port,) if stored.listen_port not in (_NO_PORT, old_key_port) else ()
        taken = {old_key_port, *saved}
        for other in self.values():
            if other.stored.id != stored.id:
                taken |= {other.port, other.stored.listen_port, _port_of_old_key(other.stored)}

        first = self._factory.config.wireguard_port
        end = min(first + MAX_MESHES + PORTS_TRIED, _MAX_PORT + 1)
        free = [port for port in range(first, end) if port not in taken]
        # If no port is left, 0 lets the kernel choose one.
        return (*saved, *free[:PORTS_TRIED]) or (0,)

    def started(self, started: m.MeshStarted) -> list[Outbox]:
        """Mark the mesh as up, and answer the request that has created or joined it."""
        entry = self.get(started.mesh)
        if entry is None or entry.is_ending or entry.progress is MeshProgress.STARTED:
            return []
        if not entry.is_on_disk:
            self._problems.clear_ended_meshes()
            self.dormant.pop(started.mesh, None)  # In case a failed Store actor has not reported its replacement.
        entry.progress = MeshProgress.STARTED
        entry.token = None
        entry.is_ephemeral = started.ephemeral
        mesh = MeshName(name=started.name, id=started.mesh)
        response = JoinedMesh(mesh=mesh, address=started.address, interface=started.interface, changed=True)
        recovery, entry.recovery = entry.recovery, None
        return [*entry.answer_requests(response), *filter(None, [recovery])]

    def actor_failed(self, slot: Slot, problem: Problem, now: float) -> list[Outbox]:
        """Restart the mesh of this actor. A mesh that was being created or joined ends instead."""
        _, mesh = slot  # A slot identifies an actor by its kind and its mesh id.
        entry = self[mesh]
        if entry.phase is not MeshPhase.RUNNING:
            return []
        if not entry.is_on_disk:
            self.end_membership(mesh, problem, now)
            return []
        backoff_ends = self._supervisor.restart_time(slot) or now
        return self._restart(entry, not_before=backoff_ends, now=now)

    def rekeyed(self, mesh: str, now: float) -> list[Outbox]:
        """Restart the mesh with the new WireGuard key that is on disk."""
        entry = self.get(mesh)
        if entry is None or entry.phase is not MeshPhase.RUNNING:
            return []
        self._supervisor.tell((ActorKind.HEARTBEAT, mesh), m.Restarting())
        return self._restart(entry, not_before=now, now=now)

    def _restart(self, entry: MeshEntry, not_before: float, now: float) -> list[Outbox]:
        entry.advance(MeshEvent.RESTART)
        entry.retry_at = not_before
        self._supervisor.stop(entry.slots, now + STOP_TIMEOUT)
        return [entry.announcement(), *entry.answer_requests(None, entry.interrupted)]

    def load_failed(self, mesh: str, now: float) -> None:
        entry = self.get(mesh)
        if entry is not None and entry.advance(MeshEvent.LOAD_FAILED):
            entry.retry_at = now + LOAD_RETRY_SECONDS

    def loaded(self, stored: StoredMesh) -> None:
        """The Store actor has read this mesh from disk. Start it, unless the meshes are paused."""
        if stored.id in self.damage.unloaded and stored.id not in self:  # It was damaged when the daemon started.
            self._add_loading(stored)

        entry = self.get(stored.id)
        if entry is None or not self._supervisor.have_ended(entry.slots):
            return
        if not entry.advance(MeshEvent.LOADED):
            return

        taken = {other.stored.interface for other in self.values() if other is not entry}
        if stored.interface in taken:
            # Another mesh was added while this one was damaged or dormant.
            if stored.former is not None:
                taken.add(stored.former.interface)
            name = interface_name(stored.name, stored.id, taken)
            stored = replace(stored, interface=name)
        if stored.former is not None and stored.former.interface in taken:
            # A key rotation names this interface without knowing the other meshes.
            name = former_interface_name(stored.name, stored.id, {*taken, stored.interface})
            stored = replace(stored, former=replace(stored.former, interface=name))

        entry.stored = stored
        if entry.progress is not MeshProgress.STARTED:
            entry.progress = MeshProgress.SAVED
        if self.pause_reason is None:
            entry.advance(MeshEvent.RESUME)
            self.start(entry)

    def wake(self, stored: StoredMesh, recovery: m.Publish | None) -> None:
        """Start a mesh that was dormant."""
        self._add_loading(stored)
        self[stored.id].recovery = recovery
        self.loaded(stored)

    def _add_loading(self, stored: StoredMesh) -> None:
        phase = MeshPhase.LOADING if self.pause_reason is None else MeshPhase.PAUSED_LOADING
        self[stored.id] = MeshEntry(stored, MeshProgress.SAVED, phase=phase)

    def pause(self, reason: Problem, now: float) -> list[Outbox]:
        """Pause all meshes until `resume`. A mesh that was being created or joined ends instead."""
        self.pause_reason = reason
        out: list[Outbox] = []
        for mesh, entry in self.items():
            if entry.is_member:
                entry.advance(MeshEvent.PAUSE)
                entry.deadline = now + STOP_TIMEOUT
                self._remove_interface(entry, entry.deadline)
                self._supervisor.stop(entry.slots, entry.deadline)
                out += [entry.announcement(), *entry.answer_requests(None, reason)]
            else:
                self.end_membership(mesh, reason, now)
        return out

    def resume(self) -> None:
        self.pause_reason = None
        for entry in self.values():
            if entry.advance(MeshEvent.RESUME):
                self.start(entry)

    def end_membership(
        self,
        mesh: str,
        problem: Problem | None,
        now: float,
        may_be_undone: bool = False,
        departure: Departure | None = None,
    ) -> None:
        """Stop the mesh, and delete it from disk unless that `may_be_undone`. `problem` is None after a leave."""
        entry = self.get(mesh)
        if entry is None or entry.is_ending:
            return
        if problem is None and entry.is_paused:
            # A pause also emits `MeshStopped` without a problem, which must not be taken for leaving.
            return
        entry.advance(MeshEvent.END)
        entry.deadline = now + STOP_TIMEOUT
        entry.problem = problem
        entry.departure = departure or Departure()
        if problem is not None and entry.is_on_disk:
            entry.ended = EndedMesh(mesh, problem, self._runtime.wall())
            self.show_ended(entry.ended, now)
            wants_to_leave = bool(entry.request_ids)
            if may_be_undone and not wants_to_leave and len(self.dormant) < MAX_MESHES:
                entry.dormancy = Dormancy(entry.ended.at)
                self.dormant[mesh] = DormantEntry(mesh, entry.stored.name, entry.dormancy, now + HOUR)
        elif problem is not None:
            earlier = self._problems.why_ended(mesh)
            if earlier is not None:
                # A rejoin has failed. Also say why the earlier membership ended, which the refusal does not explain.
                entry.problem = replace(problem, message=f"{earlier.message}; {problem.message}")
        self._remove_interface(entry, entry.deadline)
        self._supervisor.stop(entry.slots, entry.deadline)

    def leave_ephemeral(self) -> None:
        """Leave the meshes in which this node is an ephemeral member, which leaves when its daemon is shut down."""
        for entry in self.ephemeral():
            self._supervisor.tell((ActorKind.MESH, entry.stored.id), m.StoppedForGood())

    def ephemeral(self) -> list[MeshEntry]:
        return [entry for entry in self.values() if entry.is_ephemeral and entry.phase is MeshPhase.RUNNING]

    def show_ended(self, ended: EndedMesh, now: float) -> None:
        """Have `status` show why a membership has ended. See `END_SHOWN_FOR`."""
        remaining = ended.at + END_SHOWN_FOR - self._runtime.wall()
        if all(entry.is_ending for entry in self.values()):
            self._problems.add(ended.problem, inf, ended.mesh)
        elif remaining > 0:
            self._problems.add(ended.problem, now + remaining, ended.mesh)

    def remove_interfaces(self, deadline: float) -> None:
        """Remove all interfaces at the daemon's shutdown. The meshes stay on disk."""
        for entry in self.values():
            if entry.phase not in (MeshPhase.DELETING, MeshPhase.PAUSED):
                self._remove_interface(entry, deadline)

    def _remove_interface(self, entry: MeshEntry, deadline: float) -> None:
        """Have the interface's actor remove it and run the hooks (`release`). If the actor has died before that,
        start one more. Call this repeatedly until the actor has stopped, because it may still fail."""
        supervisor = self._supervisor
        slot = (ActorKind.WIREGUARD_DEVICE, entry.stored.id)
        died_before_release = supervisor.have_ended([slot]) and not supervisor.was_released(slot)
        if died_before_release and not entry.started_cleanup_actor:
            entry.started_cleanup_actor = True
            self._start_interface_actor(entry)
            supervisor.tell(slot, _NO_RECEIVERS)
        supervisor.release([slot, (ActorKind.RELAY, entry.stored.id)])
        supervisor.stop([slot], deadline)

    def deleted(self, mesh: str, keys_folder: str) -> list[Outbox]:
        """The Store has deleted the mesh. If this node had the keys of an admin, they are still in `keys_folder`."""
        entry = self.pop(mesh)
        name = entry.stored.name
        if keys_folder and (entry.problem is not None or not entry.request_ids):
            # No reply will mention the folder.
            message = f"this node has left {name}, but its root or admin key is still in {keys_folder}"
            self._problems.add(ADMIN_KEYS_LEFT_BEHIND.problem(message))
        if entry.problem is not None:
            return entry.answer_requests(None, entry.problem)
        tokens = list(entry.departure.cancelled_tokens)
        result = LeftMesh(mesh={"name": name, "id": mesh}, changed=True, cancelled_tokens=tokens, warnings=[])
        if keys_folder:
            result["keys"] = keys_folder
        if entry.departure.has_resigned:
            result["role_ended"] = True
        if entry.departure.still_admin is not None:
            result["role_ended"] = False
            result["warnings"] = [problem_row(entry.departure.still_admin)]
        return entry.answer_requests(result)

    def act(self, schedule: Schedule) -> list[Outbox]:
        """Take the steps that wait until the actors of a mesh have ended."""
        out: list[Outbox] = []
        for mesh, entry in self.items():
            is_taken_down = entry.phase in (MeshPhase.STOPPING, MeshPhase.PAUSING)
            if is_taken_down:
                self._remove_interface(entry, entry.deadline)
            if not self._supervisor.have_ended(entry.slots):
                continue
            if entry.is_waiting_to_load and not schedule.is_due(entry.retry_at):
                continue
            has_new_phase = entry.advance(MeshEvent.ACTORS_ENDED)
            if is_taken_down:
                self._supervisor.forget(entry.slots)
                # The actors may have sent other messages after their own `MeshStopped`, or failed before they sent it.
                out.append(m.MeshStopped(mesh, entry.problem))
                if entry.is_paused:
                    out.append(entry.announcement())
            if has_new_phase:
                out += entry.store_requests()
        return out


def _port_of_old_key(stored: StoredMesh) -> int:
    """After a key rotation: the UDP port on which a second interface still listens with the former key."""
    return stored.former.port if stored.former is not None else _NO_PORT
