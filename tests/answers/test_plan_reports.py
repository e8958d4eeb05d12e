"""`plan` shows nothing to do while everything is applied. For a hypothetical change, it shows exactly the operations
that the change would cause."""

from __future__ import annotations

import pytest

from scenarios.simulated.simulation import World
from smeg.answers.status_cache import StatusCache
from smeg.errors import LocalError


@pytest.fixture(scope="module")
def world() -> World:
    """Four peers in a mesh."""
    world = World(7, 4, heartbeat_interval=1.0)
    world.runtime.tracing = False
    world.start()
    world.form()
    assert world.run(30.0, lambda: all(set(host.members("demo").values()) == {"alive"} for host in world.hosts))
    assert world.run(30.0, lambda: all(len(plan(host.dashboard)["peers"]) == 3 for host in world.hosts))
    return world


def plan(dashboard: StatusCache, *without: str) -> dict[str, list[dict[str, object]]]:
    return dashboard.plan("demo", without, 0)


def test_an_applied_plan_has_no_changes(world: World) -> None:
    assert plan(world.hosts[0].dashboard)["changes"] == []


def test_without_a_node_its_tunnel_and_its_address_are_removed(world: World) -> None:
    changes = plan(world.hosts[0].dashboard, "host2")["changes"]
    assert [(change["operation"], change["subject"]) for change in changes] == [("remove-peer", "host2")]
    loses = changes[0]["loses"]
    assert isinstance(loses, list)
    assert [prefix.endswith("/128") for prefix in loses] == [True]


def test_a_hypothetical_changes_nothing(world: World) -> None:
    before = plan(world.hosts[0].dashboard)
    plan(world.hosts[0].dashboard, "host2", "host3")
    assert plan(world.hosts[0].dashboard) == before


@pytest.mark.parametrize(
    ("without", "code"),
    [(["nobody"], "unknown-node"), (["host1"], "bad-argument"), ([""], "bad-argument")],
)
def test_without_needs_other_members_that_exist(world: World, without: object, code: str) -> None:
    with pytest.raises(LocalError) as caught:
        world.hosts[0].dashboard.plan("demo", without, 0)
    assert caught.value.problem.code == code
