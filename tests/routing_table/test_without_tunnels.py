"""A node that has no tunnels in a mesh attracts no traffic from or for that mesh, so that others take over."""

from smeg.documents.addresses import overlay_prefix
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.settings.enforced_rules import LABEL, encode_report
from tests.routing_table.offering_gate import GATE, MAY, USER, check, notes, reached, working
from tests.routing_table.routed_meshes import BRIDGE, Daemon, Meshes, annex


def report(world: Meshes, daemon: Daemon, mesh: str, has_tunnels: bool) -> None:
    body = encode_report(0, "nft is not installed", has_tunnels)
    published = world.annexes[world[mesh].id]
    published[daemon.key] = {**published[daemon.key], LABEL: annex(world[mesh].id, daemon.key, LABEL, body)}
    world.wait()
    world.wait(60.0)


def test_the_other_bridge_takes_over_in_both_directions() -> None:
    world = Meshes("a", "b")
    left, right = world.add("left", "a"), world.add("right", "b")
    bridges = [world.add(label, "ab", BRIDGE) for label in ("one", "two")]
    world.settle()
    for broken, other in (bridges, reversed(bridges)):
        report(world, broken, "a", has_tunnels=False)
        assert left.vias(world["a"]) == {overlay_prefix(world["b"].id): other.key}
        assert right.vias(world["b"]) == {overlay_prefix(world["a"].id): other.key}
        report(world, broken, "a", has_tunnels=True)


def test_subnets_and_the_exit_node_are_withheld_until_the_tunnels_are_back() -> None:
    world, gate, user = working()
    report(world, gate, "a", has_tunnels=False)
    assert reached(world, user) == {}
    assert "it has no tunnels" in notes(world, user, USER)[0]
    report(world, gate, "a", has_tunnels=True)
    assert reached(world, user) == dict.fromkeys(GATE.offers, "gate")


def test_no_exit_node_is_used_in_a_mesh_without_tunnels() -> None:
    world = Meshes("a")
    gate = world.add("gate", "a", GATE, MAY)
    user = world.add("user", "a", USER)
    world.settle()
    check(world, gate)
    assert DEFAULT_ROUTE in user.vias(world["a"])
    report(world, user, "a", has_tunnels=False)
    assert DEFAULT_ROUTE not in user.vias(world["a"])
