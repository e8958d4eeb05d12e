"""`plan` shows nothing to do while everything is applied. For a hypothetical change, it shows exactly the operations
that the change would cause."""

from ipaddress import IPv6Network

import pytest

from actors.runtime.address import ActorKind
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.documents.keys import wireguard_text
from smeg.documents.records import Route
from smeg.errors import LocalError
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.paths.desired_state import desired_state
from smeg.paths.view import View
from tests.control.fed_dashboard import ENDPOINT, HOME, OTHERS, OWN, FedDashboard


@pytest.fixture(scope="module")
def world() -> World:
    """Four peers in a mesh."""
    world = World(7, 4, heartbeat_interval=1.0)
    world.runtime.tracing = False
    world.start()
    world.form()
    assert world.run(30.0, lambda: all(set(host.members("demo").values()) == {"alive"} for host in world.hosts))
    assert world.run(30.0, lambda: all(len(plan(host)["peers"]) == 3 for host in world.hosts))
    return world


def plan(host: Host, *without: str) -> dict[str, list[dict[str, object]]]:
    cache = host.dashboard
    if not without:
        return cache.plan("demo")
    (table,) = [actor for actor in host.runtime.actors if actor.kind is ActorKind.ROUTING]
    (done,) = table.handle(m.DryRunAsked(1, cache.find("demo").id, cache.other_nodes(without)), table.runtime.now())
    return cache.plan_after(done)


def test_an_applied_plan_has_no_changes(world: World) -> None:
    assert plan(world.hosts[0])["changes"] == []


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
    assert [len(peer["allowed_ips"]) for peer in plan(first)["peers"] if peer["name"]] == [2, 2]
    assert len(plan(first)["peers"]) == 3
    assert [plan(host)["changes"] for host in world.hosts] == [[], [], []]
    changes = plan(first, "host2")["changes"]
    assert [(change["operation"], change["subject"]) for change in changes] == [("remove-peer", "host2")]


def test_a_path_through_another_member_is_not_a_pending_change() -> None:
    fed = FedDashboard()
    fed.change(hops={OTHERS[0].key: OTHERS[1].key})
    assert fed.dashboard.plan("home")["changes"] == []


def test_without_a_node_its_tunnel_and_its_address_are_removed(world: World) -> None:
    changes = plan(world.hosts[0], "host2")["changes"]
    assert [(change["operation"], change["subject"]) for change in changes] == [("remove-peer", "host2")]
    loses = changes[0]["loses"]
    assert isinstance(loses, list)
    assert [prefix.endswith("/128") for prefix in loses] == [True]


def test_a_hypothetical_changes_nothing(world: World) -> None:
    before = plan(world.hosts[0])
    plan(world.hosts[0], "host2", "host3")
    assert plan(world.hosts[0]) == before


@pytest.mark.parametrize(
    ("without", "code"),
    [(["nobody"], "unknown-node"), (["host1"], "bad-argument"), ([""], "bad-argument")],
)
def test_without_needs_other_members_that_exist(world: World, without: object, code: str) -> None:
    with pytest.raises(LocalError) as caught:
        plan(world.hosts[0], *without)
    assert caught.value.problem.code == code


def test_the_peer_that_keeps_a_bridged_mesh_from_the_exit_is_not_a_pending_removal() -> None:
    fed = FedDashboard()
    to_exit = (Route(DEFAULT_ROUTE, OTHERS[0].key),)
    routes = m.RoutesChanged(HOME.id, to_exit, offered_meshes=frozenset({IPv6Network("fd00:1::/64")}))
    view = View(HOME.id, OWN.key, fed.members, frozenset(), to_exit, 51820, 1420, 25, offered=routes.offered)
    applied = desired_state(view, lambda members: [ENDPOINT for _ in members])
    assert len(applied.peers) == len(OTHERS) + 1
    fed.feed(routes, m.InterfaceApplied(HOME.id, applied))
    assert fed.dashboard.plan("home")["changes"] == []
