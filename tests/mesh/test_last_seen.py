"""A node says when an offline member was last seen only if the node saw the member go."""

import pytest

from scenarios.simulated.simulation import Host, World
from tests.mesh.worlds import UntracedWorld, formed_mesh

pytestmark = pytest.mark.slow

RESTART_GRACE = 60.0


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


def mesh_of(*roles: str) -> World:
    world = UntracedWorld(9, len(roles), heartbeat_interval=10.0, repair_interval=60.0, restart_grace=RESTART_GRACE)
    for host, role in zip(world.hosts, roles, strict=True):
        host.start(role=role)
    world.run(1)
    world.form()
    world.run(30)
    return world


def outages(observer: Host) -> list[str]:
    events = observer.dashboard.events("demo", "", None, 100)["events"]
    return [each["name"] for each in events if each["kind"] in ("pruned", "daemon-down")]


@pytest.mark.long
def test_old_news_that_daemons_are_down_keeps_their_times_and_is_no_second_outage() -> None:
    world = mesh_of("peer", "peer", "peer", "peer")
    vps, _, *offline = world.hosts
    for host in offline:
        host.kill()
    assert world.run(300, lambda: all(presence(vps, host)[1] for host in offline))
    world.run(20)
    seen = [presence(vps, host) for host in offline]

    vps.kill()
    world.run(2)
    vps.start()
    # The other peer still has the reports, from which the restarted node counts the grace period again.
    assert world.run(20, lambda: "daemon-down" in vps.members("demo").values())
    world.run(RESTART_GRACE + 20)
    assert [presence(vps, host) for host in offline] == seen
    assert outages(vps) == []


def test_a_metered_client_reports_the_next_outage_of_a_member_that_was_offline_at_its_start() -> None:
    world = mesh_of("peer", "metered", "peer")
    _, phone, nas = world.hosts
    nas.crash()
    assert world.run(300, lambda: presence(phone, nas)[0] == "offline")
    world.run(10)
    phone.kill()
    phone.start(role="metered")
    world.run(2)
    assert world.run(300, lambda: presence(phone, nas)[0] == "offline")
    nas.start()
    assert world.run(300, lambda: presence(phone, nas)[0] == "online")
    assert outages(phone) == []

    nas.crash()
    assert world.run(300, lambda: presence(phone, nas)[0] == "offline")
    assert outages(phone) == [nas.name]
