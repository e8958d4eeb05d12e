"""A failed test shows its daemons, keeps their state, and can be repeated with the same keys."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.nodes import make_world

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[1]
TESTS = """
import pytest

from tests.helpers.loopback import daemon_factory
from tests.helpers.nodes import Node, make_world


def describe(name, ask):
    mesh = ask("new-mesh", name="home")["mesh"]["id"]
    (own,) = ask("members", mesh=mesh)["members"]
    return f"{name} is {own['node']} in {mesh} at {own['address']}"


def test_on_loopback(tmp_path):
    with daemon_factory() as make:
        daemon = make(tmp_path / "bob")
        daemon.start()
        pytest.fail(describe("bob", daemon.ask))


@pytest.fixture(scope="module")
def node():
    with make_world() as world:
        world.host("router")
        made = Node(world.host("ann"), "dry-run")
        made.host.run(["nft", "add table inet of_another_program"])
        made.start()
        yield made


def test_earlier(node):
    pass


def test_in_a_world(node):
    pytest.fail(describe("ann", node.call))
"""


def report_of(folder: Path, seed: int, test: str = "") -> str:
    (folder / "test_failing.py").write_text(TESTS)
    plugins = ["-p", "tests.helpers.seeds", "-p", "tests.helpers.evidence"]
    variables = os.environ | {"SMEG_SEED": str(seed), "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    variables.pop("PYTEST_ADDOPTS", None)
    argv = [sys.executable, "-m", "pytest", *plugins, f"--basetemp={folder}/{seed}-{len(test)}", "-k", test]
    done = subprocess.run(argv, cwd=folder, env=variables, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def identities(report: str) -> dict[str, tuple[str, ...]]:
    return {name: tuple(rest) for name, *rest in re.findall(r"Failed: (ann|bob) is (\w+) in (\w+) at (\S+)\n", report)}


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    with make_world() as world:
        world.wireguard()
    return tmp_path_factory.mktemp("failing")


@pytest.fixture(scope="module")
def report(folder: Path) -> str:
    return report_of(folder, 7)


def test_the_report_shows_each_daemon_and_the_folder_has_all_hosts(folder: Path, report: str) -> None:
    assert identities(report).keys() == {"ann", "bob"}, report
    bob, ann = (report.partition(f" host {name} ")[2].partition(" evidence ")[0] for name in ("bob", "ann"))
    for shown in (bob, ann):
        assert re.search(r"\nlog.*:\n.*\nstatus:\n.*healthy.*\nmembers and paths in home:\n", shown, re.DOTALL), report
    assert re.search(r"\nroutes:\n.*10.77.0.0/16 dev eth0.*\ntables:\n.*of_another_program", ann, re.DOTALL), report
    assert "repeat: SMEG_SEED=7 .venv/bin/python -m pytest test_failing.py::test_in_a_world" in report
    kept = folder / "build/failures/test_failing.py-test_in_a_world"
    assert f"kept in: {kept}" in report
    assert "Failed: ann is" in (kept / "failure").read_text()
    assert "home" in (kept / "ann/log").read_text()
    assert "dev eth0" in (kept / "router/routes").read_text()


@pytest.mark.long
def test_a_seed_gives_the_same_keys_to_a_test_that_runs_alone(folder: Path, report: str) -> None:
    first, other_seed = identities(report), identities(report_of(folder, 8))
    assert identities(report_of(folder, 7, "not earlier")) == first
    assert len({*first["ann"], *first["bob"], *other_seed["ann"], *other_seed["bob"]}) == 12
