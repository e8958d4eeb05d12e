"""A reinstalled host is a new node with an old name: which of the two nodes the name means, and how the new one gets
the old alias."""

import pytest

from scenarios.simulated.simulation import Host, World
from smeg.documents.addresses import node_id
from tests.mesh.worlds import UntracedWorld, refusal

pytestmark = pytest.mark.slow

MESH = "demo"


@pytest.fixture
def world() -> World:
    """Two hosts. The second one is gone, and has come back as another node with the same name."""
    made = UntracedWorld(1, 2, heartbeat_interval=1.0, repair_interval=1.0)
    made.start()
    made.form(MESH)
    admin, old = made.hosts
    old.ask("put-alias", mesh=MESH, alias="db")
    made.run(2.0)
    old.crash()
    new = made.make_host(3)
    new.configured_name = old.name
    made.hosts.append(new)
    new.start()
    made.run(1.0)
    new.ask("join-mesh", token=admin.ask("invite", mesh=MESH)["token"])
    assert made.run(60.0, lambda: "pruned" in states(new) and "pruned" in states(admin))
    return made


def states(host: Host) -> list[str]:
    return [row["state"] for row in host.dashboard.members(MESH)["members"]]


def test_its_alias_is_free_when_the_old_node_is_evicted_and_the_error_says_so(world: World) -> None:
    admin, old, new = world.hosts
    dead = node_id(old.key)[:12]
    problem = refusal(new, "put-alias", alias="db")
    assert problem.code == "alias-taken"
    assert "offline" in problem.message
    assert f"smeg-cli evict {MESH} {dead}" in problem.hint
    admin.ask("evict", mesh=MESH, node=dead)
    assert world.run(5.0, lambda: len(states(new)) == 2)
    assert new.ask("put-alias", mesh=MESH, alias="db")["alias"] == "db"


def test_an_evict_by_name_says_which_of_the_two_is_dead(world: World) -> None:
    admin, old, new = world.hosts
    problem = refusal(admin, "evict", node=old.name)
    assert problem.code == "ambiguous-node"
    assert f"{node_id(old.key)[:12]} (offline)" in problem.message
    assert f"{node_id(new.key)[:12]} (online)" in problem.message


def test_its_name_is_free_when_the_old_node_is_forgotten_and_status_says_so(world: World) -> None:
    admin, old, new = world.hosts
    (note,) = (each for each in new.dashboard.status(None, new.runtime.now())["notes"] if each["code"] == "name-shared")
    assert f"the name {old.name} is taken" in note["message"]
    assert f"smeg-cli forget {MESH} {node_id(old.key)[:12]}" in note["hint"]
    assert "smeg-cli rename" in note["hint"]
    assert admin.dashboard.why(old.name, 0)["destination"] == address(admin, old)
    admin.ask("forget", mesh=MESH, node=old.name)
    assert world.run(5.0, lambda: len(states(admin)) == 2)
    assert admin.dashboard.why(old.name, 0)["destination"] == address(admin, new)


def address(host: Host, of: Host) -> str:
    rows = host.dashboard.members(MESH)["members"]
    return next(str(row["address"]) for row in rows if row["node"] == node_id(of.key))


def test_of_two_that_live_the_one_that_had_the_name_first_is_meant(world: World) -> None:
    admin, old, _ = world.hosts
    old.start()
    assert world.run(60.0, lambda: "pruned" not in states(admin))
    assert admin.dashboard.why(old.name, 0)["destination"] == address(admin, old)
