"""Reads the configuration again while the daemon runs, and applies what can change without a restart.

A file with a mistake changes nothing. `status` shows the mistake until the next attempt.
"""

from __future__ import annotations

from actors.address import ActorKind
from actors.environment import Reloaded
from actors.factory import ActorFactory
from actors.meshes import Meshes
from actors.runtime import Runtime
from actors.supervision import NodeProblems, Supervisor
from smeg import messages as m
from smeg.core import Message
from smeg.errors import LocalError, Problem
from smeg.model.mesh_settings import without_mesh

SWITCHES = ("exit", "share", "unshare", "ipv4")
"""The commands that change the configuration without its file: exits, shared networks and IPv4."""
_EXIT_ACTOR = (ActorKind.EXIT, "")
_NOT_SET_UP = Problem(
    "actor-failed",
    "the setting is saved, but this host could not be set up for it",
    "the daemon tries again; `smeg-cli status` shows the result",
)


class ReloadHandler:
    def __init__(
        self, runtime: Runtime, factory: ActorFactory, supervisor: Supervisor, problems: NodeProblems, meshes: Meshes
    ) -> None:
        self._runtime = runtime
        self._factory = factory
        self._supervisor = supervisor
        self._problems = problems
        self._meshes = meshes
        self._unconfirmed: list[m.Request] = []
        """Commands of `SWITCHES` that were saved, and wait for the Exit actor to be replaced."""

    def reload(self, ticket: int | None, now: float) -> list[Message]:
        """`ticket` is None after SIGHUP, when nobody waits for an answer."""
        self._problems.clear("reload-failed")
        try:
            reloaded = self._read()
        except LocalError as error:
            self._report_failure(error.problem)
            return [m.Reply(ticket, problem=error.problem)] if ticket is not None else []
        out = self._apply(reloaded, now)
        result = {"changed": list(reloaded.at_once), "restart": list(reloaded.restart)}
        return [*out, m.Reply(ticket, result)] if ticket is not None else out

    def switch(self, request: m.Request, now: float) -> list[Message]:
        """Carry out one of `SWITCHES`. Raises `LocalError`, and then nothing has changed."""
        switch = self._factory.environment.switch
        if switch is None:
            raise LocalError("no-exits", "this daemon offers nothing to members")
        reloaded = switch(request.command, request.arguments)
        self._unconfirmed.append(request)
        return self._apply(reloaded, now)

    def confirm_switches(self) -> list[Message]:
        """Let the Exit actor reply once it has set up the host. Until then, packets can bypass an exit."""
        supervisor = self._supervisor
        if not self._unconfirmed or supervisor.is_stopping(_EXIT_ACTOR):
            return []
        requests, self._unconfirmed = self._unconfirmed, []
        if _EXIT_ACTOR not in supervisor.slots:
            return [m.Reply(request.ticket, {}) for request in requests]
        return [reply for request in requests for reply in supervisor.forward(_EXIT_ACTOR, request, _NOT_SET_UP)]

    def warn_of_unused(self) -> None:
        """Log a warning for each mesh that has settings although this node is not in it. The node may join it later, or
        the name is misspelt."""
        for name in without_mesh(self._factory.environment.settings.routes.meshes, self._meshes.names()):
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
        self._problems.add(Problem("reload-failed", problem.message, hint))

    def _apply(self, reloaded: Reloaded, now: float) -> list[Message]:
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
        for kind in reloaded.replaced:
            self._supervisor.replace((kind, ""), now)
        return out
