"""Simulated members that leave or are evicted, also while other nodes fail."""

import pytest

from actors.membership.core import Membership
from actors.wireguard_device.actor import WireGuardDeviceActor
from smeg import messages as m
from smeg.errors import LocalError
from smeg.util.replacing import replace
from tests.daemons.simulated import HB, core, is_dormant, problems, world
from tests.helpers.established_mesh import EstablishedMesh


@pytest.mark.slow
def test_a_node_that_was_evicted_while_it_was_down_ends_its_mesh_when_it_hears_of_it() -> None:
    made = world(6)
    evicted = made.hosts[3]
    evicted.crash()
    made.hosts[0].ask("evict", mesh="demo", node=evicted.name)
    made.run(5.0)
    evicted.start()
    assert made.run(30.0, lambda: is_dormant(evicted))
    assert evicted.dashboard.list_meshes() == {"meshes": []}


def test_an_evicted_node_says_why_at_once_although_its_actors_end_slowly(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise `smeg-cli up` would make a new mesh meanwhile."""
    made = world(3)
    admin, evicted = made.hosts[0], made.hosts[2]
    # As while a hook runs.
    monkeypatch.setattr(WireGuardDeviceActor, "end", lambda self: None)
    admin.ask("evict", mesh="demo", node=evicted.name)
    assert made.run(10.0, lambda: evicted.dashboard.list_meshes() == {"meshes": []})
    assert not is_dormant(evicted), "the mesh is still ending"
    assert "evicted" in problems(evicted)


@pytest.mark.slow
def test_an_evicted_node_says_why_it_is_in_no_mesh_until_it_enters_one() -> None:
    made = world(3)
    admin, evicted = made.hosts[0], made.hosts[2]
    old = admin.ask("invite", mesh="demo", uses=9)["token"]
    evicted.ask("leave-mesh", mesh="demo")
    evicted.ask("join-mesh", token=old)
    made.run(2.0)
    admin.ask("evict", mesh="demo", node=evicted.name)
    assert made.run(10.0, lambda: is_dormant(evicted))
    (ended,) = evicted.disk._ended
    for days in (0, 30):
        evicted.crash()
        evicted.disk._ended = (replace(ended, at=ended.at - days * 86400),)
        evicted.start()
        assert made.run(5.0, lambda: "evicted" in problems(evicted)), "also after a restart"
    with pytest.raises(LocalError, match="an admin evicted this node from demo; the mesh refused: "):
        evicted.ask("join-mesh", token=old)
    evicted.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
    for _ in range(2):
        assert "evicted" not in problems(evicted)
        evicted.crash()
        evicted.start()
        made.run(5.0)


@pytest.mark.slow
def test_an_evicted_node_comes_back_with_each_new_token_although_its_clock_is_set_back() -> None:
    made = world(3)
    admin, evicted = made.hosts[0], made.hosts[2]
    for _ in range(9):
        evicted.runtime.wall_error -= 10.0
        admin.ask("evict", mesh="demo", node=evicted.name)
        assert made.run(10.0, lambda: is_dormant(evicted))
        evicted.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
        assert evicted.name in admin.members("demo")


@pytest.mark.slow
def test_a_leave_is_known_although_all_neighbours_die_at_that_moment() -> None:
    made = EstablishedMesh(24, heartbeat_interval=HB, repair_interval=2.0)
    made.start()
    made.run(3.0)
    leaver = made.hosts[5]
    rings = core(leaver, "membership@", Membership).store.roster.members.rings
    neighbours = set(rings.neighbours(leaver.key, frozenset()))
    for host in made.hosts:
        if host.key in neighbours:
            host.crash()
    leaver.ask("leave-mesh", mesh="demo")
    rest = [host for host in made.hosts if host is not leaver and host.key not in neighbours]
    assert len(rest) > 2
    assert made.run(2.0, lambda: all(leaver.name not in host.members("demo") for host in rest))


def test_a_leave_that_a_crash_interrupts_is_finished_at_the_next_start() -> None:
    made = world(4)
    leaver = made.hosts[2]
    mesh = leaver.dashboard.find("demo").id
    assert leaver.console is not None
    leaver.console.tell(m.Request(77, "leave-mesh", {"mesh": "demo"}))
    documents = leaver.disk._documents[mesh]
    before = len(documents)
    assert made.run(1.0, lambda: len(documents) > before)
    leaver.crash()
    leaver.start()
    assert made.run(10.0, lambda: not leaver.disk._meshes)
    assert leaver.dashboard.list_meshes() == {"meshes": []}


def test_two_leaves_at_once_are_both_answered() -> None:
    made = world(3)
    leaver = made.hosts[1]
    assert leaver.console is not None
    for request_id in (901, 902):
        leaver.console.tell(m.Request(request_id, "leave-mesh", {"mesh": "demo"}))
    assert made.run(10.0, lambda: {901, 902} <= leaver.replies.keys())
    assert leaver.dashboard.list_meshes() == {"meshes": []}


@pytest.mark.slow
def test_two_meshes_on_one_node_know_nothing_of_each_other() -> None:
    made = world(5, form=False)
    bridge, left, right, also_left, also_right = made.hosts
    for first, second, name in ((left, also_left, "left"), (right, also_right, "right")):
        first.ask("new-mesh", name=name)
        token = first.ask("invite", mesh=name, uses=2)["token"]
        second.ask("join-mesh", token=token)
        bridge.ask("join-mesh", token=token)
    made.run(5.0)
    assert set(bridge.members("left")) == {"host1", "host2", "host4"}
    assert set(bridge.members("right")) == {"host1", "host3", "host5"}
    assert [row["name"] for row in left.dashboard.list_meshes()["meshes"]] == ["left"]
    rows = bridge.dashboard.list_meshes()["meshes"]
    assert len({row["interface"] for row in rows}) == 2
    assert len({row["address"] for row in rows}) == 2
    left.crash()
    also_left.crash()
    made.run(30.0)
    assert set(bridge.members("right").values()) == {"alive"}
    bridge.ask("leave-mesh", mesh="left")
    made.run(2.0)
    assert [row["name"] for row in bridge.dashboard.list_meshes()["meshes"]] == ["right"]
    assert set(right.members("right").values()) == {"alive"}
