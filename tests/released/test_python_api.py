"""The documented Python API keeps its names and arguments, so programs written for a release still work. Each example
in the documentation works."""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module
from inspect import isclass
from pathlib import Path

import pytest
from scenarios.hosts import World

from tests.nodes import Node, make_world
from tests.released.describing import arguments
from tests.released.examples import EXAMPLES, NEEDS_DAEMON, NEEDS_HOSTS, promised
from tests.released.kept import RELEASES


@pytest.mark.parametrize("title", [title for title in EXAMPLES if title != NEEDS_DAEMON])
def test_an_example_works(title: str, tmp_path: Path) -> None:
    if title == NEEDS_HOSTS and (problem := World.check()):
        pytest.skip(str(problem))
    done = subprocess.run([sys.executable, "-c", EXAMPLES[title]], cwd=tmp_path, capture_output=True, timeout=60)
    assert done.returncode == 0, done.stderr.decode()


def test_the_example_that_asks_a_daemon_works() -> None:
    with make_world() as world:
        node = Node(world.host("paris-1"), "dry-run")
        node.start()
        lines = node.host.run([sys.executable, "-c", EXAMPLES[NEEDS_DAEMON]]).stdout.splitlines()
    assert lines[0] == "paris-1 is healthy"
    assert lines[1].startswith("unknown-mesh")


@pytest.mark.parametrize("signatures", [kept["signatures"] for kept in RELEASES.values()], ids=RELEASES)
@pytest.mark.parametrize(("module", "name"), sorted(set(promised())))
def test_the_documented_api_keeps_its_arguments(module: str, name: str, signatures: dict[str, list[str]]) -> None:
    today = getattr(import_module(module), name)
    found = {f"{module}.{name}": today}
    if isclass(today):
        found |= {f"{module}.{name}.{part}": getattr(today, part, None) for part in dir(today)}
    before = {path: parameters for path, parameters in signatures.items() if f"{path}.".startswith(f"{module}.{name}.")}
    assert before
    for path, parameters in before.items():
        now = arguments(found[path])
        assert [one for one in now if one in parameters] == parameters, path
        assert all(one.endswith("=") or one.startswith("*") for one in now if one not in parameters), path
        assert now[: len(parameters)] == parameters or "*" in parameters, path
