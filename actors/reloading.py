"""Reads the configuration again while the daemon runs, and applies what can change without a restart.

A file with a mistake changes nothing. `status` shows the mistake until the next attempt.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial

from actors.address import ActorKind
from actors.environment import Reloaded
from actors.factory import ActorFactory
from actors.meshes import Meshes
from actors.runtime import Runtime
from actors.supervision import Supervisor
from smeg import messages as m
from smeg.core import Message
from smeg.errors import LocalError, Problem
from smeg.model.mesh_settings import without_mesh

SWITCHES = ("exit", "share", "unshare", "ipv4")
"""The commands that change the configuration without its file: exits, shared networks and IPv4."""


class ReloadHandler:
    """`restart_actor` starts an actor of the daemon again, if the configuration still wants it."""

    def __init__(
        self,
        runtime: Runtime,
        factory: ActorFactory,
        supervisor: Supervisor,
        meshes: Meshes,
        restart_actor: Callable[[ActorKind], Iterable[Message]],
    ) -> None:
        self._runtime = runtime
        self._factory = factory
        self._supervisor = supervisor
        self._meshes = meshes
        self._restart_actor = restart_actor

    def reload(self, ticket: int | None, now: float) -> Iterable[Message]:
        """`ticket`: the ticket of the request, if somebody waits for an answer."""
        if self._supervisor.is_shutting_down or self._factory.keys is None:
            return []
        self._supervisor.clear_problems("reload-failed")
        try:
            reloaded = self._read()
        except LocalError as error:
            self._report_failure(error.problem)
            refusal = [m.Reply(ticket, problem=error.problem)] if ticket is not None else []
            return [self._supervisor.report(), *refusal]
        out = list(self._apply(reloaded, now))
        result = {"changed": list(reloaded.at_once), "restart": list(reloaded.restart)}
        return [*out, *([m.Reply(ticket, result)] if ticket is not None else [])]

    def switch(self, request: m.Request, now: float) -> Iterable[Message]:
        """Carry out one of `SWITCHES`. Raises `LocalError`, and then nothing has changed."""
        switch = self._factory.environment.switch
        if switch is None:
            raise LocalError("no-exits", "this daemon offers nothing to members")
        reloaded = switch(request.command, request.arguments)
        out = self._apply(reloaded, now, request)
        return out if ActorKind.EXIT in reloaded.replaced else [*out, *self._confirm(request, now)]

    def _confirm(self, request: m.Request, now: float) -> Iterable[Message]:
        """Let the Exit actor reply once it has set up the host. Until then, packets can bypass an exit."""
        addresses = self._supervisor.addresses([(ActorKind.EXIT, "")])
        if any(self._supervisor.awaiting(address.actor_id) for address in addresses):
            # An earlier command is replacing the actor.
            return self._supervisor.stop([(ActorKind.EXIT, "")], now, partial(self._replace, ActorKind.EXIT, request))
        for address in addresses:
            address.tell(request)
        return [] if addresses else [m.Reply(request.ticket, {})]

    def _replace(self, role: ActorKind, request: m.Request | None, now: float) -> Iterable[Message]:
        out = self._restart_actor(role)
        return [*out, *self._confirm(request, now)] if request is not None and role is ActorKind.EXIT else out

    def warn_of_unused(self) -> None:
        """Log a warning for each mesh that has settings although this node is not in it. The node may join it later, or
        the name is misspelt."""
        meshes = {mesh: entry.stored.name for mesh, entry in self._meshes.items()}
        for name in without_mesh(self._factory.environment.settings.routes.meshes, meshes):
            text = "the configuration has settings for a mesh that this node is not in"
            self._runtime.log("warning", text, mesh=name)

    def _read(self) -> Reloaded:
        reload = self._factory.environment.reload
        if reload is None:
            hint = "create one with `smeg-cli config init`, and restart smeg-node with --config"
            raise LocalError("no-configuration", "smeg-node was started without a configuration file", hint)
        return reload()

    def _report_failure(self, problem: Problem) -> None:
        if problem.code == "no-configuration":
            # SIGHUP also comes when a terminal closes. This is no error for a daemon that needs no file.
            self._runtime.log("info", "nothing to reload", problem=str(problem))
            return
        self._runtime.log("error", "reload failed", code=problem.code, problem=str(problem))
        hint = f"{problem.hint}, then run `smeg-cli reload`; until then the old settings apply"
        self._supervisor.add_problem(Problem("reload-failed", problem.message, hint))

    def _apply(self, reloaded: Reloaded, now: float, request: m.Request | None = None) -> Iterable[Message]:
        """Tell all actors what has changed, and replace the actors that cannot change while they run."""
        changed, restart = (" ".join(keys) or "nothing" for keys in (reloaded.at_once, reloaded.restart))
        self._runtime.log("info", "reloaded", changed=changed, restart=restart)
        self._factory.environment = reloaded.environment
        self.warn_of_unused()
        settings = reloaded.environment.settings
        out: list[Message] = [m.Reconfigured(settings.name, settings.keepalive, settings.routes)]
        out.append(m.ListenAt(*settings.listen))
        for entry in self._meshes.values():
            out += self._factory.configured(entry.stored)
        for role in reloaded.replaced:
            self._supervisor.tell([(role, "")], m.Release())
            out += self._supervisor.stop([(role, "")], now, partial(self._replace, role, request))
        return [*out, self._supervisor.report()]
