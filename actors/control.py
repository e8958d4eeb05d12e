"""The actor behind the control socket. It answers the requests that it can answer itself, and passes on the others.

It knows the state of the daemon from the snapshots of other actors. So `status` works even while another actor is
stuck.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.answers.dashboard import Dashboard
from smeg.answers.journal import Event
from smeg.answers.mesh_view import SHORT
from smeg.answers.metrics import Queue
from smeg.answers.queries import NEED_MEMBERS, QUERIES, Query
from smeg.core import Message
from smeg.documents.addresses import node_id
from smeg.documents.keys import node_key
from smeg.edges.serving.control import ControlServer
from smeg.edges.system.own_process import own_process
from smeg.errors import LocalError, Problem
from smeg.local.settings import Keys
from smeg.model.route_policy import RoutePolicy
from smeg.requests import Command

REQUEST_TIMEOUT = 60.0
"""seconds that another actor has to answer a request."""
MAX_WAITING = 256
"""requests that may wait for an answer."""
LOADING_TIMEOUT = 5.0
"""seconds that a request waits for the members to be loaded after a start."""


@dataclass(frozen=True, slots=True)
class _Pending:
    """A request that has not been answered yet."""

    client: bytes
    command: Command
    since: float


class ControlActor(Actor):
    role = ActorKind.CONTROL

    def __init__(
        self,
        runtime: Runtime,
        keys: Keys,
        path: Path,
        name: str,
        policy: RoutePolicy,
        keepalive: int,
        group: str = "",
    ) -> None:
        super().__init__(runtime)
        self._path = path
        self._group = group
        run = runtime.entropy(8).hex()
        self._dashboard = Dashboard(node_key(keys.identity), name, runtime.now(), policy, keepalive, run)
        self._server: ControlServer | None = None
        # An answer to a request of an earlier Control actor must not match a ticket of this one.
        self._ticket = int.from_bytes(runtime.entropy(4)) << 32
        self._forwarded: dict[int, _Pending] = {}
        """The requests that other actors have to answer, by ticket."""
        self._deferred: list[_Pending] = []
        """The requests that wait for the members to be loaded."""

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
                if self._deferred:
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
            client, command = found
            if self._must_defer(command) and len(self._deferred) < MAX_WAITING:
                self._deferred.append(_Pending(client, command, now))
            else:
                out += self._request(client, command, now)
        return out

    def _request(self, client: bytes, command: Command, now: float) -> Iterable[Message]:
        """Answer a request, or pass it on."""
        arguments = command.arguments
        try:
            answer = self._local_answer(command, now)
            if command.name == "rules-apply":
                # The rules may name other meshes, which the actors of one mesh do not know.
                arguments = self._dashboard.rules(arguments.get("mesh"), self.runtime.wall()).request(arguments)
        except LocalError as error:
            self._reply(client, error.problem)
            return []
        if answer is not None:
            self._reply(client, answer)
            return []
        if len(self._forwarded) >= MAX_WAITING:
            problem = Problem("busy", f"too many requests are waiting ({MAX_WAITING})", "try again in a moment")
            self._reply(client, problem)
            return []
        self._ticket += 1
        self._forwarded[self._ticket] = _Pending(client, command, now)
        return [m.Request(self._ticket, command.name, arguments)]

    def _must_defer(self, command: Command) -> bool:
        return command.name in NEED_MEMBERS and self._dashboard.is_loading(str(command.arguments.get("mesh") or ""))

    def _retry_deferred(self, now: float) -> Iterable[Message]:
        deferred, self._deferred = self._deferred, []
        out: list[Message] = []
        for pending in deferred:
            if not self._must_defer(pending.command):
                out += self._request(pending.client, pending.command, now)
            elif now - pending.since < LOADING_TIMEOUT:
                self._deferred.append(pending)
            else:
                problem = Problem("mesh-not-ready", "the members are still being loaded", "try again in a moment")
                self._reply(pending.client, problem)
        return out

    def _local_answer(self, command: Command, now: float) -> dict[str, object] | None:
        """None if another actor has to answer. Raises `LocalError`."""
        if command.name == "metrics":
            return {"text": self._metrics(now)}
        if command.name in QUERIES:
            return QUERIES[command.name](self._dashboard, Query(command.arguments, now, self.runtime.wall()))
        return None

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
            if now - pending.since >= REQUEST_TIMEOUT:
                del self._forwarded[ticket]
                self._reply(pending.client, problem)

    def _log(self, event: Event) -> None:
        fields = {"mesh": event.mesh, "node": event.node, "name": event.name, "code": event.code, "text": event.text}
        level = "warning" if event.kind == "problem" else "info"
        self.runtime.log(level, event.kind, **{name: value for name, value in fields.items() if value})
