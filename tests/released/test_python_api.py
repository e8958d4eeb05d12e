"""The documented Python API keeps its names and arguments, so programs written for a release still work. Each example
in the documentation works."""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from tests.helpers.nodes import Node, make_world, why_no_world
from tests.released.comparing import accepts_all_calls, lost_in_python
from tests.released.examples import EXAMPLES, NEEDS_DAEMON, NEEDS_HOSTS, promised
from tests.released.kept import RELEASES
from tests.released.network import PATIENT
from tests.released.reachable import of_name, of_results


@pytest.fixture(params=[title for title in EXAMPLES if title != NEEDS_DAEMON])
def title(request: pytest.FixtureRequest) -> str:
    if request.param == NEEDS_HOSTS and (problem := why_no_world()):
        pytest.skip(str(problem))
    return request.param


def test_an_example_works(title: str) -> None:
    exec(EXAMPLES[title], {})


def test_each_documented_module_is_a_file_that_exports_the_documented_names() -> None:
    for place, name in promised():
        module = import_module(place)
        assert module.__name__ == place
        assert name in module.__all__, place


@pytest.mark.long
def test_an_example_works_as_a_program_of_its_own(title: str, tmp_path: Path) -> None:
    done = subprocess.run([sys.executable, "-c", EXAMPLES[title]], cwd=tmp_path, capture_output=True)
    assert done.returncode == 0, done.stderr.decode()


@pytest.mark.long
def test_the_example_that_asks_a_daemon_works() -> None:
    with make_world() as world:
        node = Node(world.host("paris-1"), "dry-run")
        node.start()
        lines = node.host.run([sys.executable, "-c", EXAMPLES[NEEDS_DAEMON]], timeout=PATIENT).stdout.splitlines()
    assert lines[0] == "paris-1 is healthy"
    assert lines[1].startswith("unknown-mesh")


LOST = frozenset(
    line for line in Path(__file__).with_name("lost_paths.txt").read_text().splitlines() if not line.startswith("#")
)
ADAPTED = frozenset({
    "config()", "smeg.config:Config", "scenarios.simulation:SimulatedConfig", "config.shared.unshared",
    "scenarios.planned_runs:plan_all", "smeg.edges.control:ControlServer.reply",
})  # fmt: skip
"""These take the arguments of releases 1 to 4 although the signature does not show it. `test_former_names.py` calls
them."""


@pytest.fixture(scope="module")
def lost() -> dict[int, set[str]]:
    """By release, the paths that are gone or have other parameters."""
    today = dict(of_results())
    recorded = {release: kept["reachable"] for release, kept in RELEASES.items()}
    for module, _, name in {path.partition(":") for paths in recorded.values() for path in paths}:
        if name and "." not in name:
            today.update(of_name(module, name))
    return {release: lost_in_python(today, paths) for release, paths in recorded.items()}


@pytest.mark.parametrize("release", RELEASES)
def test_names_attributes_and_arguments_are_kept(release: int, lost: dict[int, set[str]]) -> None:
    """`smeg/moved.txt` brings back what was renamed or moved. A new field goes to the end of its class."""
    assert sorted(lost[release] - (ADAPTED if release < 5 else set()) - (LOST if release < 3 else set())) == []


def test_each_exception_is_needed(lost: dict[int, set[str]]) -> None:
    assert sorted((ADAPTED | LOST).difference(*lost.values())) == []


@pytest.mark.parametrize(
    ("today", "is_kept"),
    [
        ("a b= * c=", True), ("a= b= d= * c= e=", True), ("a b= c=", True),
        ("a d= b= * c=", False), ("b= a= * c=", False), ("a b * c=", False), ("a * b= c=", False),
        ("a x= * c=", False), ("a b=", False), ("a b= * c= d", False),
    ],
)  # fmt: skip
def test_a_change_of_parameters_is_noticed_if_it_breaks_a_call(today: str, is_kept: bool) -> None:
    assert accepts_all_calls(today.split(), ["a", "b=", "*", "c="]) == is_kept
