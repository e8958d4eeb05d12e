"""Executes the script actions that are requests to a daemon, such as `join` and `evict`, on either testbed."""

from base64 import b64encode
from collections import Counter
from collections.abc import Callable, Mapping
from functools import partial
from ipaddress import IPv4Address
from math import ceil
from typing import Any, Protocol

from scenarios.runner.testbed import Observer, ResolvedAction
from scenarios.script import actions as a
from scenarios.script.mesh_actions import AN_HOUR
from scenarios.script.model import Script
from scenarios.script.verb import Command
from smeg.documents.keys import Secret
from smeg.errors import LocalError

RECOVERY_MARGIN = 2
"""Seconds by which `recover` goes further back. The journal counts whole seconds, and the request takes time."""
SERVICE_NAME = "service"
SERVICE_PORT = "8080"
NO_SERVICE = "the service has no address yet"
OnResult = Callable[[Mapping[str, Any] | None], None]
"""Receives the result of a command, or None if the daemon refused it."""


class Request(Protocol):
    def __call__(self, host: str, command: str, on_result: OnResult | None = None, **arguments: Any) -> None:
        """Send a command without waiting. Raises `LocalError` if refused at once, else tells the observer later."""


class Invitations:
    """Keeps each mesh's newest invitation token, and defers joins while an `invite` request is pending."""

    def __init__(self) -> None:
        self._newest: dict[str, str] = {}
        self._pending: Counter[str] = Counter()
        self._waiting: dict[str, list[Callable[[str], None]]] = {}

    def requested(self, mesh: str) -> None:
        self._pending[mesh] += 1

    def answered(self, mesh: str, token: str | None) -> None:
        """`token` is None if the invitation was refused."""
        self._pending[mesh] -= 1
        if token is not None:
            self._newest[mesh] = token
        if not self._pending[mesh]:
            for callback in self._waiting.pop(mesh, []):
                self.use(mesh, callback)

    def discard(self, mesh: str) -> None:
        self._newest.pop(mesh, None)

    def use(self, mesh: str, callback: Callable[[str], None]) -> bool:
        """Call `callback` with the newest token once no request is pending. False if no token exists or is pending."""
        if self._pending[mesh]:
            self._waiting.setdefault(mesh, []).append(callback)
        elif mesh in self._newest:
            callback(self._newest[mesh])
        return bool(self._pending[mesh]) or mesh in self._newest


class MeshCommands:
    def __init__(
        self, script: Script, nodes: int, request: Request, observer: Observer, root_keys: Mapping[str, Secret]
    ) -> None:
        """`root_keys` are by mesh. They stand for the recovery codes that the owner has saved."""
        self._script = script
        self._root_keys = root_keys
        self._founders = script.founders(nodes)
        self._request = request
        self._observer = observer
        self._invitations = Invitations()
        self.service_address: IPv4Address | None = None
        """None until a `serve` has succeeded."""

    def do(self, command: Command, act: ResolvedAction, now: float) -> None:
        """`command` is the action of `act`. Raises `LocalError` if it is refused at once."""
        hosts = act.hosts
        mesh = self._script.mesh(command.mesh)
        founder = self._founders[mesh]
        match command:
            case a.Invite(uses, _, expires, ephemeral):
                self._invite(mesh, uses, expires, partial(self._invitations.answered, mesh), ephemeral)
                self._invitations.requested(mesh)
            case a.Join():
                join = partial(self._join, hosts)
                if not self._invitations.use(mesh, join):
                    self._invite(mesh, len(hosts), AN_HOUR, lambda token: join(token) if token else None)
            case a.Leave():
                for host in hosts:
                    self._request(host, "leave-mesh", mesh=mesh)
            case a.Evict():
                for host in hosts:
                    self._request(founder, "evict", mesh=mesh, node=host)
            case a.MakeAdmin():
                for host in hosts:
                    self._request(founder, "admin-add", mesh=mesh, node=host)
            case a.Recover():
                since = ceil(now - act.since) + RECOVERY_MARGIN
                root = b64encode(self._root_keys[mesh].reveal()).decode()
                self._request(hosts[0], "recover", mesh=mesh, node=founder, since=since, root=root, readmit_all=True)
                self._founders[mesh] = hosts[0]
                self._invitations.discard(mesh)
            case a.Rules(allow):
                admin = hosts[0] if hosts else founder
                sources = f"[{', '.join(act.allowed)}]" if act.allowed else "all"
                text = f"allow: [{{from: {sources}}}]" if allow else "allow: []"
                self._request(admin, "rules-apply", mesh=mesh, text=text, replace=True, offline=True)
            case a.Serve():
                service = {"name": SERVICE_NAME, "providers": list(hosts), "ports": [SERVICE_PORT], "replace": True}
                self._request(founder, "add-service-address", self._service_added, mesh=mesh, **service)

    def _service_added(self, result: Mapping[str, Any] | None) -> None:
        if result is not None:
            self.service_address = IPv4Address(result["address"])

    def _invite(
        self, mesh: str, uses: int, expires: float, on_token: Callable[[str | None], None], ephemeral: bool = False
    ) -> None:
        """Request a token that admits peers and clients. `on_token` receives it, or None if the request was refused."""

        def answered(result: Mapping[str, Any] | None) -> None:
            on_token(None if result is None else result["token"])

        founder = self._founders[mesh]
        self._request(
            founder, "invite", answered, mesh=mesh, uses=uses, role="peer", expires=round(expires), ephemeral=ephemeral
        )

    def _join(self, hosts: tuple[str, ...], token: str) -> None:
        for host in hosts:
            try:
                self._request(host, "join-mesh", token=token)
            except LocalError as error:
                self._observer.report_problem(host, error.problem.code)
