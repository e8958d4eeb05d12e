"""When `upgrade` confirms a new version, and when it goes back. The member and the clock are simulated."""

from base64 import b64encode
from contextlib import closing
from dataclasses import dataclass, field

import pytest

from smeg.client import polling
from smeg.client.remote import upgrading
from smeg.client.remote.builds import Builds
from smeg.client.remote.machine import RemoteStatus, SourceBuildCheck
from smeg.commands.node import STATUS
from smeg.documents.addresses import overlay_address
from smeg.errors import LocalError, Problem
from smeg.util.replacing import replace
from tests.remote.samples import NEW, OLD, info, install_here

MESH, NODE, KEY = "a" * 32, "b" * 52, bytes(range(32))
BEFORE = replace(OLD, self_contained=False)
FAULT = Problem("hosts-file", "the hosts file cannot be written")


@dataclass
class World:
    """Stands for the member, this machine's daemon and the clock."""

    problems: dict[tuple[str, str], Problem] = field(default_factory=dict)
    """By their place, `here` or `there`, and by the step from which on they exist."""
    failing_step: str | None = None
    missing: tuple[str, ...] = ()
    steps: list[str] = field(default_factory=lambda: ["start"])
    now: float = 0.0

    def __post_init__(self):
        self.info = info(BEFORE)

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds

    def _step(self, name):
        self.steps.append(name)
        if name == self.failing_step:
            raise LocalError("remote-failed", f"{name} has failed")

    def _problems_of(self, wanted):
        return [each for (place, since), each in self.problems.items() if place == wanted and since in self.steps]

    def ask(self, call):
        if call.name == STATUS({}).name:
            return {"problems": [{"code": each.code, "message": each.message} for each in self._problems_of("here")]}
        address = str(overlay_address(MESH, KEY))
        return {"members": [{"node": NODE, "state": "alive", "address": address, "wireguard": b64encode(KEY)}]}

    def answers_ping(self, address):
        return True

    def become_root(self, ask_password):
        pass

    def status(self):
        return RemoteStatus(NODE, self.now, self._problems_of("there"), [])

    def refresh_info(self):
        return self.info

    def upload(self, file, paced):
        return "upload"

    def delete(self, upload):
        pass

    def check_sources(self, upload):
        self._step("check")
        return SourceBuildCheck(compiles=False, missing=self.missing)

    def build(self, upload, minutes, progress):
        self._step("build")

    def install(self, upload, command, progress):
        self._step(command)
        self.info = info(NEW, pending="yes")

    def run_installer(self, command):
        self._step(command)
        self.info = info(BEFORE if command == "go-back" else NEW)


@pytest.fixture
def upgrade(monkeypatch, tmp_path):
    install_here(monkeypatch, tmp_path, self_contained=False)

    def run(world, dry_run=False):
        for module in (upgrading, polling):
            monkeypatch.setattr(module, "time", world)
        with closing(Builds([])) as builds:
            upgrader = upgrading.Upgrader(world, builds, MESH, log_in=None, ask_password=None, dry_run=dry_run)
            return upgrader.upgrade_machine(world, NODE, lambda step: None)

    return run


@pytest.mark.parametrize(("place", "reporter"), [("there", "it"), ("here", "this machine")])
def test_a_new_problem_on_either_machine_undoes_the_upgrade(upgrade, place, reporter):
    world = World({(place, "upgrade"): FAULT})
    with pytest.raises(LocalError, match=f"{reporter} reports: {FAULT.message}\nit runs its previous version"):
        upgrade(world)
    assert world.steps[-2:] == ["upgrade", "go-back"]


def test_a_problem_of_this_machine_does_not_excuse_the_same_problem_on_the_member(upgrade):
    world = World({("here", "start"): FAULT, ("there", "upgrade"): FAULT})
    with pytest.raises(LocalError, match="it runs its previous version"):
        upgrade(world)


@pytest.mark.parametrize("since", ["start", "build"])
def test_a_problem_from_before_the_switch_undoes_nothing_even_in_other_words(upgrade, since):
    world = World({("there", since): FAULT, ("there", "upgrade"): replace(FAULT, message="other words")})
    assert upgrade(world).state == "upgraded"
    assert world.steps == ["start", "check", "build", "upgrade", "confirm"]


def test_a_failed_build_starts_no_timer(upgrade):
    world = World(failing_step="build")
    with pytest.raises(LocalError, match="build has failed"):
        upgrade(world)
    assert world.steps[-1] == "build"


def test_a_dry_run_checks_whether_the_sources_can_be_built_and_builds_nothing(upgrade):
    world = World()
    assert upgrade(world, dry_run=True).state == "planned"
    assert world.steps == ["start", "check"]
    with pytest.raises(LocalError, match="no Python"):
        upgrade(World(missing=("no Python",)), dry_run=True)
