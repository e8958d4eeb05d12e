"""A name in `exitUse` chooses one exit node, or none."""

import pytest

from smeg import messages as m
from smeg.config.configuration import parse
from smeg.model.routes.exit_choice import ExitOverride, ExitPin
from smeg.util.replacing import replace
from tests.routing_table.exit_meshes import id_of, policy, switch, used
from tests.routing_table.routed_meshes import Meshes


def uses(text: str):
    return parse(f"backend: dry-run\nexitUse: {text}", "node.yaml").routes


@pytest.fixture
def world() -> Meshes:
    world = Meshes("a", "b")
    world.add("user", "ab", uses("paris"))
    world.add("paris", "a", policy())
    world.settle()
    assert used(world) == {"user": "paris"}
    return world


def add_namesake(world: Meshes, within: str, is_exit: bool = True) -> None:
    daemon = world.add("namesake", within, policy(offer=is_exit))
    daemon.credentials = {mesh: replace(node, label="paris") for mesh, node in daemon.credentials.items()}
    world.wait()


def problems(world: Meshes) -> list[str]:
    return [each.code for each in world.daemons["user"].all_problems]


@pytest.mark.parametrize("within", ["a", "b"])
@pytest.mark.parametrize("is_online", [True, False])
def test_a_name_of_two_exit_nodes_chooses_neither(world: Meshes, within: str, is_online: bool) -> None:
    world.daemons["paris"].alive = is_online
    add_namesake(world, within)
    assert used(world) == {}
    (problem,) = set(world.daemons["user"].all_problems)
    assert problem.code == "exit-ambiguous"
    assert all(id_of(label)[:8] in problem.message for label in ("paris", "namesake"))


def test_an_exit_node_that_withholds_its_route_keeps_its_name(world: Meshes) -> None:
    switch(world, paris=policy(uses="gone"))
    add_namesake(world, "b")
    assert used(world) == {}


@pytest.mark.parametrize("within", ["a", "b"])
def test_a_replacement_is_used_once_the_old_exit_node_is_no_member(world: Meshes, within: str) -> None:
    add_namesake(world, within)
    del world.daemons["paris"]
    world.wait()
    assert (used(world), problems(world)) == ({"user": "namesake"}, [])


def test_an_id_chooses_among_namesakes(world: Meshes) -> None:
    add_namesake(world, "b")
    switch(world, user=uses(id_of("paris")))
    assert (used(world), problems(world)) == ({"user": "paris"}, [])


def test_a_namesake_that_is_no_exit_node_does_not_count(world: Meshes) -> None:
    add_namesake(world, "b", is_exit=False)
    assert (used(world), problems(world)) == ({"user": "paris"}, [])


def test_one_exit_node_may_be_in_two_meshes(world: Meshes) -> None:
    world.add("paris", "ab", policy())
    world.wait()
    assert (used(world), problems(world)) == ({"user": "paris"}, [])


def pin(world: Meshes) -> None:
    """Do what the Node actor does with the match."""
    match = world.daemons["user"].table.exit_match
    config = replace(parse("exitUse: paris", "node.yaml"), exit=ExitOverride(pin=ExitPin(match.name, match.meshes)))
    world.daemons["user"].table.handle(m.Reconfigured("user", 25, config.routes), world.now)


def test_a_pinned_name_ignores_the_other_meshes(world: Meshes) -> None:
    pin(world)
    add_namesake(world, "b")
    assert (used(world), problems(world)) == ({"user": "paris"}, [])
    del world.daemons["paris"]
    world.wait()
    assert (used(world), problems(world)) == ({}, ["exit-in-other-mesh"])


def test_a_pinned_name_follows_a_replacement_in_its_mesh(world: Meshes) -> None:
    pin(world)
    del world.daemons["paris"]
    add_namesake(world, "a")
    assert used(world) == {"user": "namesake"}


def test_neither_an_ambiguous_name_nor_an_id_is_pinned(world: Meshes) -> None:
    add_namesake(world, "b")
    assert world.daemons["user"].table.exit_match.meshes == ()
    switch(world, user=uses(id_of("paris")))
    assert world.daemons["user"].table.exit_match.meshes == ()


@pytest.mark.parametrize(("mesh", "chosen"), [("a", {"user": "paris"}), ("b", {"user": "namesake"}), (None, {})])
def test_a_dns_name_chooses_only_in_its_mesh(world: Meshes, mesh: str | None, chosen: dict[str, str]) -> None:
    add_namesake(world, "b")
    name = f"paris.{mesh or 'other'}.smeg"
    switch(world, user=uses(name))
    assert (used(world), problems(world)) == (chosen, [])
    assert world.daemons["user"].table.exit_match.name == name, "the pin is stored under this name"
