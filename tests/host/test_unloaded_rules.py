"""`status` shows a table of access rules that is refused, or whose loading takes long, and the tunnels stay closed."""

from __future__ import annotations

from random import Random

import pytest

from smeg import messages as m
from smeg.host.rules_core import LOAD_SECONDS, Rules
from smeg.replacing import replace
from tests.helpers.mesh_facts import facts_changed
from tests.local.admins_world import MESH, AdminsWorld

INTERFACE = "smeg-home"


@pytest.fixture(scope="module")
def versions():
    """The key of a mesh's founder, and the mesh's facts without rules, and with their versions 1 and 2."""
    world = AdminsWorld(1, hosts=1, admins=1)
    (admin,) = world.hosts
    view = admin.dashboard.find(MESH)
    facts = [view.facts]
    for port in (22, 80):
        admin.apply(port)
        world.run(1.0)
        facts.append(view.facts)
    return admin.key, [replace(facts_changed(view.id, each.members), facts=each) for each in facts]


class Node:
    """The Rules core of a node whose interface has just been opened. The test stands in for the Host actor."""

    def __init__(self, versions, awaits_firewall: bool) -> None:
        key, self._facts = versions
        self.mesh, self._now = self._facts[0].mesh, 0.0
        self._core = Rules(key, Random(1), lambda: self._now)
        self.has_tunnels = not awaits_firewall
        self.tell(m.MeshStarted(self.mesh, MESH, "fd00::1", INTERFACE))
        self.tell(m.InterfaceReady(self.mesh, INTERFACE, "kernel", 51820, awaits_firewall=awaits_firewall))

    def tell(self, message) -> None:
        self.has_tunnels |= isinstance(message, m.InterfaceFirewalled)
        self._deliver([*self._core.handle(message, self._now), *self._core.settle(self._now)])

    def _deliver(self, messages) -> None:
        for message in messages:
            if isinstance(message, m.FilterWanted):
                self._wanted = message
            elif isinstance(message, m.InterfaceFirewalled):
                self.tell(message)

    def learn(self, version: int) -> None:
        self.tell(self._facts[version])

    def load(self, error: str = "") -> None:
        if not error:
            self.tell(m.InterfaceFirewalled(self.mesh, INTERFACE))
        self.tell(m.FilterLoaded(self.mesh, self._wanted.number, self._wanted.version, error))

    def wait(self, seconds: float) -> None:
        self._now += seconds
        while (deadline := self._core.next_deadline()) is not None and deadline <= self._now:
            self._deliver(self._core.settle(self._now))

    @property
    def codes(self) -> list[str]:
        return [problem.code for problem in self._core.problems_by_mesh()[self.mesh]]


@pytest.mark.parametrize("knows_rules", [False, True])
def test_tunnels_that_wait_for_a_table_are_reported_until_it_is_loaded(versions, knows_rules: bool) -> None:
    node = Node(versions, awaits_firewall=True)
    node.wait(LOAD_SECONDS - 1)
    if knows_rules:
        node.learn(1)
    assert node.codes == []
    node.wait(1)
    assert (node.codes, node.has_tunnels) == (["rules-closed"], False)
    node.load()
    node.wait(10 * LOAD_SECONDS)
    assert (node.codes, node.has_tunnels) == ([], True)


def test_the_tunnels_of_a_mesh_without_rules_do_not_wait_for_a_hanging_nft(versions) -> None:
    node = Node(versions, awaits_firewall=True)
    node.learn(0)
    node.wait(LOAD_SECONDS)
    assert (node.codes, node.has_tunnels) == ([], True)


@pytest.mark.parametrize(
    ("old", "new", "code"), [(0, 1, "rules-open"), (1, 2, "rules-outdated"), (1, 0, "rules-outdated")]
)
def test_a_change_of_the_rules_that_hangs_is_reported(versions, old: int, new: int, code: str) -> None:
    node = Node(versions, awaits_firewall=True)
    node.learn(old)
    node.load()
    node.learn(new)
    node.wait(LOAD_SECONDS)
    assert node.codes == [code]
    node.load()
    assert node.codes == []


@pytest.mark.parametrize(("has_booted", "code"), [(True, "rules-closed"), (False, "rules-open")])
def test_a_refusal_of_the_table_that_denies_all_is_reported(versions, has_booted: bool, code: str) -> None:
    node = Node(versions, awaits_firewall=has_booted)
    node.load("Error: refused")
    assert (node.codes, node.has_tunnels) == ([code], not has_booted)
    node.load()
    assert (node.codes, node.has_tunnels) == ([], True)


@pytest.mark.parametrize("has_booted", [True, False])
def test_a_host_without_nft_has_no_problem_while_its_rules_are_unknown(versions, has_booted: bool) -> None:
    node = Node(versions, awaits_firewall=has_booted)
    node.load("nft is not installed")
    node.wait(LOAD_SECONDS)
    assert node.codes == []
