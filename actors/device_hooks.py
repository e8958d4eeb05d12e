"""The hooks of one interface: which one is running, and which have failed.

Hooks run in the background. The actor checks every `POLL_INTERVAL` seconds whether the running one has ended.
"""

from __future__ import annotations

from collections.abc import Iterable

from smeg.edges.system.hook_run import HookRun
from smeg.errors import Problem
from smeg.model.hooks import Hook, Hooks
from smeg.schedule import Schedule

POLL_INTERVAL = 0.1
"""Seconds between two polls of a running command."""
DOWN_LIMIT = 3.0
"""Seconds for each hook that runs when an interface is removed. They are few, because a daemon that is told to end has
to end soon."""


class DeviceHooks:
    def __init__(self, hooks: Hooks, interface: str) -> None:
        self._hooks = hooks
        self._interface = interface
        self._run: HookRun | None = None
        self._poll_at = 0.0
        self._began: set[Hook] = set()
        self._failed: dict[Hook, Problem] = {}
        self._addresses: tuple[str, ...] = ()

    @property
    def problems(self) -> tuple[Problem, ...]:
        """The problem of each hook that failed when it ran last."""
        return tuple(self._failed.values())

    def failure(self, hook: Hook) -> Problem | None:
        """The problem of this hook, if it failed when it ran last."""
        return self._failed.get(hook)

    def configure(self, hooks: Hooks) -> None:
        """Use these hooks from now on. Undoing the effects of earlier hooks is left to the user."""
        self._hooks = hooks
        self._failed = {hook: problem for hook, problem in self._failed.items() if hooks.commands.get(hook)}

    def begin(self, hook: Hook, now: float, addresses: Iterable[str] | None = None) -> bool:
        """Start a hook, but only once for each time that the interface is created. A hook that is still running is
        killed. `addresses`: those that the interface has from now on. Returns whether a hook was started."""
        if addresses is not None:
            self._addresses = tuple(addresses)
        if hook in self._began:
            return False
        self._began.add(hook)
        self.close()
        commands = self._hooks.of(hook, self._interface)
        if not commands:
            return False
        environment = self._hooks.environment(hook, self._interface, self._addresses)
        limit = self._hooks.limit if hook in (Hook.PRE_UP, Hook.POST_UP) else min(self._hooks.limit, DOWN_LIMIT)
        self._run = HookRun(hook, commands, environment, limit, now)
        self._poll_at = now
        return True

    @property
    def is_running(self) -> bool:
        return self._run is not None

    def poll(self, schedule: Schedule) -> Hook | None:
        """The hook that has just ended, if any."""
        if self._run is None or not schedule.is_due(self._poll_at):
            return None
        if not self._run.poll(schedule.now):
            self._poll_at = schedule.now + POLL_INTERVAL
            return None
        run, self._run = self._run, None
        self._failed.pop(run.hook, None)
        if run.problem is not None:
            self._failed[run.hook] = run.problem
        return run.hook

    def reset(self) -> None:
        """The interface is gone. Its hooks run again when it is created again."""
        self._began.clear()

    def close(self) -> None:
        if self._run is not None:
            self._run.close()
            self._run = None
