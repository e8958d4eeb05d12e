"""A node that has no tunnels in a mesh attracts no traffic from or for that mesh, so that others take over."""

import pytest

from actors.control.reports.access.rules import RulesReport
from smeg.documents.addresses import overlay_prefix
from smeg.documents.certificates import AdminCertificate
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.settings.enforced_rules import LABEL, encode_report
from smeg.util.replacing import replace
from tests.control.route_views import views
from tests.helpers.builders import WALL
from tests.routing_table.offering_gate import GATE, MAY, USER, check, notes, reached, working
from tests.routing_table.routed_meshes import BRIDGE, Daemon, Meshes, annex


def report(world: Meshes, daemon: Daemon, mesh: str, has_tunnels: bool) -> None:
    body = encode_report(0, "nft is not installed", has_tunnels)
    published = world.annexes[world[mesh].id]
    published[daemon.key] = {**published.get(daemon.key, {}), LABEL: annex(world[mesh].id, daemon.key, LABEL, body)}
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


@pytest.mark.parametrize("asked", ["nas", "staff"])
def test_why_knows_that_a_closed_member_exchanges_nothing_with_non_admins(asked: str) -> None:
    world = Meshes("a")
    nas, _, boss = (world.add(label, "a") for label in ("nas", "staff", "boss"))
    world.settle()
    report(world, nas, "a", has_tunnels=False)
    (view,) = views(world, world.daemons[asked]).values()
    admins = (AdminCertificate(world["a"].admin, b"", boss.key, 2, MAY),)
    view.snapshot = replace(view.snapshot, authority=replace(view.snapshot.authority, admins=admins))
    answers = RulesReport(view, {}, WALL)

    name = "this host" if asked == "nas" else "nas"
    for ends in (("staff", "nas"), ("nas", "staff")):
        assert answers.why(*ends, "80")["blocked"].startswith(f"{name} has no tunnels to non-admins")
    for ends in (("boss", "nas"), ("nas", "boss"), ("staff", "boss"), ("nas", "nas")):
        assert "blocked" not in answers.why(*ends, "80")


def test_why_doubts_its_verdict_for_a_member_that_filters_by_another_table() -> None:
    world = Meshes("a")
    nas, staff = (world.add(label, "a") for label in ("nas", "staff"))
    world.set_rules("a", "allow: [{from: all}]")
    world.settle()
    report(world, nas, "a", has_tunnels=True)
    (view,) = views(world, staff).values()
    (note,) = RulesReport(view, {}, WALL).why("staff", "nas", "80")["notes"]
    assert note.startswith("nas may block this")
