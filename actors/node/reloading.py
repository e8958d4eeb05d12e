"""Applies configuration changes to the running daemon: reloads of the file, runtime overrides (`overrides.py`), the end
of `exit off`, and accepted external domains (DNS domains outside a mesh's zone). All take effect like a reload:

1. `reload` reads the file again. An invalid file changes nothing, and `status` shows the error until the next attempt.
   The same holds if the code for a new setting cannot be imported.
2. Keys that are marked with `restart` in `smeg/config/keys.py` keep their old values.
3. The running actors get the new values as messages. An optional actor whose values have changed is stopped instead,
   and the Node actor starts a new one.
"""

from __future__ import annotations

from actors.node.environment import ActorEnvironment
from actors.node.factory import ActorFactory, host_settings
from actors.node.meshes import Meshes
from actors.node.node_problems import NodeProblems
from actors.node.overrides import OVERRIDE_HANDLERS, save_overrides
from actors.node.supervision import Supervisor
from actors.runtimes.address import ActorKind
from actors.runtimes.runtime import Runtime
from smeg import messages as m
from smeg.argument_limits import LONGEST_PAUSE
from smeg.commands.catalogue import find
from smeg.commands.exits import EXIT_USE
from smeg.commands.names import ChangedDomain
from smeg.commands.node import Reloaded
from smeg.config.accepted_domains import after_accepting, after_declining
from smeg.config.configuration import Config
from smeg.config.reloading import Change, compare
from smeg.core import Message
from smeg.edges.as_root.protected_files import read_accepted_domains, save_accepted_domains
from smeg.edges.disk.exit_override import write_exit_override
from smeg.errors import LocalError, Problem
from smeg.model.per_mesh_config import unmatched_keys
from smeg.model.routes.exit_choice import ExitOverride
from smeg.problems.daemon import RELOAD_FAILED
from smeg.replacing import replace
from smeg.schedule import Schedule

_HOST_ACTOR = (ActorKind.HOST, "")
_NOT_SET_UP = Problem(
    "actor-failed",
    "the setting is saved, but this host could not be set up for it",
    "the daemon tries again; `smeg-cli status` shows the result",
)


class ReloadHandler:
    """Turns each kind of change into a new configuration for `_apply`. Simulated hosts never change."""

    def __init__(
        self, runtime: Runtime, factory: ActorFactory, supervisor: Supervisor, problems: NodeProblems, meshes: Meshes
    ) -> None:
        self._runtime = runtime
        self._factory = factory
        self._supervisor = supervisor
        self._problems = problems
        self._meshes = meshes
        self._unconfirmed: list[m.Request] = []
        """Override commands that were saved, and are yet to be forwarded to the Host actor."""

    def reload(self, request_id: int | None, now: float) -> list[Message]:
        """`request_id` is None after SIGHUP, when nobody waits for an answer."""
        self._problems.clear(RELOAD_FAILED.code)
        try:
            change = compare(self._factory.config, self._read())
            environment = self._environment_for(change)
        except LocalError as error:
            self._report_failure(error.problem)
            return [m.Reply(request_id, problem=error.problem)] if request_id is not None else []
        out = self._apply(change, environment, now)
        result = Reloaded(changed=list(change.at_once), restart=list(change.restart))
        return [*out, m.Reply(request_id, result)] if request_id is not None else out

    def apply_override(self, request: m.Request, now: float) -> list[Message]:
        """Execute and save a runtime override. Raises `LocalError`, and then nothing has changed."""
        if self._factory.environment.is_simulated:
            raise LocalError("no-exits", "this daemon offers nothing to members")
        config = self._factory.config
        command = find(request.command, request.arguments)
        overridden, result = OVERRIDE_HANDLERS[command](config, request.arguments, self._runtime.wall())
        if command is EXIT_USE and request.arguments["use"]:
            self._factory.environment.check_exit_use()
        change = compare(config, overridden)
        environment = self._environment_for(change)
        save_overrides(config, overridden)
        self._unconfirmed.append(replace(request, result=result))
        if self._supervisor.restart_time(_HOST_ACTOR) is not None:
            # The Host actor has failed. Skip its backoff, so that `exit off` takes effect at once.
            self._supervisor.retire(_HOST_ACTOR, now)
        return self._apply(change, environment, now)

    def accept_domain(self, request_id: int, domain: str, mesh: str, now: float) -> list[Message]:
        """Let a mesh serve DNS records in an external domain. Raises `LocalError`."""
        if self._factory.environment.is_simulated:
            raise LocalError("no-configuration", "a simulated host accepts no domains")
        names = self._meshes.names()
        wanted, is_unsaved = after_accepting(self._factory.config, names, domain, mesh, self._saved_domains)
        if is_unsaved:
            save_accepted_domains(wanted, f"accept {names[mesh]} {domain}")
        return self._apply_domains(request_id, domain, wanted, now)

    def decline_domain(self, request_id: int, domain: str, now: float) -> list[Message]:
        """Undo `accept_domain`. Raises `LocalError`."""
        if self._factory.environment.is_simulated:
            raise LocalError("no-configuration", "a simulated host accepts no domains")
        wanted, is_unsaved = after_declining(self._factory.config, self._meshes.names(), domain, self._saved_domains)
        if is_unsaved:
            save_accepted_domains(wanted, f"decline {domain}")
        return self._apply_domains(request_id, domain, wanted, now)

    def _saved_domains(self) -> dict[str, str]:
        return read_accepted_domains(self._factory.config.state_dir)

    def _apply_domains(self, request_id: int, domain: str, wanted: Config, now: float) -> list[Message]:
        change = compare(self._factory.config, wanted)
        out = self._apply(change, self._environment_for(change), now)
        response = ChangedDomain(domain=domain, changed=bool(change.at_once))
        return [*out, *self.domain_state(), m.Reply(request_id, response)]

    def domain_state(self) -> list[Message]:
        """The state message with the accepted external domains. A simulated host serves no DNS, and sends none."""
        if self._factory.environment.is_simulated:
            return []
        return [m.DomainsAccepted(self._factory.config.domains_in_force(self._meshes.names()))]

    def confirm_overrides(self) -> list[Message]:
        """Have the Host actor reply once the overrides are in effect. Until then, packets can bypass an exit node."""
        requests, self._unconfirmed = self._unconfirmed, []
        if _HOST_ACTOR not in self._supervisor.slots:
            return [m.Reply(request.request_id, request.result) for request in requests]
        return [reply for request in requests for reply in self._supervisor.forward(_HOST_ACTOR, request, _NOT_SET_UP)]

    def end_exit_pause(self, schedule: Schedule) -> list[Message]:
        """Use the exit node again if the time of `exit off --for` is over."""
        config = self._factory.config
        if not config.exit.paused_until:
            return []
        seconds_left = config.exit.paused_until - self._runtime.wall()
        if 0 < seconds_left <= LONGEST_PAUSE:
            # Poll the wall clock, because the monotonic clock stops during suspend.
            schedule.wake_at(schedule.now + 1.0)
            return []
        override = replace(config.exit, paused_until=0)
        self._try_to_save(override)
        change = compare(config, replace(config, exit=override))
        return self._apply(change, self._environment_for(change), schedule.now)

    def expire_exit_off(self) -> None:
        """`exit off` applies to one value of `exitUse`, which is saved as `turned_off`. If `exitUse` has changed since,
        drop the override, so that it cannot return with the old value. If the override is "*", which smeg-cli saves
        while no daemon runs and which matches any value, pin it to the current `exitUse`."""
        config = self._factory.config
        if config.exit.turned_off not in ("", config.exit_use):
            override = replace(config.exit, turned_off=config.exit_use if config.is_exit_turned_off else "")
            self._try_to_save(override)
            # The settings in force stay the same, so `_apply` would have nothing to tell the actors.
            self._factory.environment = replace(self._factory.environment, config=replace(config, exit=override))

    def _try_to_save(self, override: ExitOverride) -> None:
        """Only log a failure, because the next daemon would derive the same change by itself."""
        try:
            write_exit_override(self._factory.config.state_dir, override)
        except LocalError as error:
            self._runtime.log("warning", "the exit node setting was not saved", problem=str(error.problem))

    def warn_of_unknown_meshes(self) -> None:
        """Warn of settings for meshes that this node is not in. The name may be misspelt."""
        for name in unmatched_keys(self._factory.config.routes.meshes, self._meshes.names()):
            text = "the configuration has settings for a mesh that this node is not in"
            self._runtime.log("warning", text, mesh=name)

    def _read(self) -> Config:
        read_config = self._factory.environment.read_config
        if read_config is None:
            hint = "create one with `smeg-cli config init`, and restart smeg-node with --config"
            raise LocalError("no-configuration", "smeg-node was started without a configuration file", hint)
        return read_config()

    def _report_failure(self, problem: Problem) -> None:
        if problem.code == "no-configuration":
            # SIGHUP also comes when a terminal closes. This is no error for a daemon that needs no file.
            self._runtime.log("info", "nothing to reload", problem=str(problem))
            return
        self._runtime.log("error", "reload failed", code=problem.code, problem=str(problem))
        self._problems.add(RELOAD_FAILED.problem(problem.message, advice=problem.hint))

    def _environment_for(self, change: Change) -> ActorEnvironment:
        """Raises `LocalError` if the change needs code that cannot be loaded."""
        for_config = self._factory.environment.for_config
        assert for_config is not None, "the configuration of a simulated host never changes"
        return for_config(change.effective)

    def _apply(self, change: Change, environment: ActorEnvironment, now: float) -> list[Message]:
        config, before = change.effective, self._factory.environment
        self._factory.environment = environment
        changed, restart = (" ".join(keys) or "nothing" for keys in (change.at_once, change.restart))
        self._runtime.log("info", "reloaded", changed=changed, restart=restart)
        self.warn_of_unknown_meshes()
        outdated = outdated_actors(before, environment)
        if ActorKind.DNS in outdated and not (config.dns_address and config.dns_resolved):
            self._supervisor.tell((ActorKind.DNS, ""), m.ResolvedTurnedOff())
        for kind in outdated:
            self._supervisor.retire((kind, ""), now)
        self._supervisor.tell(_HOST_ACTOR, m.HostConfigured(host_settings(config)))
        out: list[Message] = [m.Reconfigured(config.name, config.keep_alive_wg, config.routes, config.dns_zone)]
        out.append(m.ListenAt(*config.gossip_endpoint))
        for entry in self._meshes.values():
            out += [self._factory.self_configured(entry.stored), self._factory.interface_configured(entry.stored)]
        return out


def outdated_actors(before: ActorEnvironment, after: ActorEnvironment) -> list[ActorKind]:
    """The optional actors that were turned off, or whose values have changed."""
    return [
        kind
        for kind, actor in before.optional.items()
        if kind not in after.optional or after.optional[kind].depends_on != actor.depends_on
    ]
