"""Nodes join with a name that is taken, in virtual time: all members agree which node had it first."""

import pytest

from actors.control.reports.shared.lookup import find_memberships
from tests.helpers.variations import long_cases
from tests.mesh.name_targets import led_to
from tests.mesh.worlds import UntracedWorld

pytestmark = pytest.mark.slow

SEEDS = [0, 1, *long_cases(2, 3)]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_newcomer_with_a_taken_name_does_not_take_it_over(seed: int) -> None:
    world = UntracedWorld(seed, 5, heartbeat_interval=1.0, repair_interval=2.0)
    founder, older, newcomer, late, _ = world.hosts
    older.configured_name = newcomer.configured_name = "web"
    late.configured_name = founder.name
    world.start()
    founder.ask("new-mesh", name="demo")
    for host in world.hosts[1:]:
        host.ask("join-mesh", token=founder.ask("invite", mesh="demo")["token"])
        world.run(8.0, lambda: False)
    assert all(led_to(host, "web") == {older.name} for host in world.hosts)
    assert all(led_to(host, founder.name) == {founder.name} for host in world.hosts)
    # Commands that only read find the same host.
    view = late.dashboard.find("demo")
    assert find_memberships({view.id: view}, "web") == [(view, older.key)]
    newcomer.crash()
    newcomer.start()
    older.crash()
    others = [host for host in world.hosts if host is not older]
    assert world.run(30.0, lambda: all(older.key in host.dashboard.find("demo").pruned for host in others))
    assert all(led_to(host, "web") == {older.name} for host in others)
    founder.ask("forget", mesh="demo", node="web")
    assert world.run(30.0, lambda: all(led_to(host, "web") == {newcomer.name} for host in others))
    older.start()
    assert world.run(30.0, lambda: all(led_to(host, "web") == {older.name} for host in world.hosts))
