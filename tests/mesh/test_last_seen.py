"""A node says when an offline member was last seen only if the node saw the member go."""

import pytest

from scenarios.simulated.simulation import Host
from tests.mesh.worlds import formed_mesh

pytestmark = pytest.mark.slow


def presence(host: Host, other: Host) -> tuple[str, int | None]:
    (row,) = (row for row in host.dashboard.members("demo")["members"] if row["name"] == other.name)
    return row["presence"], row["last_seen"]


def test_the_time_outlasts_a_restart_and_ends_when_the_member_is_back() -> None:
    world = formed_mesh(3)
    observer, _, laptop = world.hosts
    world.run(20)
    assert presence(observer, laptop) == ("online", None)
    laptop.crash()
    crashed_at = observer.runtime.wall()
    world.run(120)
    seen = presence(observer, laptop)
    assert seen == ("offline", pytest.approx(crashed_at, abs=45))
    observer.crash()
    observer.start()
    world.run(60)
    assert presence(observer, laptop) == seen
    laptop.start()
    world.run(20)
    assert presence(observer, laptop) == ("online", None)


@pytest.mark.parametrize("away", ["off", "asleep"])
def test_a_member_that_went_while_this_node_was_away_has_no_time(away) -> None:
    world = formed_mesh(2)
    observer, laptop = world.hosts
    world.run(20)
    if away == "off":
        observer.crash()
    else:
        observer.stall(360)
    world.run(60)
    laptop.crash()
    world.run(300)
    if away == "off":
        observer.start()
    world.run(90)
    assert presence(observer, laptop) == ("offline", None)
    observer.crash()
    observer.start()
    world.run(60)
    assert presence(observer, laptop) == ("offline", None)


@pytest.mark.parametrize("restarted", [0, 1])
@pytest.mark.parametrize("before_restart", [1, 8, 40])
def test_a_restart_just_after_a_failure_is_not_taken_for_its_time(restarted: int, before_restart: int) -> None:
    world = formed_mesh(3)
    observer, laptop = world.hosts[restarted], world.hosts[2]
    world.run(20)
    laptop.crash()
    world.run(before_restart)
    seen_before = presence(observer, laptop)[1]
    observer.crash()
    world.run(2)
    observer.start()
    world.run(120)
    assert presence(observer, laptop) == ("offline", seen_before)


@pytest.mark.parametrize("is_host_up", [False, True])
def test_a_restart_makes_no_second_outage_of_an_old_one(is_host_up: bool) -> None:
    world = formed_mesh(3)
    observer, _, laptop = world.hosts
    world.run(20)
    laptop.kill() if is_host_up else laptop.crash()
    assert world.run(900, lambda: presence(observer, laptop)[0] == "offline")
    world.run(20)
    seen = presence(observer, laptop)
    observer.crash()
    observer.start()
    world.run(300)
    assert presence(observer, laptop) == seen
    events = observer.dashboard.events("demo", "", None, 100)["events"]
    assert not [each for each in events if each["kind"] in ("pruned", "daemon-down") and each["name"] == laptop.name]
