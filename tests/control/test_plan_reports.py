"""`plan` shows nothing to do while everything is applied. For a hypothetical change, it shows exactly the operations
that the change would cause."""

import pytest

from actors.control.reports.status_cache import StatusCache
from scenarios.simulated.simulation import World
from smeg.documents.keys import wireguard_text
from smeg.errors import LocalError
from tests.control.fed_dashboard import OTHERS, WALL, FedDashboard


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


@pytest.mark.slow
def test_devices_and_ipv4_addresses_are_not_pending_removals() -> None:
    world = World(7, 3, heartbeat_interval=1.0)
    world.runtime.tracing = False
    world.start()
    world.form()
    first = world.hosts[0]
    first.ask("set-ipv4", mesh="demo", everybody=True)
    first.ask("add-device", mesh="demo", name="phone", wireguard=wireguard_text(b"p" * 32))
    world.run(10.0)
    assert [len(peer["allowed_ips"]) for peer in plan(first.dashboard)["peers"] if peer["name"]] == [2, 2]
    assert len(plan(first.dashboard)["peers"]) == 3
    assert [plan(host.dashboard)["changes"] for host in world.hosts] == [[], [], []]
    changes = plan(first.dashboard, "host2")["changes"]
    assert [(change["operation"], change["subject"]) for change in changes] == [("remove-peer", "host2")]


def test_a_path_through_another_member_is_not_a_pending_change() -> None:
    fed = FedDashboard()
    fed.change(hops={OTHERS[0].key: OTHERS[1].key})
    assert fed.dashboard.plan("home", (), WALL)["changes"] == []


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
