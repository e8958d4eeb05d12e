"""The actor behind the control socket. It answers the requests that it can answer itself, and passes on the others.

It knows the state of the daemon from the snapshots of other actors. So `status` works even while another actor is
stuck.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.answers.dashboard import Dashboard
from smeg.answers.journal import Event
from smeg.answers.mesh_view import SHORT
from smeg.answers.metrics import Queue
from smeg.answers.queries import QUERIES, Query, is_early, lacks_members
from smeg.config.configuration import Config
from smeg.core import Message
from smeg.documents.addresses import node_id
from smeg.documents.keys import node_key
from smeg.edges.serving.control import ControlServer
from smeg.edges.system.own_process import own_process
from smeg.errors import LocalError, Problem
from smeg.local.settings import Keys
from smeg.requests import Command

REQUEST_TIMEOUT = 60.0
"""seconds that another actor has to answer a request."""
MAX_WAITING = 256
"""requests that may wait for an answer."""
LOADING_TIMEOUT = 5.0
"""seconds that a request waits for the first snapshots of a mesh."""


@dataclass(frozen=True, slots=True)
class _Pending:
    """A request that has not been answered yet."""

    client: bytes
    command: Command
    since: float


class ControlActor(Actor):
    role = ActorKind.CONTROL

    def __init__(self, runtime: Runtime, keys: Keys, config: Config) -> None:
        super().__init__(runtime)
        self._path = config.control_socket
        self._group = config.control_group
        node, run = node_key(keys.identity), runtime.entropy(8).hex()
        self._dashboard = Dashboard(node, config.name, runtime.now(), config.routes, config.keep_alive_wg, run)
        self._server: ControlServer | None = None
        # An answer to a request of an earlier Control actor must not match a ticket of this one.
        self._ticket = int.from_bytes(runtime.entropy(4)) << 32
        self._forwarded: dict[int, _Pending] = {}
        """The requests that other actors have to answer, by ticket."""
        self._deferred: list[_Pending] = []
        """The requests that wait for the first snapshots of a mesh."""

    def begin(self, now: float) -> Iterable[Message]:
        self._server = ControlServer(self._path, self._group)
        self.address.watch((self._server.descriptor,))
        return [m.ControlReady()]

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Readable():
                # `settle` reads the requests.
                return []
            case m.Reply():
                if pending := self._forwarded.pop(message.ticket, None):
                    self._reply(pending.client, message.problem or message.result or {})
            case m.MetricsAsked():
                return [m.MetricsPage(self._metrics(now))]
            case m.Tick():
                self._expire_forwarded(now)
                return self._retry_deferred(now)
            case _:
                for event in self._dashboard.update(message, self.runtime.wall()):
                    self._log(event)
                if isinstance(message, m.LivenessChanged):
                    pruned, leader = len(message.pruned), node_id(message.leader)[:SHORT] if message.leader else "none"
                    self.runtime.log("info", "liveness", mesh=message.mesh, pruned=pruned, leader=leader)
                return self._retry_deferred(now)
        return []

    def settle(self, now: float) -> Iterable[Message]:
        # After an answer, the socket's descriptor no longer reports the requests that came before.
        return self._read(now)

    def next_deadline(self) -> float | None:
        deadlines = [pending.since + REQUEST_TIMEOUT for pending in self._forwarded.values()]
        deadlines += [pending.since + LOADING_TIMEOUT for pending in self._deferred]
        return min(deadlines, default=None)

    def close(self) -> None:
        self.address.watch(())
        if self._server is not None:
            problem = Problem("daemon-stopping", "smeg-node is stopping", "start it again")
            for pending in (*self._forwarded.values(), *self._deferred):
                self._reply(pending.client, problem)
            self._server.close()

    def _read(self, now: float) -> Iterable[Message]:
        assert self._server is not None, "begin opened it"
        out: list[Message] = []
        while (found := self._server.receive()) is not None:
            out += self._request(_Pending(*found, now), now)
        return out

    def _retry_deferred(self, now: float) -> Iterable[Message]:
        deferred, self._deferred = self._deferred, []
        return [message for pending in deferred for message in self._request(pending, now)]

    def _request(self, pending: _Pending, now: float) -> Iterable[Message]:
        """Defer a request, answer it, or pass it on."""
        name, query = pending.command.name, Query(pending.command.arguments, now, self.runtime.wall())
        may_wait = now < pending.since + LOADING_TIMEOUT and len(self._deferred) < MAX_WAITING
        try:
            if may_wait and is_early(self._dashboard, name, query):
                self._deferred.append(pending)
            elif lacks_members(self._dashboard, name, query):
                raise LocalError("mesh-not-ready", "the members are still being loaded", "try again in a moment")
            elif name == "metrics":
                self._reply(pending.client, {"text": self._metrics(now)})
            elif name in QUERIES:
                self._reply(pending.client, QUERIES[name](self._dashboard, query))
            else:
                return [self._forward(pending, query)]
        except LocalError as error:
            self._reply(pending.client, error.problem)
        return []

    def _forward(self, pending: _Pending, query: Query) -> m.Request:
        """The request for the actor that has to answer. Raises `LocalError`."""
        arguments = query.arguments
        if pending.command.name == "rules-apply":
            # The rules may name other meshes, which the actors of one mesh do not know.
            arguments = self._dashboard.rules(query.mesh, query.wall).request(arguments)
        if len(self._forwarded) >= MAX_WAITING:
            raise LocalError("busy", f"too many requests are waiting ({MAX_WAITING})", "try again in a moment")
        self._ticket += 1
        self._forwarded[self._ticket] = replace(pending, since=query.now)
        return m.Request(self._ticket, pending.command.name, arguments)

    def _metrics(self, now: float) -> str:
        addresses = self._directory.slots if self._directory is not None else {}
        queues = {
            f"{role.value}@{mesh[:8]}" if mesh else role.value: Queue(address.waiting, address.dropped)
            for (role, mesh), address in addresses.items()
        }
        return self._dashboard.metrics(now, queues, own_process())

    def _reply(self, client: bytes, answer: Mapping[str, object] | Problem) -> None:
        assert self._server is not None, "begin opened it"
        self._server.reply(client, answer)

    def _expire_forwarded(self, now: float) -> None:
        problem = Problem("timeout", "smeg-node did not finish in time", "see `smeg-cli status`")
        for ticket, pending in list(self._forwarded.items()):
            if now >= pending.since + REQUEST_TIMEOUT:
                del self._forwarded[ticket]
                self._reply(pending.client, problem)

    def _log(self, event: Event) -> None:
        fields = {"mesh": event.mesh, "node": event.node, "name": event.name, "code": event.code, "text": event.text}
        level = "warning" if event.kind == "problem" else "info"
        self.runtime.log(level, event.kind, **{name: value for name, value in fields.items() if value})
