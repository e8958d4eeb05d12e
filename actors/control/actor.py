"""Serves the control socket, at which every command of `smeg-cli` and of the REST API arrives.

Read-only commands are answered from the `StatusCache`, a cache of the other actors' latest states, so `status` works
even while an actor is stuck. The Host actor verifies the answer to `why`; if it does not in time, a note says so.
`plan --without` asks the routing table, `exit-check` goes to `exit_check.py`, and slow answers to `slow_queries.py`.
Every other command goes to the Node actor as a `Request`, and the `Reply` with the same request id goes back to the
client. The device commands and questions of an admin on another machine take the same way, once the Mesh actor has
authenticated them.

This actor also logs events and the changes that commands make. It feeds systemd's watchdog, unless an actor is stuck.
"""

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress

from msgspec import Struct

from actors.control.edges import exit_check
from actors.control.edges.server import ControlServer
from actors.control.edges.slow_queries import SlowQueries
from actors.control.mailbox import Inbox, Outbox
from actors.control.reports.access.log_pages import log_page, source_networks
from actors.control.reports.events.change_log import change_fields
from actors.control.reports.events.journal import Event
from actors.control.reports.metrics.families import QueueStats
from actors.control.reports.queries import (
    PRECHECKS,
    QUERIES,
    SLOW_QUERIES,
    Query,
    check_not_paused,
    lacks_members,
    must_wait_for_snapshots,
)
from actors.control.reports.routes.operator_limits import check_operator
from actors.control.reports.status_cache import StatusCache
from actors.control.stuck_actors import StuckActors
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from actors.runtime.wiring import short_name
from smeg import messages as m
from smeg.commands.catalogue import find
from smeg.commands.checking import validate_arguments
from smeg.commands.connections import CONNECTIONS, LogRequest
from smeg.commands.devices import ASK_PEER
from smeg.commands.exits import EXIT_CHECK, EXITS
from smeg.commands.node import METRICS, DaemonPrivileges, MetricsText
from smeg.commands.protocol import Command
from smeg.commands.questions import QUESTIONS
from smeg.commands.routes import PLAN, WHY, Trace
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.config.configuration import Config
from smeg.documents.addresses import node_id
from smeg.documents.keys import node_key
from smeg.edges.system.own_process import own_resource_usage
from smeg.edges.system.sd_notify import Watchdog
from smeg.edges.system.userspace_mode import second_runtime_dir
from smeg.errors import LocalError, Problem
from smeg.messages.remote_replies import response_to
from smeg.model.host_setup.connection_log import ConnectionLog
from smeg.model.membership.startup import Keys
from smeg.problems.catalogue import is_problem
from smeg.problems.daemon import ACTOR_STUCK
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.util.default_paths import control_socket
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

REQUESTS_PER_TURN = 64
"""After this many, the actor serves its inbox and the watchdog. So a flood of requests does not make it hang."""
REPLY_TIMEOUT_SECONDS = 60.0
VERIFY_TIMEOUT_SECONDS = 5.0
"""How long `why` waits for the Host actor. A client waits twice as long by default."""
MAX_WAITING = 256
LOADING_TIMEOUT = 5.0
"""Seconds that a request waits for the first state snapshots of a starting mesh."""
_NO_REMOTE_DEVICES = Problem(
    "remote-devices-off",
    "its configuration has `remoteDevices: false`",
    "run the command there; for a new device, --peer chooses another peer",
)
_Client = bytes | m.AdminRequest
"""The routing id of a connection to the control socket, or an admin on another machine."""


class _Pending(Struct, frozen=True):
    client: _Client
    command: Command
    since: float
    predicted: Trace | None = None
    """The answer to `why`, while the Host actor verifies it."""

    @property
    def reply_deadline(self) -> float:
        return self.since + (REPLY_TIMEOUT_SECONDS if self.predicted is None else VERIFY_TIMEOUT_SECONDS)


class ControlActor(Actor[Inbox, Outbox]):
    kind = ActorKind.CONTROL

    def __init__(
        self, runtime: Runtime, keys: Keys, config: Config, privileges: DaemonPrivileges | None = None
    ) -> None:
        super().__init__(runtime)
        self._config = config
        self._accepts_admins = config.remote_devices
        self._answers = config.answers
        node = node_key(keys.identity)
        run_id = runtime.entropy(8).hex()
        self._cache = StatusCache(
            node, config.name, runtime.now(), config.routes, config.keep_alive_wg, run=run_id, zone=config.dns_zone
        )
        self._cache.privileges = privileges
        self._exit_checker = exit_check.ExitChecker(self._cache, config.has_interfaces)
        self._slow_queries = SlowQueries()
        self._watchdog = Watchdog()
        self._stuck_actors = StuckActors()
        self._server: ControlServer | None = None
        # Start at a random id, so that a late reply to an earlier Control actor matches no request of this one.
        self._last_request_id = int.from_bytes(runtime.entropy(4)) << 32
        self._forwarded_by_id: dict[int, _Pending] = {}
        self._awaiting_mesh: list[_Pending] = []

    def begin(self, now: float) -> Iterable[Outbox]:
        self._server = ControlServer(self._config.control_socket, self._config.control_group)
        if self._config.backend == "netstack" and (folder := second_runtime_dir(self._config.runtime_dir)):
            try:
                self._server.listen_also(control_socket(folder))
            except LocalError as error:
                self.runtime.log("warning", "commands will not work after a logout", reason=error.problem.message)
        self.address.watch((self._server.descriptor,))
        return [m.ControlReady()]

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        match message:
            case m.Reply():
                if pending := self._forwarded_by_id.pop(message.request_id, None):
                    self._log_change(pending, message)
                    self._reply(pending.client, self._result_or_problem(message, pending))
            case m.AdminRequest() if message.command in QUESTIONS:
                return self._handle_question(message, now)
            case m.AdminRequest() if not self._accepts_admins:
                self._reply(message, _NO_REMOTE_DEVICES)
            case m.AdminRequest():
                command = Command(message.command, message.arguments)
                return self._handle_request(_Pending(message, command, now), Schedule(now))
            case m.ConnectionsRead():
                if pending := self._forwarded_by_id.pop(message.request_id, None):
                    request = validate_arguments(CONNECTIONS, pending.command.arguments)
                    self._reply(pending.client, log_page(message.log, request))
            case m.DryRunDone():
                if pending := self._forwarded_by_id.pop(message.request.request_id, None):
                    self._reply(pending.client, self._plan_after(message, pending.command))
            case m.MetricsAsked():
                return [m.MetricsPage(self._metrics(now))]
            case m.Tick():
                # `act` runs only when the inbox is empty, which may take long on an overloaded node.
                self._check_actors(Schedule(now))
            case _:
                for event in self._cache.update(message, self.runtime.wall(), now):
                    self._log_event(event)
                if isinstance(message, m.Reconfigured):
                    self._accepts_admins = message.remote_devices
                    self._answers = message.answers
                elif isinstance(message, m.LivenessChanged):
                    leader = node_id(message.leader)[:SHORT_ID_LENGTH] if message.leader else "none"
                    self.runtime.log("debug", "liveness", mesh=message.mesh, pruned=len(message.pruned), leader=leader)
        return []

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        assert self._server is not None, "begin opened it"
        self._check_actors(schedule)
        self._expire_forwarded(schedule)
        deferred, self._awaiting_mesh = self._awaiting_mesh, []
        out = [message for pending in deferred for message in self._handle_request(pending, schedule)]
        # Receive last: ZeroMQ's descriptor is edge-triggered, and sending a reply can swallow the edge.
        for _ in range(REQUESTS_PER_TURN):
            if (received := self._server.receive()) is None:
                break
            client, command = received
            out += self._handle_request(_Pending(client, command, schedule.now), schedule)
        if not self._server.is_drained:
            schedule.wake_at(schedule.now)
        return out

    def problems(self) -> Iterable[Problem]:
        remedy = "watchdog" if self._watchdog.is_enabled else DEFAULT_REMEDY
        return [ACTOR_STUCK.problem(message, remedy) for message in self._stuck_actors.found]

    def close(self) -> None:
        if self._server is not None:
            problem = Problem("daemon-stopping", "smeg-node is stopping", "start it again with `smeg-cli up`")
            for pending in (*self._forwarded_by_id.values(), *self._awaiting_mesh):
                self._reply(pending.client, problem)
            self._server.close()

    def _check_actors(self, schedule: Schedule) -> None:
        if self._registry is not None:
            self._stuck_actors.act(self._registry.slots, schedule)  # `slots` has each actor's inbox, by kind and mesh.
        if not self._stuck_actors.found:
            self._watchdog.act(schedule)

    def _handle_question(self, request: m.AdminRequest, now: float) -> Iterable[Outbox]:
        view = self._cache.meshes.get(request.mesh)
        if view is None:  # This node has just left the mesh.
            return []
        refused = not self._answers.allows(view.id, view.name)
        if self._cache.askers.note(view.id, request.sender, refused, now):
            who = {"by": view.display_name(request.sender), "admin": request.arguments["admin"]}
            self.runtime.log(
                "info", "asked by an admin", mesh=view.name, question=request.command, refused=refused, **who
            )
        if refused:
            self._reply(request, Problem("refused", "", ""))
            return []
        return self._handle_request(_Pending(request, Command(request.command, request.arguments), now), Schedule(now))

    def _handle_request(self, pending: _Pending, schedule: Schedule) -> Iterable[Outbox]:
        try:
            return self._dispatch(pending, schedule)
        except Exception as failure:
            self._reply(pending.client, self._as_problem(failure, pending.command))
        return []

    def _as_problem(self, failure: Exception, command: Command) -> Problem:
        if isinstance(failure, LocalError):
            return failure.problem
        # A request only reads the cache, so it is safe to go on. A crash would lock all clients out.
        self.runtime.failed(self.name, failure)
        message = f"smeg-node failed to answer {command.name}: {type(failure).__name__}"
        return Problem("internal", message, "the log of smeg-node has the details")

    def _dispatch(self, pending: _Pending, schedule: Schedule) -> Iterable[Outbox]:
        """Validate the arguments, then defer, answer or forward the request. Raises `LocalError`."""
        declared = find(pending.command.name, pending.command.arguments)
        now = schedule.now
        arguments = validate_arguments(declared, pending.command.arguments)
        query = Query(self._cache, now, self.runtime.wall())

        mesh = arguments.get("mesh", "")
        check_not_paused(self._cache, declared, mesh)
        # The limits of an operator depend on the exit nodes and the devices of all meshes.
        awaited = EXITS if pending.command.operator else declared
        may_wait = len(self._awaiting_mesh) < MAX_WAITING and must_wait_for_snapshots(self._cache, awaited, mesh)
        if may_wait and not schedule.is_due(pending.since + LOADING_TIMEOUT):
            self._awaiting_mesh.append(pending)
            return []
        if lacks_members(self._cache, awaited, mesh):
            raise LocalError("mesh-not-ready", "the members are still being loaded", "try again in a moment")

        if declared is METRICS:
            self._reply(pending.client, MetricsText(text=self._metrics(now)))
        elif declared is WHY and self._config.has_interfaces:
            predicted = QUERIES[declared](query, arguments)
            request_id = self._await_reply(_Pending(pending.client, pending.command, now, predicted), schedule)
            return [m.RoutePredicted(request_id, predicted)]
        elif declared is PLAN and arguments.get("without"):
            view = self._cache.find(mesh)
            failed = self._cache.other_nodes(arguments["without"])
            return [m.DryRunAsked(self._await_reply(pending, schedule), view.id, failed)]
        elif declared is CONNECTIONS:
            return self._ask_for_connections(pending, arguments, schedule)
        elif declared in SLOW_QUERIES:
            self._answer_later(pending, SLOW_QUERIES[declared](query, arguments), schedule)
        elif declared in QUERIES:
            self._reply(pending.client, QUERIES[declared](query, arguments))
        else:
            if pending.command.operator and declared is not EXIT_CHECK:
                check_operator(self._cache.meshes.values(), self._cache.node, self._cache.policy, arguments)
            if validate_against_cache := PRECHECKS.get(declared):
                validate_against_cache(query, arguments)
            return self._forward(pending.client, replace(pending.command, arguments=arguments), schedule)
        return []

    def _plan_after(self, dry_run: m.DryRunDone, command: Command) -> Mapping[str, object] | Problem:
        try:
            return self._cache.plan_after(dry_run)
        except Exception as failure:
            return self._as_problem(failure, command)

    def _answer_later(self, pending: _Pending, compute: Callable[[], Mapping[str, object]], schedule: Schedule) -> None:
        """Raises `LocalError`."""
        self._slow_queries.check_room()
        request_id = self._await_reply(pending, schedule)

        def answer() -> None:
            try:
                reply = m.Reply(request_id, compute())
            except Exception as failure:
                reply = m.Reply(request_id, problem=self._as_problem(failure, pending.command))
            self.post(reply)

        self._slow_queries.start(answer)

    def _ask_for_connections(self, pending: _Pending, request: LogRequest, schedule: Schedule) -> list[Outbox]:
        """The Host actor reads the log from the kernel. Raises `LocalError`."""
        view = self._cache.find(request["mesh"])
        source_networks(request)  # Refuse a bad filter now, because `handle` must not raise.
        if not self._config.has_interfaces:
            self._reply(pending.client, log_page(ConnectionLog(not_recorded="userspace"), request))
            return []
        request_id = self._await_reply(pending, schedule)
        return [m.ConnectionsAsked(request_id, view.id, is_first_page=not request.get("skip"))]

    def _forward(self, client: _Client, command: Command, schedule: Schedule) -> list[Outbox]:
        """Hand a command to the exit checker or the Node actor, and await its `Reply`. Raises `LocalError`."""
        request_id = self._await_reply(_Pending(client, command, since=schedule.now), schedule)
        if command.name == EXIT_CHECK.name:
            self._exit_checker.check(self.runtime.wall(), lambda answer: self.post(m.Reply(request_id, answer)))
            return []
        return [m.Request(request_id, command.name, command.arguments, by_operator=bool(command.operator))]

    def _await_reply(self, pending: _Pending, schedule: Schedule) -> int:
        """Returns the request id that the `Reply` must have. Raises `LocalError`."""
        schedule.wake_at(pending.reply_deadline)
        if len(self._forwarded_by_id) >= MAX_WAITING:
            raise LocalError("busy", f"too many requests are waiting ({MAX_WAITING})", "try again in a moment")
        self._last_request_id += 1
        self._forwarded_by_id[self._last_request_id] = pending
        return self._last_request_id

    def _metrics(self, now: float) -> str:
        inboxes = self._registry.slots if self._registry is not None else {}
        queues = {short_name(actor): QueueStats(inbox.waiting, inbox.dropped) for actor, inbox in inboxes.items()}
        return self._cache.metrics(now, queues, own_resource_usage())

    def _result_or_problem(self, reply: m.Reply, pending: _Pending) -> Mapping[str, object] | Problem:
        """The client's answer. The hint of a problem in a mesh gets the names of that mesh's admins."""
        if reply.problem is None:
            return reply.result or {}
        if pending.predicted is not None:
            return _unconfirmed(pending.predicted, reply.problem)
        with suppress(LocalError):  # The argument may not identify a mesh.
            if mesh := pending.command.arguments.get("mesh"):
                return self._cache.find(str(mesh)).with_admin_hint(reply.problem)
        return reply.problem

    def _reply(self, client: _Client, answer: Mapping[str, object] | Problem) -> None:
        assert self._server is not None, "begin opened it"
        if isinstance(client, m.AdminRequest):
            self.emit([response_to(client.mesh, client.sender, client.id, answer, sealed=client.command in QUESTIONS)])
        else:
            self._server.reply(client, answer)

    def _expire_forwarded(self, schedule: Schedule) -> None:
        problem = Problem("timeout", "smeg-node did not finish in time", "see `smeg-cli status`")
        for request_id, pending in list(self._forwarded_by_id.items()):
            if schedule.is_due(pending.reply_deadline):
                del self._forwarded_by_id[request_id]
                answer = problem if pending.predicted is None else _unconfirmed(pending.predicted, problem)
                self._reply(pending.client, answer)

    def _log_change(self, pending: _Pending, reply: m.Reply) -> None:
        command = pending.command
        client = pending.client
        sender = {"by": node_id(client.sender)} if isinstance(client, m.AdminRequest) else {}
        if command.operator:
            sender["operator"] = command.operator
        is_question = command.name == ASK_PEER.name and command.arguments["name"] in QUESTIONS
        if is_question or find(command.name, command.arguments).effect == "read":
            return
        if reply.problem is not None:
            # The arguments of a failed command may be anything, such as a key that was pasted by mistake.
            self.runtime.log("info", "command failed", command=command.name, code=reply.problem.code, **sender)
        elif reply.result and reply.result.get("changed"):
            self.runtime.log(
                "info", "changed", **change_fields(command.name, command.arguments, reply.result), **sender
            )

    def _log_event(self, event: Event) -> None:
        fields = {"mesh": event.mesh, "node": event.node, "name": event.name, "code": event.code, "text": event.text}
        self.runtime.log(_log_level(event), event.kind, **{name: value for name, value in fields.items() if value})


def _unconfirmed(predicted: Trace, problem: Problem) -> Trace:
    note = f"this is the expected route; the kernel could not confirm it: {problem}"
    return {**predicted, "notes": [*predicted["notes"], note]}


def _log_level(event: Event) -> str:
    """Leader changes are logged at debug level, because they are routine and need no action."""
    if event.kind == "problem" and is_problem(event.code):
        return "warning"
    return "debug" if event.kind == "leader" else "info"
