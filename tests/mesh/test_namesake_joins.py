"""A machine that takes a name seconds after its namesake does not get the name."""

import pytest

from scenarios.simulated.simulation import World
from smeg.crdt.name_conflicts import name_keepers
from tests.mesh.worlds import UntracedWorld


def keepers(world: World, name: str) -> list[str]:
    world.run(10.0)
    table = world.hosts[0].dashboard.find("demo").table
    namesakes = [key for key, member in table.items() if member.record.name == name]
    assert len(namesakes) == 2
    return [host.name for host in world.hosts if host.key in name_keepers(table, namesakes)]


def invited(*names: str) -> tuple[World, str]:
    """A mesh of the first host, and a token for the other hosts, which have these names."""
    world = UntracedWorld(1, 1 + len(names), heartbeat_interval=10.0)
    for host, name in zip(world.hosts[1:], names, strict=True):
        host.configured_name = name
    world.start()
    world.hosts[0].ask("new-mesh", name="demo")
    return world, world.hosts[0].ask("invite", mesh="demo", uses=len(names))["token"]


@pytest.mark.slow_variations
@pytest.mark.parametrize("seconds", [0.5, 2.0, 4.5])
def test_the_machine_that_joined_first_keeps_the_name(seconds: float) -> None:
    world, token = invited("web", "web")
    world.hosts[1].ask("join-mesh", token=token)
    world.run(seconds)
    world.hosts[2].ask("join-mesh", token=token)
    assert keepers(world, "web") == ["host2"]


@pytest.mark.slow
def test_a_machine_that_starts_with_a_new_name_yields_to_a_member_that_joined_while_it_was_off() -> None:
    world, token = invited("db", "web")
    _, renamed, first = world.hosts
    renamed.ask("join-mesh", token=token)
    world.run(10.0)
    renamed.kill()
    first.ask("join-mesh", token=token)
    world.run(10.0)
    renamed.configured_name = "web"
    renamed.start()
    assert keepers(world, "web") == ["host3"]
