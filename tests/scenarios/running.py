"""Runs scripts in the simulated world, directly or by `smeg-scenario`, and picks verdicts from the result."""

import os
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from actors.heartbeat.core import Heartbeat
from scenarios.run import main
from scenarios.runner.results import RunResult, Verdict
from scenarios.runner.scenario_runner import ScenarioRunner
from scenarios.runner.testbed import Limitation
from scenarios.script.reading import parse
from scenarios.simulated.testbed import SimulatedTestbed

HOSTS = "hosts: {peers: {count: rest}, clients: {count: 2, role: client, nat: yes}}\n"


def run_on_stage(text: str, nodes: int = 6, hosts: str = HOSTS) -> tuple[RunResult, SimulatedTestbed]:
    script = parse(hosts + text, "made.yaml")
    stage = SimulatedTestbed(script, nodes, 1)
    return ScenarioRunner(script, stage, nodes, 1).run(), stage


def run_script(text: str, nodes: int = 6, hosts: str = HOSTS) -> RunResult:
    return run_on_stage(text, nodes, hosts)[0]


def verdict(done: RunResult, about: str) -> Verdict:
    (found,) = (one for one in done.verdicts if about in one.about)
    return found


def failed(done: RunResult) -> list[str]:
    return [f"{one.about}: {one.what}" for one in done.verdicts if not one.held]


def scenario(*arguments: str | Path) -> Result:
    """Run `smeg-scenario` in this process."""
    return CliRunner().invoke(main, [os.fspath(argument) for argument in arguments])


def refuse_several_meshes(monkeypatch: pytest.MonkeyPatch) -> None:
    """The simulator can run every script, so this gives it a limitation."""
    refusal = Limitation(1, "several meshes", "put in", fatal=True)
    monkeypatch.setattr(
        "scenarios.simulated.testbed.limits", lambda script: [refusal] if len(script.meshes) > 1 else []
    )


def break_heartbeat_actor(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every Heartbeat actor raises `ZeroDivisionError` from second 14 on."""
    settle = Heartbeat.settle

    def failing(self: Heartbeat, now: float) -> object:
        if now > 14.0:
            raise ZeroDivisionError("put in")
        return settle(self, now)

    monkeypatch.setattr(Heartbeat, "settle", failing)
