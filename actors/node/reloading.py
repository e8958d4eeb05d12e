"""Changes the configuration while the daemon runs. This is a part of `Node`.

1. `reload` reads the file again (`config_file.py`). A file with a mistake changes nothing, and `status` shows the
   mistake until the next attempt. The same holds if the code for a new setting cannot be loaded (`optional_actors.py`).
   The commands of `overrides.py` change the configuration without its file.
2. Keys that are marked with `restart` in `smeg/config/keys.py` keep their old values.
3. The running actors get the new values as messages. An optional actor whose values have changed is stopped instead,
   and `Node` starts a new one.
"""

from __future__ import annotations

from actors.node.environment import ActorEnvironment
from actors.node.factory import ActorFactory, host_settings
from actors.node.meshes import Meshes
from actors.node.overrides import OVERRIDE_HANDLERS, save_overrides
from actors.node.supervision import NodeProblems, Supervisor
from actors.runtimes.address import ActorKind
from actors.runtimes.runtime import Runtime
from smeg import messages as m
from smeg.argument_limits import LONGEST_PAUSE
from smeg.commands.catalogue import find
from smeg.commands.names import ChangedDomain
from smeg.commands.node import Reloaded
from smeg.config.accepted_domains import after_accepting, after_declining
from smeg.config.configuration import Config
from smeg.config.reloading import Change, compare
from smeg.core import Message
from smeg.edges.as_root.protected_files import read_accepted_domains, save_accepted_domains
from smeg.edges.disk.exit_override import write_exit_override
from smeg.errors import LocalError, Problem
from smeg.model.per_mesh_config import without_mesh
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
    def __init__(
        self, runtime: Runtime, factory: ActorFactory, supervisor: Supervisor, problems: NodeProblems, meshes: Meshes
    ) -> None:
        self._runtime = runtime
        self._factory = factory
        self._supervisor = supervisor
        self._problems = problems
        self._meshes = meshes
        self._unconfirmed: list[m.Request] = []
        """Commands of `overrides.py` that were saved, and are yet to be passed to the Host actor."""

    def reload(self, ticket: int | None, now: float) -> list[Message]:
        """`ticket` is None after SIGHUP, when nobody waits for an answer."""
        self._problems.clear("reload-failed")
        try:
            change = compare(self._factory.config, self._read())
            environment = self._environment_for(change)
        except LocalError as error:
            self._report_failure(error.problem)
            return [m.Reply(ticket, problem=error.problem)] if ticket is not None else []
        out = self._apply(change, environment, now)
        result = Reloaded(changed=list(change.at_once), restart=list(change.restart))
        return [*out, m.Reply(ticket, result)] if ticket is not None else out

    def switch(self, request: m.Request, now: float) -> list[Message]:
        """Carry out a command of `overrides.py`. Raises `LocalError`, and then nothing has changed."""
        if self._factory.environment.for_config is None:
            raise LocalError("no-exits", "this daemon offers nothing to members")
        config = self._factory.config
        function = OVERRIDE_HANDLERS[find(request.command, request.arguments)]
        switched, result = function(config, request.arguments, self._runtime.wall())
        if request.arguments.get("use") is True:
            self._factory.environment.check_exit_use()
        change = compare(config, switched)
        environment = self._environment_for(change)
        save_overrides(config, switched)
        self._unconfirmed.append(replace(request, result=result))
        if self._supervisor.restart_time(_HOST_ACTOR) is not None:
            # That actor has failed. `exit off` must not have to wait for its restart.
            self._supervisor.replace(_HOST_ACTOR, now)
        return self._apply(change, environment, now)

    def accept(self, ticket: int, domain: str, mesh: str, now: float) -> list[Message]:
        """Let a mesh serve DNS records in an external domain. Raises `LocalError`."""
        self._check_not_simulated()
        names = self._meshes.names()
        wanted, is_unsaved = after_accepting(self._factory.config, names, domain, mesh, self._saved_domains)
        if is_unsaved:
            save_accepted_domains(wanted, f"accept {names[mesh]} {domain}")
        return self._apply_domains(ticket, domain, wanted, now)

    def decline(self, ticket: int, domain: str, now: float) -> list[Message]:
        """Undo `accept`. Raises `LocalError`."""
        self._check_not_simulated()
        wanted, is_unsaved = after_declining(self._factory.config, self._meshes.names(), domain, self._saved_domains)
        if is_unsaved:
            save_accepted_domains(wanted, f"decline {domain}")
        return self._apply_domains(ticket, domain, wanted, now)

    def _check_not_simulated(self) -> None:
        if self._factory.environment.for_config is None:
            raise LocalError("no-configuration", "a simulated host accepts no domains")

    def _saved_domains(self) -> dict[str, str]:
        return read_accepted_domains(self._factory.config.state_dir)

    def _apply_domains(self, ticket: int, domain: str, wanted: Config, now: float) -> list[Message]:
        change = compare(self._factory.config, wanted)
        out = self._apply(change, self._environment_for(change), now)
        answer = ChangedDomain(domain=domain, changed=bool(change.at_once))
        return [*out, *self.accepted_names(), m.Reply(ticket, answer)]

    def accepted_names(self) -> list[Message]:
        """A simulated host serves no names, and needs no message."""
        if self._factory.environment.for_config is None:
            return []
        return [m.DomainsAccepted(self._factory.config.domains_in_force(self._meshes.names()))]

    def confirm_overrides(self) -> list[Message]:
        """Let the Host actor reply once it has set up the host. Until then, packets can bypass an exit."""
        requests, self._unconfirmed = self._unconfirmed, []
        if _HOST_ACTOR not in self._supervisor.slots:
            return [m.Reply(request.ticket, request.result) for request in requests]
        return [reply for request in requests for reply in self._supervisor.forward(_HOST_ACTOR, request, _NOT_SET_UP)]

    def end_pause(self, schedule: Schedule) -> list[Message]:
        """Use the exit again if the time of `exit off --for` is over."""
        config = self._factory.config
        if not config.exit.paused_until:
            return []
        left = config.exit.paused_until - self._runtime.wall()
        if 0 < left <= LONGEST_PAUSE:
            # The monotonic clock stands still while a laptop sleeps.
            schedule.wake_at(schedule.now + 1.0)
            return []
        switch = replace(config.exit, paused_until=0)
        self._try_to_save(switch)
        change = compare(config, replace(config, exit=switch))
        return self._apply(change, self._environment_for(change), schedule.now)

    def expire_exit_off(self) -> None:
        """`exit off` overrides `exitUse` only until that key changes, even if it later has the old value again."""
        config = self._factory.config
        if config.exit.turned_off not in ("", config.exit_use):
            switch = replace(config.exit, turned_off=config.exit_use if config.is_exit_turned_off else "")
            self._try_to_save(switch)
            # The settings in force stay the same.
            self._factory.environment = replace(self._factory.environment, config=replace(config, exit=switch))

    def _try_to_save(self, switch: ExitOverride) -> None:
        """For a change that the next daemon would make by itself, too."""
        try:
            write_exit_override(self._factory.config.state_dir, switch)
        except LocalError as error:
            self._runtime.log("warning", "the exit node setting was not saved", problem=str(error.problem))

    def warn_of_unused(self) -> None:
        """Log a warning for each mesh that has settings although this node is not in it. The node may join it later, or
        the name is misspelt."""
        for name in without_mesh(self._factory.config.routes.meshes, self._meshes.names()):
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
        self.warn_of_unused()
        if ActorKind.DNS in outdated_actors(before, environment) and not (config.dns_address and config.dns_resolved):
            self._supervisor.tell((ActorKind.DNS, ""), m.ResolvedTurnedOff())
        for kind in outdated_actors(before, self._factory.environment):
            self._supervisor.replace((kind, ""), now)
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
