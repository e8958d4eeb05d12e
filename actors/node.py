"""The root actor of a daemon: it starts the other actors, replaces those that fail, and stops all of them in order.

It also handles the requests about the daemon or its list of meshes, and passes other requests on to the mesh that they
are about. `mesh_supervision` starts and stops the actors of the meshes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from math import inf

from actors.address import ActorKind
from actors.base import Actor
from actors.environment import ActorEnvironment
from actors.factory import ActorFactory
from actors.mesh_supervision import MeshSupervision
from actors.meshes import MeshEntry, Meshes, MeshPhase
from actors.reloading import SWITCHES, ReloadHandler
from actors.runtime import Runtime
from actors.stop_order import stop_in_stages
from actors.supervision import DAY, Supervisor
from smeg import messages as m
from smeg.core import Message
from smeg.documents.tokens import read_token
from smeg.errors import LocalError, Problem
from smeg.local.admins import COMMANDS as ADMIN_COMMANDS
from smeg.local.ipv4_setting import COMMAND as SET_IPV4
from smeg.local.leaving import COMMAND as LEAVE_COMMAND
from smeg.local.mesh_rules import COMMANDS as RULES_COMMANDS
from smeg.local.own_role import TEST
from smeg.local.profile_commands import COMMANDS as PROFILE_COMMANDS
from smeg.local.settings import Keys
from smeg.membership.core import HISTORY
from smeg.model.restored import REPLACED
from smeg.model.static_clients import COMMANDS as STATIC_COMMANDS
from smeg.moved import departed
from smeg.paths.evictions import COMMAND as EVICTED
from smeg.schedule import Schedule

STORE_FAILURE_SHOWN_FOR = 10.0
"""seconds. Writes are tried again every 5 s, so by then another one would have failed."""
OPTIONAL = (
    ActorKind.PROBER,
    ActorKind.PORT_MAPPING,
    ActorKind.DNS,
    ActorKind.METRICS,
    ActorKind.HOSTS,
    ActorKind.EXIT,
    ActorKind.RULES,
)

ANSWERED_BY = {EVICTED: ActorKind.PATHS, HISTORY: ActorKind.MEMBERSHIP}
"""The actor that answers a command about a mesh, where it is not `Mesh`."""
MESH_COMMANDS = frozenset(
    {
        "invite",
        "evict",
        "grant",
        "rotate-key",
        "leave-mesh",
        "list-tokens",
        "cancel-token",
        *ANSWERED_BY,
        LEAVE_COMMAND,
        TEST,
        SET_IPV4,
        *PROFILE_COMMANDS,
        *STATIC_COMMANDS,
        *ADMIN_COMMANDS,
        *RULES_COMMANDS,
    }
)

__getattr__ = departed(__name__)


class Node(Actor):
    role = ActorKind.NODE

    def __init__(
        self,
        runtime: Runtime,
        environment: ActorEnvironment,
        finished: Callable[[Problem | None], None],
        clean_up_only: bool = False,
    ) -> None:
        """`clean_up_only`: start no mesh, but remove the interfaces that an earlier daemon has left, and end."""
        super().__init__(runtime)
        self._finished = finished
        self._clean_up_only = clean_up_only
        self._factory = ActorFactory(runtime, environment)
        self._supervisor = Supervisor(runtime, self.address)
        self._meshes = Meshes(runtime)
        self._mesh_supervision = MeshSupervision(
            self._factory, self._supervisor, self._meshes, self._send_directory, runtime.wall
        )
        self._reloading = ReloadHandler(runtime, self._factory, self._supervisor, self._meshes, self._restart)
        self._early_requests: list[m.Request] = []
        """Requests that came before the daemon was ready."""
        self._rejoin_requests: list[m.Request] = []
        """Requests to join a mesh that this node is still leaving."""
        self._has_control_socket = False

    def fail(self, failure: Exception) -> None:
        """Nobody supervises the root actor. If it fails, the daemon ends with an error, so that the service manager
        notices."""
        super().fail(failure)
        self._finished(Problem("node-failed", f"the root of the daemon failed: {failure!r}", "see the log"))

    # Beginning.

    def begin(self, now: float) -> Iterable[Message]:
        self._start_daemon_actor(ActorKind.STORE)
        return self._send_directory()

    def open(self) -> None:
        """Start the daemon. Everything begins when this actor gets its first directory."""
        self.address.tell(self._supervisor.directory())

    def _start_daemon_actor(self, role: ActorKind) -> None:
        self._supervisor.start(self._factory.make_daemon_actor(role))

    def _send_directory(self) -> Iterable[Message]:
        """Send a new directory to all actors. Returns the report for `status`."""
        directory = self._supervisor.directory()
        before, control = self._directory, directory.slots.get((ActorKind.CONTROL, ""))
        self._use_directory(directory, self.runtime.now())
        if control is not None and before is not None and control is not before.slots.get((ActorKind.CONTROL, "")):
            # A new Control actor has to know the meshes before it gets snapshots about them.
            for entry in self._meshes.values():
                control.tell(entry.announcement())
        for address in self._supervisor.addresses():
            address.tell(directory)
        return [self._supervisor.report()]

    # Messages.

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Loaded():
                return self._loaded(message, now)
            case m.GossipReady():
                return self._gossip_ready(message)
            case m.AddressesFound():
                return self._addresses_found(message)
            case m.ControlReady():
                return self._control_ready()
            case m.Request():
                return self._request(message, now)
            case m.DeviceReady(mesh) if mesh in self._meshes:
                self._meshes[mesh].port = message.listen_port
            case m.MeshStarted():
                return self._mesh_supervision.started(message)
            case m.MeshRekeyed(mesh):
                return self._mesh_supervision.restart(mesh, now)
            case m.MeshStopped(mesh, problem):
                return self._mesh_supervision.stop(mesh, problem, now)
            case m.MeshLoaded(stored):
                return self._mesh_supervision.loaded(stored)
            case m.MeshForgotten(mesh, kept):
                problem = self._meshes[mesh].problem if mesh in self._meshes else None
                out = [*self._mesh_supervision.forgotten(mesh, kept)]
                if problem is not None and problem.code == REPLACED and not self._meshes:
                    return [*out, *self._shut_down(problem, now)]
                returning, self._rejoin_requests = self._rejoin_requests, []
                return out + [each for request in returning for each in self._request(request, now)]
            case m.StoreFailed():
                return self._store_failed(message, now)
            case m.ActorFailed():
                return self._actor_failed(message, now)
            case m.ActorStopped(_, actor_id):
                return self._supervisor.ended(actor_id, now)
            case m.Reload():
                return self._reloading.reload(None, now)
            case m.Shutdown(stays):
                if stays is m.Leftovers.TUNNELS and self._factory.environment.settings.hooks.any_at_end:
                    # Hooks for the end have to run before the daemon ends, and they only run when the interfaces are
                    # removed.
                    stays = m.Leftovers.NOTHING
                return self._shut_down(None, now, stays)
        return []

    def act(self, schedule: Schedule) -> Iterable[Message]:
        return self._supervisor.tick(schedule)

    def _loaded(self, loaded: m.Loaded, now: float) -> Iterable[Message]:
        if self._supervisor.is_shutting_down:
            return []
        if self._factory.keys is not None:
            # The store was replaced. Requests to the one before may be lost, so they are repeated.
            return [entry.store_request for entry in self._meshes.values() if entry.store_request is not None]
        self._factory.keys = Keys(loaded.identity, loaded.curve)
        self._meshes.resume(loaded.meshes)
        if self._clean_up_only:
            return self._shut_down(None, now)
        for problem in loaded.problems:
            # The documents of a damaged database come back by themselves, so this problem is shown only for a day.
            self._supervisor.add_problem(problem, now + DAY if problem.code == "database-damaged" else inf)
        for ended in loaded.ended:
            self._mesh_supervision.show_ended(ended, now)
        for role in (ActorKind.GOSSIP, ActorKind.ROUTING, ActorKind.CONTROL, *self._factory.environment.optional()):
            self._start_daemon_actor(role)
        return self._send_directory()

    def _gossip_ready(self, ready: m.GossipReady) -> Iterable[Message]:
        first, self._factory.gossip = self._factory.gossip is None, ready
        return self._start_meshes() if first else self._configure_meshes()

    def _addresses_found(self, found: m.AddressesFound) -> Iterable[Message]:
        """The addresses of this host have changed. Tell each mesh what to publish in its record."""
        factory = self._factory
        if factory.gossip is None or self._supervisor.is_shutting_down:
            return []
        factory.gossip, factory.seen = replace(factory.gossip, addresses=found.local), found.seen
        self.runtime.log("info", "addresses", own=" ".join(found.local), seen=" ".join(found.seen))
        return self._configure_meshes()

    def _configure_meshes(self) -> Iterable[Message]:
        """The settings for this node's record in each mesh."""
        return [self._factory.self_configured(mesh) for mesh in self._meshes]

    def _control_ready(self) -> Iterable[Message]:
        first, self._has_control_socket = not self._has_control_socket, True
        return self._start_meshes() if first else []

    @property
    def _is_ready(self) -> bool:
        """Whether the daemon has ever been ready to start meshes."""
        return self._factory.gossip is not None and self._has_control_socket

    def _start_meshes(self) -> Iterable[Message]:
        """Start the meshes that were on disk, as soon as the daemon is ready."""
        if not self._is_ready or self._supervisor.is_shutting_down:
            return []
        self._reloading.warn_of_unused()
        for entry in self._meshes.values():
            self._mesh_supervision.start(entry)
        self._factory.environment.notify_ready([entry.stored.interface for entry in self._meshes.values()])
        early, self._early_requests = self._early_requests, []
        return [
            *self._send_directory(),
            *(reply for request in early for reply in self._request(request, self.runtime.now())),
        ]

    # Requests.

    def _request(self, request: m.Request, now: float) -> Iterable[Message]:
        try:
            if self._supervisor.is_shutting_down:
                raise LocalError("not-ready", "smeg-node is stopping", "start it again")
            keys = self._factory.keys
            if keys is None or not self._is_ready:
                # There is no limit here, because Control limits how many requests may wait.
                self._early_requests.append(request)
                return []
            match request.command:
                case "new-mesh":
                    return self._create_mesh(request, keys)
                case "join-mesh":
                    return self._join_mesh(request)
                case "reload":
                    return self._reloading.reload(request.ticket, now)
                case command if command in SWITCHES:
                    return self._reloading.switch(request, now)
                case "backup":
                    return [m.TakeBackup(request.ticket)]
                case "backup-written":
                    return [m.NoteBackup(request.ticket, self._known_meshes(request.arguments.get("meshes")))]
                case "root-exported":
                    entry = self._meshes.find_running(str(request.arguments.get("mesh", "")))
                    return [m.NoteExport(request.ticket, entry.stored.id)]
                case command if command in MESH_COMMANDS:
                    return self._forward_to_mesh(request)
                case command:
                    raise LocalError("unknown-command", f"smeg-node does not know the command {command!r}")
        except LocalError as error:
            return [m.Reply(request.ticket, problem=error.problem)]

    def _known_meshes(self, meshes: object) -> tuple[str, ...]:
        """The ids in this list that belong to meshes of this node."""
        return tuple(mesh for mesh in meshes if mesh in self._meshes) if isinstance(meshes, list) else ()

    def _create_mesh(self, request: m.Request, keys: Keys) -> Iterable[Message]:
        if self._factory.environment.settings.role in ("client", "metered"):
            hint = "create the mesh on a peer, then join it from this node"
            raise LocalError(
                "client-founds", "this node is a client, so others could not connect to it to join its mesh", hint
            )
        name = str(request.arguments.get("name", ""))
        return self._begin_mesh(self._meshes.create(name, keys, request.ticket, self._factory.environment.routed()))

    def _join_mesh(self, request: m.Request) -> Iterable[Message]:
        arguments = request.arguments
        token = read_token(str(arguments.get("token", "")), str(arguments.get("given_at", "")))
        entry = self._meshes.get(token.mesh)
        if entry is not None and entry.phase is MeshPhase.STOPPING:
            self._rejoin_requests.append(request)
            return []
        if entry is not None and entry.started:
            return self._forward_to_mesh(replace(request, arguments={**arguments, "mesh": token.mesh}))
        return self._begin_mesh(self._meshes.join(token, request.ticket))

    def _begin_mesh(self, entry: MeshEntry) -> Iterable[Message]:
        self._mesh_supervision.start(entry)
        return self._send_directory()

    def _forward_to_mesh(self, request: m.Request) -> Iterable[Message]:
        entry = self._meshes.find_running(str(request.arguments.get("mesh", "")))
        addresses = self._supervisor.addresses([(ANSWERED_BY.get(request.command, ActorKind.MESH), entry.stored.id)])
        if not addresses:
            raise LocalError("mesh-not-ready", f"{entry.stored.name} is being restarted", "try again soon")
        entry.track_request(request)
        addresses[0].tell(request)
        return []

    # Failure.

    def _store_failed(self, message: m.StoreFailed, now: float) -> Iterable[Message]:
        self._supervisor.add_problem(message.problem, now + STORE_FAILURE_SHOWN_FOR)
        self._mesh_supervision.store_failed(message.mesh, now)
        return [self._supervisor.report()]

    def _actor_failed(self, message: m.ActorFailed, now: float) -> Iterable[Message]:
        actor_id = message.actor_id
        slot = self._supervisor.slot_of(actor_id)
        if slot is None:
            return self._supervisor.ended(actor_id, now)
        role, mesh = slot
        wait = self._supervisor.failed(slot, message.problem, now)
        if role is ActorKind.DEVICE:
            self._mesh_supervision.device_failed(mesh, actor_id)
        out = self._supervisor.ended(actor_id, now)
        if self._supervisor.is_shutting_down:
            return out
        if mesh:
            return [*out, *self._mesh_supervision.failed(mesh, message.problem, wait, now)]
        if not self._is_ready:
            # The daemon has never worked, so another attempt would only hide the problem from the user.
            return [*out, *self._shut_down(message.problem, now)]
        self._supervisor.call_at(now + wait, lambda _: self._restart(role))
        return [*out, *self._send_directory()]

    def _restart(self, role: ActorKind) -> Iterable[Message]:
        """An actor of the daemon has ended. Start it again, unless the configuration no longer wants it."""
        # Another change of the configuration may have started it already.
        if self._supervisor.is_shutting_down or self._supervisor.addresses([(role, "")]):
            return []
        if role in OPTIONAL and role not in self._factory.environment.optional():
            self._supervisor.forget([(role, "")])
        else:
            self._start_daemon_actor(role)
        return self._send_directory()

    # Ending.

    def _shut_down(
        self, problem: Problem | None, now: float, stays: m.Leftovers = m.Leftovers.NOTHING
    ) -> Iterable[Message]:
        if self._supervisor.is_shutting_down:
            return []

        def finish(_: float) -> Iterable[Message]:
            if stays is m.Leftovers.TUNNELS and self._meshes:
                self._factory.environment.remove_later()
            self._finished(problem)
            self.address.tell(m.Stop())
            return []

        return stop_in_stages(self._supervisor, self._meshes, self._mesh_supervision, stays, now, finish)
