"""Several admins in a simulated mesh: the requests of `smeg-cli admin`, and their effects on all nodes."""

import pytest

from scenarios.simulated.simulation import Host, World
from smeg.documents.addresses import node_id
from smeg.errors import LocalError
from tests.mesh.worlds import codes, refusal, started_world


def mesh_of(count: int) -> tuple[World, tuple[Host, ...]]:
    """A mesh that the first host has created. The second host has been made an admin."""
    world = started_world(7, count)
    first, *others = world.hosts
    first.ask("new-mesh", name="demo")
    for host in others[:-1]:
        host.ask("join-mesh", token=first.ask("invite", mesh="demo")["token"])
    first.ask("admin-add", mesh="demo", node="host2")
    assert world.run(30.0, lambda: admins(others[0]) == ["host1", "host2"])
    return world, world.hosts


def admins(host: Host) -> list[str]:
    return [row["name"] for row in host.ask("admin-list", mesh="demo")["admins"]]


@pytest.mark.slow
def test_an_admin_invites_and_evicts_until_another_removes_it() -> None:
    world, (first, second, _, late) = mesh_of(4)
    token = second.ask("invite", mesh="demo", uses=1)["token"]
    second.ask("evict", mesh="demo", node="host3")
    assert world.run(30.0, lambda: "host3" not in first.members("demo"))
    assert first.ask("admin-add", mesh="demo", node="host2")["already"]

    first.ask("admin-remove", mesh="demo", node="host2")
    assert world.run(30.0, lambda: admins(second) == ["host1"])
    assert set(first.members("demo")) == {"host1", "host2"}, "what it did before stands"
    assert refusal(second, "invite").code == "not-an-admin"
    with pytest.raises(LocalError) as refused:
        late.ask("join-mesh", token=token)
    assert refused.value.problem.code == "token-revoked"

    first.ask("admin-add", mesh="demo", node="host2")
    assert world.run(30.0, lambda: admins(second) == ["host1", "host2"])
    late.ask("join-mesh", token=second.ask("invite", mesh="demo")["token"])
    assert world.run(30.0, lambda: "host4" in first.members("demo"))


@pytest.mark.slow
def test_undo_removes_the_members_that_a_removed_admin_admitted_recently() -> None:
    world, (first, second, early, late) = mesh_of(4)
    world.run(100.0)
    late.ask("join-mesh", token=second.ask("invite", mesh="demo")["token"])
    assert world.run(30.0, lambda: "host4" in first.members("demo"))
    first.ask("admin-remove", mesh="demo", node="host2", undo=60)
    assert world.run(30.0, lambda: set(first.members("demo")) == {"host1", "host2", "host3"})
    assert world.run(30.0, lambda: set(early.members("demo")) == {"host1", "host2", "host3"})


def test_an_evicted_admin_is_removed_as_admin_and_the_last_admin_stays() -> None:
    world, (first, *_) = mesh_of(4)
    assert refusal(first, "admin-remove", node="host3").code == "not-an-admin"
    assert "undo: -1" in refusal(first, "admin-remove", node="host2", undo=-1).message
    first.ask("evict", mesh="demo", node="host2")
    assert world.run(30.0, lambda: admins(first) == ["host1"])
    assert refusal(first, "admin-remove", node="host1").code == "last-admin"


@pytest.mark.slow
def test_the_first_admin_is_still_known_after_another_has_changed_what_it_may_do() -> None:
    world, (first, second, third, _) = mesh_of(4)
    second.ask("grant", mesh="demo", node="host1", exit=True, revoke=True)
    assert world.run(30.0, lambda: not third.dashboard.find("demo").table[first.key].certified.grant.exit)
    assert admins(third) == ["host1", "host2"]
    second.ask("evict", mesh="demo", node="host1")
    assert world.run(30.0, lambda: admins(third) == ["host2"]), "its key went with it"


@pytest.mark.slow
@pytest.mark.parametrize("by", [0, 1])
def test_the_first_admin_hands_over_and_leaves(by: int) -> None:
    world, (first, second, third, late) = mesh_of(4)
    world.hosts[by].ask("admin-remove", mesh="demo", node="host1")
    assert world.run(30.0, lambda: admins(third) == ["host2"])
    first.ask("leave-mesh", mesh="demo")
    assert world.run(30.0, lambda: set(third.members("demo")) == {"host2", "host3"})
    late.ask("join-mesh", token=second.ask("invite", mesh="demo")["token"])
    assert world.run(30.0, lambda: "host4" in third.members("demo"))


def losses(host: Host, node: str | None = None) -> list[str]:
    return [loss["code"] for loss in host.ask("parting", mesh="demo", node=node)["losses"]]


@pytest.mark.slow
def test_before_the_last_admin_or_the_root_key_goes_somebody_is_warned() -> None:
    world, (first, second, *_) = mesh_of(4)
    assert losses(first) == ["root-key-here"]
    assert losses(second, "host1") == ["root-key-there"]
    assert losses(second) == losses(first, "host2") == losses(first, "host3") == losses(first, "nobody") == []
    first.ask("admin-remove", mesh="demo", node="host2")
    assert world.run(30.0, lambda: admins(first) == ["host1"])
    assert losses(first) == ["last-admin", "root-key-here"]
    for name in ("host2", "host3"):
        first.ask("evict", mesh="demo", node=name)
    assert world.run(30.0, lambda: set(first.members("demo")) == {"host1"})
    assert losses(first) == [], "nobody is left who could miss it"


def test_the_error_for_a_former_member_says_what_became_of_it() -> None:
    world, (first, second, third, _) = mesh_of(4)
    key = node_id(third.key)
    first.ask("evict", mesh="demo", node="host3")
    assert world.run(30.0, lambda: set(second.members("demo")) == {"host1", "host2"})
    for text in ("host3", key[:8]):
        with pytest.raises(LocalError, match="host3 was evicted from demo"):
            first.ask("evict", mesh="demo", node=text)
        with pytest.raises(LocalError, match="host3 was evicted from demo"):
            second.dashboard.why(text, 0)
    second.ask("leave-mesh", mesh="demo")
    assert world.run(30.0, lambda: set(first.members("demo")) == {"host1"})
    with pytest.raises(LocalError, match="host2 has left demo"):
        first.dashboard.why("host2", 0)
    with pytest.raises(LocalError, match="no member is called 'host7'"):
        first.dashboard.why("host7", 0)


@pytest.mark.slow
def test_an_admin_can_be_added_and_removed_twice_without_ending_any_membership() -> None:
    world, (first, second, third, late) = mesh_of(4)
    late.ask("join-mesh", token=second.ask("invite", mesh="demo")["token"])
    for _ in range(2):
        assert world.run(30.0, lambda: set(first.members("demo")) == {"host1", "host2", "host3", "host4"})
        first.ask("admin-remove", mesh="demo", node="host2")
        assert world.run(30.0, lambda: admins(late) == ["host1"])
        first.ask("admin-add", mesh="demo", node="host2")
        assert world.run(30.0, lambda: admins(late) == ["host1", "host2"])
    assert all(len(host.members("demo")) == 4 for host in (first, second, third, late))


@pytest.mark.slow
def test_a_node_admitted_by_a_removed_admin_learns_that_it_is_no_member() -> None:
    world, (first, second, third, late) = mesh_of(4)
    network = world.network
    network.partition([first.station.curve, third.station.curve], [second.station.curve, late.station.curve])
    first.ask("admin-remove", mesh="demo", node="host2")
    late.ask("join-mesh", token=second.ask("invite", mesh="demo")["token"])
    assert late.members("demo")["host2"] == "alive"
    # All others learn of the removal while this host is off.
    late.kill()
    network.heal()
    assert world.run(120.0, lambda: set(second.members("demo")) == {"host1", "host2", "host3"})
    late.start()
    world.run(1.0)
    assert world.run(120.0, lambda: "membership-orphaned" in codes(late))
    token = first.ask("invite", mesh="demo")["token"]
    with pytest.raises(LocalError) as refused:
        late.ask("join-mesh", token=token)
    assert "the admin that invited it was removed" in refused.value.problem.message
    assert "leave-mesh demo" in refused.value.problem.hint
    late.ask("leave-mesh", mesh="demo")
    late.ask("join-mesh", token=token)
    assert world.run(30.0, lambda: "host4" in first.members("demo"))


def test_a_mistyped_member_gets_a_suggestion_and_is_not_guessed() -> None:
    _, (first, *_) = mesh_of(3)
    for ask in (lambda text: first.ask("evict", mesh="demo", node=text), lambda text: first.dashboard.why(text, 0)):
        for text, is_near in (("hots2", True), ("printer", False)):
            with pytest.raises(LocalError) as raised:
                ask(text)
            assert raised.value.problem.hint.startswith("did you mean host2?") is is_near
