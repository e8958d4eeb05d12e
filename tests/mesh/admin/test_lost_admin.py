"""A mesh goes on for years after its admins are gone. Only members that the others have not seen for a year are
removed."""

import pytest

from scenarios.simulated.simulation import Host, World
from tests.helpers.variations import long_cases
from tests.mesh.worlds import (
    DAY,
    codes,
    days_left,
    days_pass,
    formed_mesh,
)

pytestmark = pytest.mark.slow

HOUR = 3600.0


def months_pass(world: World, months: int) -> None:
    for _ in range(months // 2):
        days_pass(world, 61)
        world.run(40.0)


def up(host: Host) -> set[str]:
    """The members that this host sees alive."""
    return {name for name, state in host.members("demo").items() if state == "alive"}


@pytest.mark.long
def test_members_stay_for_years_without_an_admin_and_the_forgotten_end() -> None:
    world = formed_mesh(5, repair_interval=10.0)
    admin, forgotten, *living = world.hosts
    names = {host.name for host in living}
    admin.kill()
    months_pass(world, 4)
    forgotten.kill()
    world.run(60.0)
    months_pass(world, 10)
    assert "host2" in living[0].members("demo")
    months_pass(world, 4)
    for host in living:
        assert "host2" not in host.members("demo")
        host.kill()
        host.start()
    months_pass(world, 10)
    assert all(up(host) == names and "membership-expired" not in codes(host) for host in living)

    forgotten.start()
    assert world.run(HOUR, lambda: "membership-expired" in codes(forgotten))
    admin.start()
    assert world.run(HOUR, lambda: all(min(days_left(host)) > 182 for host in (admin, *living)))
    assert all(set(host.members("demo")) == {"host1", *names} for host in (admin, *living))


@pytest.mark.parametrize("admin_is_back", [False, True])
def test_all_come_back_one_after_another_who_were_off_together_for_more_than_a_year(admin_is_back: bool) -> None:
    world = formed_mesh(4, repair_interval=10.0)
    for host in world.hosts:
        host.kill()
    days_pass(world, 400)
    hosts = world.hosts if admin_is_back else world.hosts[1:]
    for host in hosts:
        host.start()
        days_pass(world, 3)
        world.run(60.0)
    names = {host.name for host in hosts}
    assert world.run(HOUR, lambda: all(up(host) == names for host in hosts))
    if admin_is_back:
        assert world.run(HOUR, lambda: all(min(days_left(host)) > 182 for host in world.hosts))


@pytest.mark.parametrize("size", [2, *long_cases(4)])
def test_a_node_that_alone_was_off_for_over_a_year_expires_and_learns_it(size: int) -> None:
    world = formed_mesh(size, repair_interval=10.0)
    *others, gone = world.hosts
    gone.kill()
    world.run(60.0)
    months_pass(world, 14)
    gone.start()
    assert world.run(HOUR, lambda: "membership-expired" in codes(gone))
    assert all(set(host.members("demo")) == {each.name for each in others} for host in others)


def test_a_clock_that_is_years_ahead_ends_nobody_and_lets_nobody_stay() -> None:
    world = formed_mesh(4, repair_interval=10.0)
    admin, wrong, right, gone = world.hosts
    admin.kill()
    wrong.runtime.wall_error = 800 * DAY
    world.run(60.0)
    assert up(right) == up(wrong) == {"host2", "host3", "host4"}
    gone.kill()
    world.run(60.0)
    months_pass(world, 14)
    assert set(right.members("demo")) == {"host1", "host2", "host3"}
    for host in (wrong, right):
        host.kill()
        host.start()
    assert world.run(HOUR, lambda: up(right) == up(wrong) == {"host2", "host3"})
