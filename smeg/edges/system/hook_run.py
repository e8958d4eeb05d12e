"""Runs a hook such as `postUp` in the background: in this process, or in the root helper if the daemon has one."""

from collections.abc import Iterable, Mapping

from smeg.edges.system import root_helper
from smeg.edges.system.command_sequence import PATH, CommandSequence
from smeg.edges.system.root_requests import RunHook
from smeg.errors import Problem
from smeg.model.host_setup.hooks import NAME_VARIABLES, Command, Hook, Hooks
from smeg.problems.interfaces import HOOK_FAILED

MAX_DOWN_HOOK_SECONDS = 3.0
"""The maximum timeout of `preDown` and `postDown`, in seconds, so that a stopping daemon exits promptly."""


class HookRun(CommandSequence):
    """The commands of one hook, running in turn in this process. `limit` is their total timeout in seconds."""

    def __init__(
        self, hook: Hook, commands: Iterable[Command], environment: Mapping[str, str], limit: float, now: float
    ) -> None:
        self.hook = hook
        variables = {"PATH": PATH, "LANG": "C.UTF-8", **environment}
        super().__init__([command.words for command in commands], limit, now, variables)

    @property
    def problem(self) -> Problem | None:
        return _problem(self.hook, self.error)


class HookInHelper(root_helper.CommandsInHelper):
    """Like `HookRun`, but run by the root helper, which takes the commands from its own copy of the configuration."""

    def __init__(self, request: RunHook, limit: float) -> None:
        self.hook = request.hook
        super().__init__(request, limit)

    @property
    def problem(self) -> Problem | None:
        return _problem(self.hook, self.error)


def _problem(hook: Hook, error: str) -> Problem | None:
    return HOOK_FAILED.problem(f"{hook}: {error}", hook=hook) if error else None


def _run_in_helper(hooks: Hooks, hook: Hook, interface: str, addresses: tuple[str, ...], now: float) -> HookInHelper:
    mesh, mesh_name, node_name = (hooks.variables[name] for name in NAME_VARIABLES)
    return HookInHelper(RunHook(hook, mesh, mesh_name, node_name, interface, addresses), _timeout_of(hooks, hook))


def run_hook(hooks: Hooks, hook: Hook, interface: str, addresses: tuple[str, ...], now: float) -> HookRun:
    environment = hooks.environment(hook, interface, addresses)
    return HookRun(hook, hooks.of(hook, interface), environment, _timeout_of(hooks, hook), now)


def _timeout_of(hooks: Hooks, hook: Hook) -> float:
    return hooks.limit if hook in (Hook.PRE_UP, Hook.POST_UP) else min(hooks.limit, MAX_DOWN_HOOK_SECONDS)


start_hook = root_helper.here_or_in_helper(run_hook, _run_in_helper)
"""The entry point: starts a hook in the root helper if there is one, or else in this process (`run_hook`)."""
