"""Memberships last for years if an admin's daemon is up now and then. If none is, the nodes warn their users."""

import pytest

from scenarios.simulated.simulation import Host
from tests.mesh.worlds import (
    DAY,
    codes,
    days_left,
    days_pass,
    formed_mesh,
)

pytestmark = pytest.mark.slow


def lasting(host: Host) -> list[tuple[object, ...]]:
    """The properties of the members that a new certificate does not change."""
    members = host.dashboard.members("demo")["members"]
    return [(row["name"], row["address"], row["role"], row["admitted_by"]) for row in members]


def test_members_stay_for_years_with_the_addresses_that_they_had() -> None:
    world = formed_mesh(3)
    before = lasting(world.hosts[2])
    for _ in range(8):
        days_pass(world, 200)
        assert world.run(1500.0, lambda: all(min(days_left(host)) > 182 for host in world.hosts))
    assert lasting(world.hosts[1]) == before
    assert [row["name"] for row in world.hosts[1].ask("admin-list", mesh="demo")["admins"]] == ["host1"]


def test_a_node_warns_a_month_before_its_end_until_an_admin_is_back() -> None:
    world = formed_mesh(3)
    admin, peer, _ = world.hosts
    admin.kill()
    days_pass(world, 330)
    assert not codes(peer) & {"membership-ending"}
    days_pass(world, 10)
    assert world.run(1500.0, lambda: "membership-ending" in codes(peer))
    admin.start()
    assert world.run(90.0, lambda: "membership-ending" not in codes(peer))
    assert peer.members("demo") == {"host1": "alive", "host2": "alive", "host3": "alive"}


@pytest.mark.parametrize("command", ["leave-mesh", "evict"])
def test_a_clock_that_was_ahead_when_a_node_joined_keeps_it_from_nothing_later(command: str) -> None:
    world = formed_mesh(3)
    admin, peer, joiner = world.hosts
    joiner.ask("leave-mesh", mesh="demo")
    assert world.run(60.0, lambda: joiner.dashboard.list_meshes() == {"meshes": []})
    joiner.runtime.wall_error = 500 * DAY
    joiner.ask("join-mesh", token=admin.ask("invite", mesh="demo", expires=900 * DAY)["token"])
    assert world.run(60.0, lambda: "host3" in peer.members("demo"))
    who, arguments = (joiner, {}) if command == "leave-mesh" else (admin, {"node": "host3"})
    who.ask(command, mesh="demo", **arguments)
    assert world.run(60.0, lambda: joiner.dashboard.list_meshes() == {"meshes": []})
    joiner.runtime.wall_error = 0
    joiner.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
    assert world.run(60.0, lambda: "host3" in peer.members("demo"))


def test_an_admin_that_was_removed_while_it_was_off_stays_a_member() -> None:
    world = formed_mesh(3)
    first, second, third = world.hosts
    first.ask("admin-add", mesh="demo", node="host2")
    assert world.run(60.0, lambda: len(second.ask("admin-list", mesh="demo")["admins"]) == 2)
    second.kill()
    days_pass(world, 100)
    first.ask("admin-remove", mesh="demo", node="host2")
    assert world.run(60.0, lambda: len(third.ask("admin-list", mesh="demo")["admins"]) == 1)
    days_pass(world, 100)
    # The second host would renew its own certificate now. It does not know that its signature no longer counts.
    first.kill()
    second.start()
    assert world.run(1500.0, lambda: third.members("demo")["host2"] == second.members("demo")["host3"] == "alive")
    first.start()
    assert world.run(1500.0, lambda: all(min(days_left(host)) > 182 for host in world.hosts))
    assert [row["name"] for row in second.ask("admin-list", mesh="demo")["admins"]] == ["host1"]
