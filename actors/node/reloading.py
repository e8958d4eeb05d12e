"""Applies a changed configuration to the running daemon, after a reload of the file or a runtime override.

1. `reload` reads the file again. An invalid file changes nothing, and `status` shows the error until the next attempt.
   The same holds if the code for a new setting cannot be imported.
2. Keys that are marked with `restart` in `smeg/config/keys.py` keep their old values.
3. The running actors get the new values as messages. An optional actor whose values have changed is stopped instead,
   and the Node actor starts a new one.
"""

from actors.host.plan import host_settings
from actors.node.environment import ActorEnvironment
from actors.node.factory import ActorFactory
from actors.node.mailbox import Outbox
from actors.node.meshes import Meshes
from actors.node.node_problems import NodeProblems
from actors.node.overrides import run_operator_override, run_override, save_overrides
from actors.node.supervision import Supervisor
from actors.runtime.address import ActorKind
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.commands.catalogue import find
from smeg.commands.exits import EXIT_USE
from smeg.commands.node import Reloaded
from smeg.config.configuration import Config
from smeg.config.reloading import Change, compare
from smeg.errors import LocalError, Problem
from smeg.model.per_mesh_config import unmatched_keys
from smeg.problems.daemon import RELOAD_FAILED
from smeg.util.replacing import replace

_HOST_ACTOR = (ActorKind.HOST, "")  # A daemon-wide actor has an empty mesh id.
_NOT_SET_UP = Problem(
    "actor-failed",
    "the setting is saved, but this host could not be set up for it",
    "the daemon tries again; `smeg-cli status` shows the result",
)


class ReloadHandler:
    def __init__(
        self, runtime: Runtime, factory: ActorFactory, supervisor: Supervisor, problems: NodeProblems, meshes: Meshes
    ) -> None:
        self.runtime = runtime
        self.factory = factory
        self._supervisor = supervisor
        self._problems = problems
        self.meshes = meshes
        self._unconfirmed: list[m.Request] = []
        """Override commands that were saved, and are yet to be forwarded to the Host actor."""

    def reload(self, request_id: int | None, now: float) -> list[Outbox]:
        """`request_id` is None after SIGHUP, when nobody waits for an answer."""
        self._problems.clear(RELOAD_FAILED.code)
        try:
            change = compare(self.factory.config, self._read())
            environment = self._environment_for(change)
        except LocalError as error:
            self._report_failure(error.problem)
            return [m.Reply(request_id, problem=error.problem)] if request_id is not None else []
        out = self._apply(change, environment, now)
        result = Reloaded(changed=list(change.at_once), restart=list(change.restart), warnings=list(change.warnings))
        for warning in change.warnings:
            self.runtime.log("warning", warning)
        return [*out, m.Reply(request_id, result)] if request_id is not None else out

    def apply_override(self, request: m.Request, now: float) -> list[Outbox]:
        """Execute and save an override, such as `exit use`. Raises `LocalError`, and then nothing has changed."""
        if self.factory.environment.is_simulated:
            raise LocalError("no-exits", "this daemon offers nothing to members")
        config = self.factory.config
        command = find(request.command, request.arguments)
        run = run_operator_override if request.by_operator else run_override
        overridden, result = run(command, config, request.arguments, self.runtime.wall())
        if command is EXIT_USE and request.arguments["use"]:
            self.factory.environment.check_exit_use()
        change = compare(config, overridden)
        environment = self._environment_for(change)
        save_overrides(config, overridden)
        self._unconfirmed.append(replace(request, result=result))
        if self._supervisor.restart_time(_HOST_ACTOR) is not None:
            # The Host actor has failed. Skip its backoff, so that `exit off` takes effect at once.
            self._supervisor.retire(_HOST_ACTOR, now)
        return self._apply(change, environment, now)

    def confirm_overrides(self) -> list[Outbox]:
        """Have the Host actor reply once the overrides are in effect. Until then, packets can bypass an exit node."""
        requests, self._unconfirmed = self._unconfirmed, []
        if _HOST_ACTOR not in self._supervisor.slots:
            return [m.Reply(request.request_id, request.result) for request in requests]
        return [reply for request in requests for reply in self._supervisor.forward(_HOST_ACTOR, request, _NOT_SET_UP)]

    def apply_config(self, wanted: Config, now: float) -> list[Outbox]:
        """Apply a configuration without saving it. Raises `LocalError`."""
        change = compare(self.factory.config, wanted)
        return self._apply(change, self._environment_for(change), now)

    def warn_of_unknown_meshes(self) -> None:
        """Warn of settings for meshes that this node is not in. The name may be misspelt."""
        for name in unmatched_keys(self.factory.config.routes.meshes, self.meshes.names()):
            text = "the configuration has settings for a mesh that this node is not in"
            self.runtime.log("warning", text, mesh=name)

    def _read(self) -> Config:
        read_config = self.factory.environment.read_config
        if read_config is None:
            hint = "create one with `smeg-cli config init`, and restart smeg-node with --config"
            raise LocalError("no-configuration", "smeg-node was started without a configuration file", hint)
        return read_config()

    def _report_failure(self, problem: Problem) -> None:
        if problem.code == "no-configuration":
            # SIGHUP also comes when a terminal closes. This is not an error for a daemon that needs no file.
            self.runtime.log("info", "nothing to reload", problem=str(problem))
            return
        self.runtime.log("error", "reload failed", code=problem.code, problem=str(problem))
        self._problems.add(RELOAD_FAILED.problem(problem.message, advice=problem.hint))

    def _environment_for(self, change: Change) -> ActorEnvironment:
        """Raises `LocalError` if the change needs code that cannot be loaded."""
        for_config = self.factory.environment.for_config
        assert for_config is not None, "the configuration of a simulated host never changes"
        return for_config(change.effective)

    def _apply(self, change: Change, environment: ActorEnvironment, now: float) -> list[Outbox]:
        config = change.effective
        before = self.factory.environment
        self.factory.environment = environment
        changed = " ".join(change.at_once) or "nothing"
        restart = " ".join(change.restart) or "nothing"
        self.runtime.log("info", "reloaded", changed=changed, restart=restart)
        self.warn_of_unknown_meshes()

        outdated = outdated_actors(before, environment)
        uses_resolved = config.dns_address and config.dns_resolved
        if ActorKind.DNS in outdated and not uses_resolved:
            # Before it stops, the DNS actor has to withdraw its external domains from systemd-resolved.
            self._supervisor.tell((ActorKind.DNS, ""), m.ResolvedTurnedOff())
        for kind in outdated:
            self._supervisor.retire((kind, ""), now)

        self._supervisor.tell(_HOST_ACTOR, m.HostConfigured(host_settings(config)))
        out: list[Outbox] = [
            m.Reconfigured(
                config.name, config.keep_alive_wg, config.routes, config.dns_zone, config.remote_devices, config.answers
            )
        ]
        out.append(m.ListenAt(*config.gossip_endpoint))
        for entry in self.meshes.values():
            out += [self.factory.self_configured(entry.stored), self.factory.interface_configured(entry.stored)]
        return out


def outdated_actors(before: ActorEnvironment, after: ActorEnvironment) -> list[ActorKind]:
    """The optional actors that were turned off, or whose values have changed."""
    return [
        kind
        for kind, actor in before.optional.items()
        if kind not in after.optional or after.optional[kind].depends_on != actor.depends_on
    ]
