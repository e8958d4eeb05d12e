"""An admin that evicts a member learns which others have applied the eviction: `smeg-cli evict --wait`."""

from base64 import b64encode
from collections.abc import Callable
from typing import Any

import pytest

from actors.paths.evictions import MAX_ASKED, REQUEST_INTERVAL
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from tests.mesh.worlds import UntracedWorld
from tests.paths.cores import KEYS, MESH, NODES, Cores, store_of


def mesh_of(peers: int, clients: int) -> World:
    world = UntracedWorld(3, peers + clients, heartbeat_interval=1.0, repair_interval=2.0)
    world.start()
    first, *others = world.hosts
    first.ask("new-mesh", name="demo")
    for number, host in enumerate(others, 1):
        role = "peer" if number < peers else "client"
        host.ask("join-mesh", token=first.ask("invite", mesh="demo", role=role)["token"])
    assert world.run(20.0, lambda: all(len(host.members("demo")) == peers + clients for host in world.hosts))
    world.run(5.0)
    return world


def asked(host: Host, wireguard: str) -> dict[str, set[str]]:
    answer: Any = host.ask("evicted", mesh="demo", wireguard=wireguard)
    return {kind: {row["name"] for row in rows} for kind, rows in answer.items()}


def until(world: World, seconds: float, holds: Callable[[], bool]) -> bool:
    """Check again and again, as the command line does."""
    for _ in range(int(seconds * 4)):
        if holds():
            return True
        world.run(0.25)
    return False


@pytest.mark.slow
@pytest.mark.parametrize("by", [5, pytest.param(0, marks=pytest.mark.long)])
def test_all_that_live_say_when_they_have_no_tunnel_to_the_evicted_any_more(by: int) -> None:
    """The admin is a peer, or a client that asks through its relay."""
    world = mesh_of(5, 3)
    first, second, third = world.hosts[:3]
    admin = world.hosts[by]
    if by:
        first.ask("admin-add", mesh="demo", node=admin.name)
        assert world.run(20.0, lambda: len(admin.ask("admin-list", mesh="demo")["admins"]) == 2)
    # The second host is cut off from all others, and nobody has noticed it yet.
    for host in world.hosts:
        world.network.blocked |= {(second.name, host.name), (host.name, second.name)}
    (tunnel,) = admin.ask("evict", mesh="demo", node=third.name)["tunnels"]
    everybody = {host.name for host in world.hosts} - {third.name}
    assert until(world, 10.0, lambda: asked(admin, tunnel)["applied"] == everybody - {second.name})
    assert second.name in asked(admin, tunnel)["waiting"] | asked(admin, tunnel)["unreached"]
    assert until(world, 20.0, lambda: asked(admin, tunnel)["unreached"] == {second.name}), "it counts as dead"
    assert asked(admin, tunnel)["waiting"] == set()
    world.network.heal()
    assert until(world, 60.0, lambda: asked(admin, tunnel)["applied"] == everybody)


@pytest.mark.slow
def test_a_member_that_has_a_tunnel_does_not_say_that_it_has_none() -> None:
    world = mesh_of(3, 0)
    first, second, _ = world.hosts
    key = next(peer["public_key"] for peer in first.dashboard.plan("demo")["peers"])
    assert not until(world, 3.0, lambda: asked(first, key)["applied"] != set())
    with pytest.raises(LocalError, match="no WireGuard key"):
        second.ask("evicted", mesh="demo", wireguard="host2")


def queried(mesh: Cores, evicted: bytes, now: float) -> set[NodeKey]:
    """The members that a poll at the only running node sends a request to."""
    (core,) = mesh.cores.values()
    poll = m.Request(request_id=1, command="evicted", arguments={"wireguard": b64encode(evicted * 32).decode()})
    return {out.to for out in core.handle(poll, now) if isinstance(out, m.SendMember)}


def test_the_requests_about_two_evictions_are_both_repeated() -> None:
    mesh = Cores(NODES[:1], store_of(NODES), seed=1)
    for now in (0.0, REQUEST_INTERVAL):
        assert queried(mesh, b"a", now) == queried(mesh, b"b", now) == set(KEYS[1:])
        assert queried(mesh, b"a", now) == set()


@pytest.mark.slow
def test_many_silent_members_do_not_keep_the_others_from_being_asked() -> None:
    others = [MESH.founder(f"other-{number}") for number in range(MAX_ASKED + 2)]
    mesh = Cores(NODES[:1], store_of([NODES[0], *others]), seed=1)
    first, second = queried(mesh, b"a", 0.0), queried(mesh, b"a", REQUEST_INTERVAL)
    assert len(first) == len(second) == MAX_ASKED
    assert first | second == {node.key for node in others}
