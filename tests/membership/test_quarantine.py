"""A token for one use is used on both sides of a partition: neither new member is trusted until an admin decides."""

from itertools import product

import pytest

from tests.mesh.worlds import UntracedWorld, only_via

pytestmark = pytest.mark.slow

HB = 1.0


def test_of_two_who_used_a_token_on_both_sides_of_a_partition_the_one_stays_that_an_admin_had_seen() -> None:
    world = UntracedWorld(3, 4, heartbeat_interval=HB, repair_interval=2.0)
    world.start()
    admin, peer, first, second = world.hosts
    admin.ask("new-mesh", name="demo")
    peer.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
    token = admin.ask("invite", mesh="demo", uses=1)["token"]

    sides = (admin, first), (peer, second)
    cut = {(one.name, other.name) for one, other in product(*sides)}
    world.network.blocked = cut | {(other, one) for one, other in cut}
    first.ask("join-mesh", token=token)
    second.ask("join-mesh", token=token)
    assert world.run(5.0, lambda: "host3" in admin.members("demo"))
    assert world.run(5.0, lambda: "host4" in peer.members("demo"))

    world.network.blocked = set()
    expected = {"host1": "alive", "host2": "alive", "host3": "alive", "host4": "quarantined"}
    assert world.run(60.0, lambda: all(host.members("demo") == expected for host in (admin, peer, first)))
    asked = admin.dashboard.members("demo", ["quarantined"])["members"]
    assert {row["name"] for row in asked} == {"host4"}
    problems = {host.name: host.dashboard.status("demo", 0.0)["problems"] for host in (admin, peer)}
    assert [problem["code"] for problem in problems["host1"]] == ["token-overdrawn"]
    assert "host4" in problems["host1"][0]["message"]
    assert f"smeg-cli evict demo {asked[0]['node'][:12]}" in problems["host1"][0]["hint"]
    assert not problems["host2"]

    admin.ask("evict", mesh="demo", node="host4")
    assert world.run(30.0, lambda: all("host4" not in host.members("demo") for host in (admin, peer, first)))
    assert world.run(30.0, lambda: second.dashboard.list_meshes() == {"meshes": []})
    assert first.members("demo")["host3"] == "alive"


@pytest.mark.parametrize(("seconds", "unconfirmed"), [(1300.0, set()), (300.0, {"host3"})])
def test_a_confirmed_member_stays_without_an_admin_when_its_token_is_overdrawn(
    seconds: float, unconfirmed: set[str]
) -> None:
    """An admin confirms members that it has seen for ten minutes, and not all that it finds when it starts."""
    world = UntracedWorld(5, 5, heartbeat_interval=10.0, repair_interval=20.0)
    world.start()
    admin, peer, old, first, second = world.hosts
    admin.ask("new-mesh", name="demo")
    peer.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
    token = admin.ask("invite", mesh="demo", uses=2)["token"]
    old.ask("join-mesh", token=token)
    world.run(10.0)
    admin.kill()
    admin.start()
    world.run(seconds)
    admin.kill()

    sides = (peer, first), (old, second)
    cut = {(one.name, other.name) for one, other in product(*sides)}
    world.network.blocked = cut | {(other, one) for one, other in cut}
    first.ask("join-mesh", token=only_via(peer, token))
    second.ask("join-mesh", token=only_via(old, token))
    world.network.blocked = set()
    late = {"host4": "quarantined", "host5": "quarantined"}
    assert world.run(900.0, lambda: late.items() <= peer.members("demo").items())
    assert peer.members("demo")["host3"] == ("quarantined" if unconfirmed else "alive")
    happened = peer.dashboard.events("demo", None, None, 99)["events"]
    assert {event["name"] for event in happened if event["kind"] == "quarantined"} == {"host4"} | unconfirmed


def test_an_evicted_host_takes_along_whom_it_let_in_by_its_own_token_and_others_on_demand() -> None:
    world = UntracedWorld(4, 5, heartbeat_interval=HB, repair_interval=2.0)
    world.start()
    admin, host, admitted, below, double = world.hosts
    admin.ask("new-mesh", name="demo")
    token = admin.ask("invite", mesh="demo", uses=2)["token"]
    host.ask("join-mesh", token=token)
    for joiner, by, which in ((admitted, host, None), (below, admitted, None), (double, host, token)):
        which = which or admin.ask("invite", mesh="demo")["token"]
        joiner.ask("join-mesh", token=only_via(by, which))
    assert world.run(30.0, lambda: len(admin.members("demo")) == 5)
    hosts = {row["name"]: row["admitted_by"] for row in admin.dashboard.members("demo")["members"]}
    assert hosts["host1"] is None
    assert {name: by["name"] for name, by in hosts.items() if by is not None} == {
        "host2": "host1", "host3": "host2", "host4": "host3", "host5": "host2"
    }  # fmt: skip

    answer = admin.ask("evict", mesh="demo", node="host2")
    assert {row["name"]: row["stays"] for row in answer["guests"]} == {"host3": True, "host5": False}
    assert world.run(30.0, lambda: set(admin.members("demo")) == {"host1", "host3", "host4"})

    answer = admin.ask("evict", mesh="demo", node=answer["node"][:12], with_guests=True)
    assert {row["name"]: row["stays"] for row in answer["guests"]} == {"host3": False, "host4": False}
    assert world.run(30.0, lambda: set(admin.members("demo")) == {"host1"})
