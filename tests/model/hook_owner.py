"""Runs a hook to its end as the daemon does, for a test in which the owner of the hook exits afterwards."""

import time

from smeg.edges.system.hook_run import HookRun
from smeg.errors import Problem
from smeg.model.host_setup.hooks import Hook, parse_command


def run_hook(line: str) -> Problem | None:
    run = HookRun(Hook.POST_UP, [parse_command(line)], {}, 60.0, time.monotonic())
    while not run.poll(time.monotonic()):
        time.sleep(0.01)
    return run.problem
