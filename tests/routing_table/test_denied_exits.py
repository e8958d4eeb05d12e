"""A node chooses only exit nodes that the access rules allow, and says so if none is left."""

import pytest

from actors.control.reports.routes.denied_exits import present_denials, require_allowed_exit
from actors.control.reports.routes.exits import exit_list, exit_status
from smeg.acl.entities import ID_LENGTH
from smeg.errors import LocalError
from smeg.model.routes.withheld_offers import LABEL as WITHHELD
from tests.control.route_views import views, why
from tests.routing_table.exit_meshes import ANY, id_of, mesh_of, policy, switch, used
from tests.routing_table.routed_meshes import Meshes

USER = policy(ANY, offer=False)


def mesh_with(rule: str) -> Meshes:
    world = mesh_of(office=policy(), public=policy(), laptop=USER)
    names = {label: [id_of(label)[:ID_LENGTH]] for label in world.daemons}
    world.set_rules("a", f"allow: [{{from: all, {rule}}}]", names)
    world.wait()
    return world


def denials(world: Meshes) -> list[str]:
    laptop = world.daemons["laptop"]
    found = present_denials(views(world, laptop).values(), laptop.key, USER, needs_dns=True)
    return [each.message for each in found.values()]


def check_use(world: Meshes, label: str = "", local_names: bool = False) -> None:
    laptop = world.daemons["laptop"]
    request = {"use": True, "node": label and id_of(label), "local_names": local_names}
    require_allowed_exit(views(world, laptop).values(), laptop.key, request)


@pytest.mark.parametrize(("allowed", "denied"), [("office", "public"), ("public", "office")])
def test_neither_the_choice_nor_a_failover_takes_a_denied_exit(allowed: str, denied: str) -> None:
    world = mesh_with(f"to: internet, via: {allowed}")
    laptop = world.daemons["laptop"]
    assert used(world) == {"laptop": allowed}
    listed = exit_list(views(world, laptop).values(), laptop.key, USER)
    assert {row["name"]: row["denied"] for row in listed["exits"]} == {allowed: False, denied: True}
    assert listed["uses_exits"] == [id_of(allowed)]

    world.daemons[allowed].alive = False
    world.wait()
    assert (used(world), denials(world)) == ({}, [])  # Its exit node is gone, not forbidden.


def test_a_denied_exit_is_refused_with_an_allowed_one_as_the_way_out() -> None:
    world = mesh_with("to: internet, via: public")
    check_use(world)
    check_use(world, "public")
    with pytest.raises(LocalError, match="deny this node internet access through office") as refusal:
        check_use(world, "office")
    assert "`smeg-cli exit use public`" in refusal.value.problem.hint


def test_rules_without_the_internet_leave_no_exit_even_if_one_withholds_its_route() -> None:
    world = mesh_with("to: all")
    switch(world, office=policy("public"))  # The rules deny that, so it withdraws.
    assert WITHHELD in world.annexes[world["a"].id][world.daemons["office"].key]
    assert (used(world), denials(world)) == ({}, ["the access rules of a deny this node internet access"])
    for address in ("203.0.113.80", "2001:db8:77::80"):
        assert "access rules" in why(world, "laptop", address, USER)["problem"]
    with pytest.raises(LocalError, match="nothing has changed"):
        check_use(world)

    world.set_rules("a", None)
    world.wait()
    assert (used(world).keys(), denials(world)) == ({"laptop", "office"}, [])


def test_an_exit_without_dns_needs_local_names() -> None:
    world = mesh_with("to: internet, ports: https")
    check_use(world, local_names=True)
    with pytest.raises(LocalError, match="DNS queries"):
        check_use(world)


@pytest.mark.parametrize(
    ("rule", "way_out"),
    [("via: public", "allow only public, where no exit node is offered now"), ("via: tag:nobody", "via: EXIT-NODE}")],
)
def test_no_rule_is_suggested_for_an_exit_that_is_kept_for_others(rule: str, way_out: str) -> None:
    world = mesh_with(f"to: internet, {rule}")
    switch(world, public=policy(offer=False))
    with pytest.raises(LocalError) as refusal:
        check_use(world)
    assert way_out in refusal.value.problem.hint
    assert "office" not in refusal.value.problem.hint


def test_status_tells_the_only_allowed_exit_from_a_named_one() -> None:
    world = mesh_with("to: internet, via: public")
    laptop = world.daemons["laptop"]
    for choice, uses_any in ((USER, True), (policy("public", offer=False), False)):
        status = exit_status(views(world, laptop).values(), laptop.key, choice)
        assert (status["chosen"], status["uses_any"]) == (["public"], uses_any)
