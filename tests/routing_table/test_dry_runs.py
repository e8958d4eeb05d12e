"""A dry run gives the routes after some failures. It moves nothing else, and leaves the live table alone."""

from ipaddress import IPv4Network

import pytest

from actors.routing_table.dry_runs import DryRuns
from smeg import messages as m
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.shares import Share
from tests.control.route_views import views
from tests.routing_table.offering_gate import MAY
from tests.routing_table.routed_meshes import BRIDGE, Meshes, chain

ROUTER = RoutePolicy(ipv4=True, shares=(Share(IPv4Network("192.168.1.0/24"), "office"),))


def dry_runs_of(world: Meshes, label: str) -> DryRuns:
    daemon = world.daemons[label]
    dry_runs = DryRuns(daemon.table)
    for view in views(world, daemon).values():
        for message in (view.started, view.snapshot, view.liveness):
            dry_runs.note(message)
    return dry_runs


def routes_without(world: Meshes, dry_runs: DryRuns, failed: str) -> m.RoutesChanged | None:
    return dry_runs.run(m.DryRunAsked(1, world["a"].id, frozenset({world.daemons[failed].key})), world.now).routes


def test_without_a_bridge_its_replacement_gets_all_routes() -> None:
    world = chain()
    second = world.add("ab2", "ab", BRIDGE)
    world.settle()
    live = world.daemons["one"].table
    before = live.decisions()

    routes = routes_without(world, dry_runs_of(world, "one"), "ab")

    assert {route.via for route in routes.routes} == {second.key}
    assert (live.settle(world.now + 1), live.decisions()) == ([], before)


@pytest.mark.parametrize(("first", "second"), [("gate", "spare"), ("spare", "gate")])
def test_a_subnet_leaves_its_router_only_if_that_one_fails(first: str, second: str) -> None:
    world = Meshes("a")
    user = world.add("user", "a")
    world.add("bystander", "a")
    for label in (first, second):
        world.add(label, "a", ROUTER, MAY)
        world.settle()
    dry_runs = dry_runs_of(world, "user")

    assert {route.via for route in user.routes[world["a"].id].ipv4} == {world.daemons[first].key}
    assert routes_without(world, dry_runs, "bystander").ipv4 == user.routes[world["a"].id].ipv4
    assert {route.via for route in routes_without(world, dry_runs, first).ipv4} == {world.daemons[second].key}


def test_a_stopped_mesh_has_no_routes() -> None:
    world = chain()
    dry_runs = dry_runs_of(world, "one")
    dry_runs.note(m.MeshStopped(world["a"].id))
    assert routes_without(world, dry_runs, "ab") is None
