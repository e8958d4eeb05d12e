"""A token ends when an admin cancels it, or when it expires. Then nobody can join with it, but its users stay."""

from itertools import product
from typing import Any

import pytest

from scenarios.simulated.simulation import Host, World
from smeg.documents.removes import PermanentEviction
from smeg.errors import LocalError
from tests.helpers.builders import VERIFIER
from tests.mesh.worlds import DAY, UntracedWorld, codes, only_via, started_world


def tokens(host: Host) -> dict[str, Any]:
    return {row["state"]: row for row in host.ask("list-tokens", mesh="demo")["tokens"]}


def mesh_of(count: int) -> World:
    world = started_world(17, count)
    world.hosts[0].ask("new-mesh", name="demo")
    return world


def test_a_cancelled_token_lets_nobody_in_and_its_users_stay() -> None:
    world = mesh_of(4)
    admin, peer, _, late = world.hosts
    token = admin.ask("invite", mesh="demo", uses=3)["token"]
    assert tokens(admin)["valid"]["used_by"] == []
    peer.ask("join-mesh", token=token)
    assert world.run(20.0, lambda: "host2" in admin.members("demo"))
    row = tokens(admin)["valid"]
    assert (row["uses"], row["used_by"]) == (3, ["host2"])
    assert token not in str(row)

    with pytest.raises(LocalError, match="no token has"):
        admin.ask("cancel-token", mesh="demo", token="nobody")
    with pytest.raises(LocalError, match="not an admin"):
        peer.ask("cancel-token", mesh="demo", token=row["id"])
    admin.ask("cancel-token", mesh="demo", token=row["id"])
    assert world.run(20.0, lambda: "cancelled" in tokens(peer))
    for host in (admin, peer):
        with pytest.raises(LocalError, match="cancelled"):
            late.ask("join-mesh", token=only_via(host, token))
    assert admin.members("demo") == peer.members("demo") == {"host1": "alive", "host2": "alive"}


@pytest.mark.slow
def test_a_cancelled_token_spares_the_members_that_a_former_user_had_admitted() -> None:
    world = mesh_of(3)
    admin, host, joiner = world.hosts
    host.ask("join-mesh", token=admin.ask("invite", mesh="demo", uses=3)["token"])
    row = tokens(admin)["valid"]
    joiner.ask("join-mesh", token=only_via(host, admin.ask("invite", mesh="demo")["token"]))
    assert world.run(20.0, lambda: "host3" in admin.members("demo"))
    host.ask("leave-mesh", mesh="demo")
    admin.ask("cancel-token", mesh="demo", token=row["id"])
    assert world.run(20.0, lambda: "cancelled" in tokens(joiner))
    assert admin.members("demo") == {"host1": "alive", "host3": "alive"}


@pytest.mark.slow
@pytest.mark.parametrize("by_release_1", [False, True])
def test_the_token_of_an_evicted_node_stays_void_after_a_second_eviction(by_release_1: bool) -> None:
    """This also holds for a node that joins later, and does not know how the evicted one had first joined."""
    world = mesh_of(4)
    admin, evicted, peer, late = world.hosts
    stolen = admin.ask("invite", mesh="demo", uses=5)["token"]
    for token in stolen, admin.ask("invite", mesh="demo", uses=5)["token"]:
        evicted.ask("join-mesh", token=token)
        assert world.run(20.0, lambda: "host2" in admin.members("demo"))
        admin.ask("evict", mesh="demo", node="host2")
        assert world.run(20.0, lambda: not evicted.dashboard.list_meshes()["meshes"])
        if by_release_1 and token == stolen:
            admin.kill()
            forget_lasting_evicts(admin)
            admin.start()
            # Nobody can join before it listens again.
            world.run(5.0)
    peer.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
    with pytest.raises(LocalError, match="was evicted"):
        late.ask("join-mesh", token=only_via(peer, stolen))
    assert "valid" not in tokens(peer)


def forget_lasting_evicts(host: Host) -> None:
    """Delete the lasting evicts, because release 1 does not sign any. Nor does it write a manifest."""
    host.disk._manifests.clear()
    for documents in host.disk._documents.values():
        for key, raw in list(documents.items()):
            statement = VERIFIER.read(raw)
            if isinstance(statement, PermanentEviction):
                del documents[key]


def test_unused_tokens_are_known_after_a_restart_and_forgotten_some_time_after_they_have_expired() -> None:
    world = mesh_of(1)
    (admin,) = world.hosts
    admin.ask("invite", mesh="demo")
    world.run(5.0)
    admin.kill()
    admin.start()
    world.run(20.0)
    first = tokens(admin)["valid"]["id"]
    admin.runtime.wall_error += 2 * DAY
    assert tokens(admin)["expired"]["id"] == first
    admin.ask("invite", mesh="demo")
    assert world.run(5.0, lambda: tokens(admin).keys() == {"valid"})


@pytest.mark.slow
def test_nobody_joins_with_an_expired_token_whatever_date_a_member_writes() -> None:
    world = started_world(5, 5)
    admin, peer, early, late, other = world.hosts
    admin.ask("new-mesh", name="demo")
    peer.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
    world.run(5.0)
    tokens = [admin.ask("invite", mesh="demo", uses=3, expires=100)["token"] for _ in range(2)]
    early.ask("join-mesh", token=tokens[0])
    world.run(20.0)
    # A peer whose clock is behind, and that does not know that the tokens have ended, acts like one that lies about the
    # date.
    sides = (admin, early), (peer, late, other)
    cut = {(one.name, another.name) for one, another in product(*sides)}
    world.network.blocked = cut | {(another, one) for one, another in cut}
    world.run(200.0)
    peer.runtime.wall_error = -180.0
    for host, token in zip((late, other), tokens, strict=True):
        host.ask("join-mesh", token=only_via(peer, token))
    assert {"host4", "host5"} <= peer.members("demo").keys()
    world.network.blocked = set()
    expected = dict.fromkeys(("host1", "host2", "host3"), "alive")
    assert world.run(120.0, lambda: all(host.members("demo") == expected for host in (admin, peer, early)))
    assert world.run(120.0, lambda: "membership-orphaned" in codes(late) & codes(other))
    # The admin learns of the second token only from the documents of its user.
    world.run(20.0)
    states = [row["state"] for row in admin.ask("list-tokens", mesh="demo")["tokens"]]
    assert states == ["used up", "expired", "expired"]


def test_a_token_is_used_up_although_the_node_has_left_that_had_used_it() -> None:
    world = UntracedWorld(5, 2)
    world.start()
    world.form()
    admin, joiner = world.hosts
    joiner.ask("leave-mesh", mesh="demo")
    world.run(10.0)
    assert [row["state"] for row in admin.ask("list-tokens", mesh="demo")["tokens"]] == ["used up"]


@pytest.mark.slow
def test_an_admin_that_has_lost_its_database_ends_no_membership_by_an_expired_token() -> None:
    world = UntracedWorld(5, 3, heartbeat_interval=1.0, repair_interval=10.0)
    world.start()
    admin, *joiners = world.hosts
    admin.ask("new-mesh", name="demo")
    token = admin.ask("invite", mesh="demo", uses=5, expires=3600)["token"]
    for host in joiners:
        host.ask("join-mesh", token=token)
    world.run(5.0)
    for host in world.hosts:
        host.kill()
        host.runtime.wall_error = 7200.0
    for documents in admin.disk._documents.values():
        documents.clear()
    admin.start()
    world.run(900.0)
    for host in joiners:
        host.start()
    world.run(900.0)
    assert all(set(host.members("demo").values()) == {"alive"} for host in world.hosts)
    assert len(admin.members("demo")) == 3
