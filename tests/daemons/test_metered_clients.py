"""A client on a metered link says so little that it may be silent for a while, and nobody misses it."""

from tests.mesh.worlds import UntracedWorld


def test_a_client_on_a_metered_line_may_be_silent_for_longer_than_another() -> None:
    world = UntracedWorld(5, 4, heartbeat_interval=1.0)
    peer, _, laptop, desk = world.hosts
    for host, role in zip(world.hosts, ("peer", "peer", "metered", "client"), strict=True):
        host.start(role=role)
    world.run(1.0)
    world.form()
    assert world.run(20.0, lambda: [*peer.members("demo").values()] == ["alive"] * 4)
    reasons = {row["name"]: row.get("role_reason") for row in peer.dashboard.members("demo")["members"]}
    assert reasons[laptop.name] == "its link is metered"
    for host in (laptop, desk):
        host.stall(60.0)
    assert world.run(20.0, lambda: peer.members("demo")[desk.name] != "alive")
    assert peer.members("demo")[laptop.name] == "alive"
