"""The root actor of a daemon: it starts the other actors, replaces those that fail, and stops all of them in order.

It also handles the requests about the daemon or its list of meshes, and passes other requests on to the mesh that they
are about. `mesh_supervision` starts and stops the actors of the meshes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from math import inf

from actors.address import Role
from actors.base import Actor
from actors.cast import Cast
from actors.endings import STAGES, Endings
from actors.makers import Makers
from actors.mesh_supervision import MeshSupervision
from actors.meshes import MeshEntry, Meshes
from actors.reloading import SWITCHES, Reloading
from actors.runtime import Runtime
from actors.supervision import DAY, PASSING, Place, Supervision
from smeg import messages as m
from smeg.core import Message
from smeg.errors import LocalError, Problem
from smeg.local.admins import COMMANDS as ADMIN_COMMANDS
from smeg.local.card_requests import COMMANDS as CARD_COMMANDS
from smeg.local.ipv4_setting import COMMAND as SET_IPV4
from smeg.local.mesh_rules import COMMANDS as RULES_COMMANDS
from smeg.local.own_role import TEST
from smeg.local.parting import COMMAND as PARTING
from smeg.local.root_key import COMMANDS as ROOT_COMMANDS
from smeg.local.settings import Keys
from smeg.membership.core import HISTORY
from smeg.model.restored import REPLACED
from smeg.model.static_clients import COMMANDS as STATIC_COMMANDS
from smeg.moved import departed
from smeg.paths.evictions import COMMAND as EVICTED

OPTIONAL = (Role.PROBER, Role.PORT_MAPPING, Role.DNS, Role.METRICS, Role.HOSTS, Role.EXIT, Role.RULES)
TUNNELS = frozenset({Role.DEVICE, Role.PATHS})
"""Actors that get no `Release` if the tunnels stay for the next daemon."""

ANSWERED_BY = {EVICTED: Role.PATHS, HISTORY: Role.MEMBERSHIP}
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
        PARTING,
        TEST,
        SET_IPV4,
        *CARD_COMMANDS,
        *STATIC_COMMANDS,
        *ADMIN_COMMANDS,
        *ROOT_COMMANDS,
        *RULES_COMMANDS,
    }
)

__getattr__ = departed(__name__)


class Node(Actor):
    role = Role.NODE

    def __init__(
        self, runtime: Runtime, cast: Cast, finished: Callable[[Problem | None], None], only_removes: bool = False
    ) -> None:
        """`only_removes`: start no mesh, but remove the interfaces that an earlier daemon has left, and end."""
        super().__init__(runtime)
        self._finished = finished
        self._only_removes = only_removes
        self._makers = Makers(runtime, cast)
        self._supervision = Supervision(runtime, self.address)
        self._endings = Endings(self._supervision)
        self._meshes = Meshes(runtime)
        self._mesh_supervision = MeshSupervision(
            self._makers, self._supervision, self._endings, self._meshes, self._publish, runtime.wall
        )
        self._reloading = Reloading(
            runtime, self._makers, self._supervision, self._endings, self._meshes, self._begin_anew
        )
        self._early: list[m.Request] = []
        """Requests that came before the daemon was ready."""
        self._returning: list[m.Request] = []
        """Requests to join a mesh that this node is still leaving."""
        self._reachable = False
        """Whether the control socket has ever been open."""

    def fail(self, failure: Exception) -> None:
        """Nobody supervises the root actor. If it fails, the daemon ends with an error, so that the service manager
        notices."""
        super().fail(failure)
        self._finished(Problem("node-failed", f"the root of the daemon failed: {failure!r}", "see the log"))

    # Beginning.

    def begin(self, now: float) -> Iterable[Message]:
        self._start_daemon_actor(Role.STORE)
        return self._publish()

    def open(self) -> None:
        """Start the daemon. Everything begins when this actor gets its first directory."""
        self.address.tell(self._supervision.directory())

    def _start_daemon_actor(self, role: Role) -> None:
        self._supervision.start((role, ""), self._makers.of_daemon(role))

    def _publish(self) -> Iterable[Message]:
        """Send a new directory to all actors. Returns the report for `status`."""
        directory = self._supervision.directory()
        before, control = self._directory, directory.places.get((Role.CONTROL, ""))
        self._use_directory(directory, self.runtime.now())
        if control is not None and before is not None and control is not before.places.get((Role.CONTROL, "")):
            # A new Control actor has to know the meshes before it gets snapshots about them.
            for entry in self._meshes.values():
                control.tell(entry.announcement())
        for address in self._supervision.everybody():
            address.tell(directory)
        return [self._supervision.report()]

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
                return self._mesh_supervision.begin_anew(mesh, now)
            case m.MeshStopped(mesh, problem):
                return self._mesh_supervision.stop(mesh, problem, now)
            case m.MeshLoaded(stored):
                return self._mesh_supervision.loaded(stored)
            case m.MeshForgotten(mesh, kept):
                problem = self._meshes[mesh].problem if mesh in self._meshes else None
                out = [*self._mesh_supervision.forgotten(mesh, kept)]
                if problem is not None and problem.code == REPLACED and not self._meshes:
                    return [*out, *self._end_with(problem, now)]
                returning, self._returning = self._returning, []
                return out + [each for request in returning for each in self._request(request, now)]
            case m.StoreFailed():
                return self._store_failed(message, now)
            case m.ActorFailed():
                return self._actor_failed(message, now)
            case m.ActorStopped(_, actor_id):
                self._supervision.ended(actor_id)
                return self._endings.ended(actor_id, now)
            case m.Reload():
                return self._reloading.reload(None, now)
            case m.Shutdown(stays):
                if stays is m.Stays.TUNNELS and self._makers.cast.settings.hooks.any_at_end:
                    # Hooks for the end have to run before the daemon ends, and they only run when the interfaces are
                    # removed.
                    stays = m.Stays.NOTHING
                return self._end_with(None, now, stays)
            case m.Tick():
                over = [self._supervision.report()] if self._supervision.expire(now) else []
                return [*over, *self._endings.tick(now)]
        return []

    def next_deadline(self) -> float | None:
        deadlines = (self._endings.next_deadline(), self._supervision.next_deadline())
        return min((at for at in deadlines if at is not None), default=None)

    def _loaded(self, loaded: m.Loaded, now: float) -> Iterable[Message]:
        if self._endings.final:
            return []
        if self._makers.keys is not None:
            # The store was replaced. Requests to the one before may be lost, so they are repeated.
            return [entry.store_request for entry in self._meshes.values() if entry.store_request is not None]
        self._makers.keys = Keys(loaded.identity, loaded.curve)
        self._meshes.resume(loaded.meshes)
        if self._only_removes:
            return self._end_with(None, now)
        for problem in loaded.problems:
            # The documents of a damaged database come back by themselves, so this problem is shown only for a day.
            self._supervision.note(problem, now + DAY if problem.code == "database-damaged" else inf)
        for ended in loaded.ended:
            self._mesh_supervision.remember(ended, now)
        for role in (Role.GOSSIP, Role.ROUTING, Role.CONTROL, *self._makers.cast.optional()):
            self._start_daemon_actor(role)
        return self._publish()

    def _gossip_ready(self, ready: m.GossipReady) -> Iterable[Message]:
        first, self._makers.underlay = self._makers.underlay is None, ready
        return self._start_meshes() if first else self._tell_meshes()

    def _addresses_found(self, found: m.AddressesFound) -> Iterable[Message]:
        """The addresses of this host have changed. Tell each mesh what to publish in its record."""
        makers = self._makers
        if makers.underlay is None or self._endings.final:
            return []
        makers.underlay, makers.seen = replace(makers.underlay, addresses=found.local), found.seen
        self.runtime.log("info", "addresses", own=" ".join(found.local), seen=" ".join(found.seen))
        return self._tell_meshes()

    def _tell_meshes(self) -> Iterable[Message]:
        """The settings for this node's record in each mesh."""
        making = self._makers.of_mesh()
        return [making.self_configured(mesh) for mesh in self._meshes]

    def _control_ready(self) -> Iterable[Message]:
        first, self._reachable = not self._reachable, True
        return self._start_meshes() if first else []

    @property
    def _works(self) -> bool:
        """Whether the daemon has ever been ready to start meshes."""
        return self._makers.underlay is not None and self._reachable

    def _start_meshes(self) -> Iterable[Message]:
        """Start the meshes that were on disk, as soon as the daemon is ready."""
        if not self._works or self._endings.final:
            return []
        self._reloading.warn_of_unused()
        for entry in self._meshes.values():
            self._mesh_supervision.start(entry)
        self._makers.cast.notify_ready([entry.stored.interface for entry in self._meshes.values()])
        early, self._early = self._early, []
        return [*self._publish(), *(reply for request in early for reply in self._request(request, self.runtime.now()))]

    def _check_may_found(self) -> None:
        if self._makers.cast.settings.role in ("client", "metered"):
            hint = "create the mesh on a peer, then join it from this node"
            raise LocalError(
                "client-founds", "this node is a client, so others could not connect to it to join its mesh", hint
            )

    # Requests.

    def _request(self, request: m.Request, now: float) -> Iterable[Message]:
        try:
            if self._endings.final:
                raise LocalError("not-ready", "smeg-node is stopping", "start it again")
            keys = self._makers.keys
            if keys is None or not self._works:
                # There is no limit here, because Control limits how many requests may wait.
                self._early.append(request)
                return []
            match request.command:
                case "new-mesh":
                    self._check_may_found()
                    name = str(request.arguments.get("name", ""))
                    return self._begin_mesh(self._meshes.create(name, keys, request.ticket, self._makers.cast.routed()))
                case "join-mesh":
                    token = str(request.arguments.get("token", ""))
                    if mesh := self._meshes.joined(token):
                        return self._ask_mesh(replace(request, arguments={**request.arguments, "mesh": mesh}))
                    if self._meshes.leaving(token):
                        self._returning.append(request)
                        return []
                    return self._begin_mesh(
                        self._meshes.join(token, request.ticket, str(request.arguments.get("given_at", "")))
                    )
                case "reload":
                    return self._reloading.reload(request.ticket, now)
                case command if command in SWITCHES:
                    return self._reloading.switch(request, now)
                case "backup":
                    return [m.TakeBackup(request.ticket)]
                case "backup-written":
                    return [m.NoteBackup(request.ticket, self._named(request.arguments.get("meshes")))]
                case "root-exported":
                    entry = self._meshes.find_running(str(request.arguments.get("mesh", "")))
                    return [m.NoteExport(request.ticket, entry.stored.id)]
                case command if command in MESH_COMMANDS:
                    return self._ask_mesh(request)
                case command:
                    raise LocalError("unknown-command", f"smeg-node does not know the command {command!r}")
        except LocalError as error:
            return [m.Reply(request.ticket, problem=error.problem)]

    def _named(self, meshes: object) -> tuple[str, ...]:
        """The ids in this list that belong to meshes of this node."""
        return tuple(mesh for mesh in meshes if mesh in self._meshes) if isinstance(meshes, list) else ()

    def _begin_mesh(self, entry: MeshEntry) -> Iterable[Message]:
        self._mesh_supervision.start(entry)
        return self._publish()

    def _ask_mesh(self, request: m.Request) -> Iterable[Message]:
        entry = self._meshes.find_running(str(request.arguments.get("mesh", "")))
        addresses = self._supervision.addresses([(ANSWERED_BY.get(request.command, Role.MESH), entry.stored.id)])
        if not addresses:
            raise LocalError("mesh-not-ready", f"{entry.stored.name} is being restarted", "try again soon")
        entry.track_request(request)
        addresses[0].tell(request)
        return []

    def _begin_anew(self, role: Role, now: float) -> Iterable[Message]:
        """This actor has ended because the configuration has changed. Start it again if it is still wanted."""
        if self._endings.final:
            return []
        if role in self._makers.cast.optional():
            self._start_daemon_actor(role)
        else:
            self._supervision.forget([(role, "")])
        return self._publish()

    # Failure.

    def _store_failed(self, message: m.StoreFailed, now: float) -> Iterable[Message]:
        self._supervision.note(message.problem, now + PASSING)
        self._mesh_supervision.store_failed(message.mesh, now)
        return [self._supervision.report()]

    def _actor_failed(self, message: m.ActorFailed, now: float) -> Iterable[Message]:
        actor_id = message.actor_id
        place = self._supervision.place_of(actor_id)
        if place is None:
            return self._endings.ended(actor_id, now)
        role, mesh = place
        wait = self._supervision.failed(place, message.problem, now)
        if role is Role.DEVICE:
            self._mesh_supervision.device_failed(mesh, actor_id)
        out = self._endings.ended(actor_id, now)
        if self._endings.final:
            return out
        if mesh:
            return [*out, *self._mesh_supervision.failed(place, message.problem, wait, now)]
        if not self._works:
            # The daemon has never worked, so another attempt would only hide the problem from the user.
            return [*out, *self._end_with(message.problem, now)]
        self._endings.after(wait, now, lambda _: self._restart(role))
        return [*out, *self._publish()]

    def _restart(self, role: Role) -> Iterable[Message]:
        if self._endings.final or (role in OPTIONAL and role not in self._makers.cast.optional()):
            return []
        self._start_daemon_actor(role)
        return self._publish()

    # Ending.

    def _end_with(self, problem: Problem | None, now: float, stays: m.Stays = m.Stays.NOTHING) -> Iterable[Message]:
        if self._endings.final:
            return []
        self._endings.begin_last()
        return self._stage(0, problem, now, stays)

    def _stage(self, number: int, problem: Problem | None, now: float, stays: m.Stays) -> Iterable[Message]:
        if number == len(STAGES):
            if stays is m.Stays.TUNNELS and self._meshes:
                self._makers.cast.remove_later()
            self._finished(problem)
            self.address.tell(m.Stop())
            return []
        roles, limit = STAGES[number]
        # Whether the actors of this stage remove what they hold outside the process.
        releases = stays is m.Stays.NOTHING or (stays is m.Stays.TUNNELS and TUNNELS.isdisjoint(roles))
        if releases and Role.DEVICE in roles:
            for mesh in self._meshes:
                self._mesh_supervision.clean_device(mesh)
        places: list[Place] = [(role, mesh) for role in roles for mesh in ("", *self._meshes)]
        for address in self._supervision.addresses(places) if releases else ():
            address.tell(m.Release())
        if stays is not m.Stays.NOTHING:
            for address in self._supervision.addresses(place for place in places if place[0] is Role.HEARTBEAT):
                address.tell(m.Restarting())
        return self._endings.stop(places, limit, now, lambda at: self._stage(number + 1, problem, at, stays))
