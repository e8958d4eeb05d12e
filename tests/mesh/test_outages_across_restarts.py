"""A node that restarts takes an outage that it knew for the same one, and a later outage for a new one."""

import pytest

from scenarios.simulated.simulation import Host, World
from tests.mesh.test_last_seen import presence
from tests.mesh.worlds import UntracedWorld

pytestmark = pytest.mark.slow

RESTART_GRACE = 60.0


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
