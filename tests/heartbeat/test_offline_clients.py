"""A client, or a peer with a new address, says that it reaches nobody, exactly while that is true."""

import pytest

from actors.runtime.address import ActorKind
from smeg.messages import Readable
from tests.helpers.established_mesh import EstablishedMesh
from tests.mesh.worlds import codes


@pytest.mark.slow
def test_a_client_that_hears_nobody_says_so_within_20_seconds():
    world = EstablishedMesh(peers=6, clients=1)
    world.begin()
    *peers, laptop = world.hosts
    for peer in peers:
        peer.crash()
    assert world.run(20, lambda: codes(laptop) == {"no-peer"})
    assert not world.run(60, lambda: codes(laptop) != {"no-peer"})
    for peer in peers:
        peer.start()
    assert world.run(20, lambda: not codes(laptop))


@pytest.mark.slow
def test_a_client_that_loses_only_its_own_peers_does_not_say_so():
    world = EstablishedMesh(peers=6, clients=1)
    world.begin()
    laptop = world.hosts[-1]
    own_peers = laptop.dashboard.find(world.mesh).table.rings.upstream(laptop.key)
    for peer in (each for each in world.hosts if each.key in own_peers):
        peer.crash()
    assert not world.run(30, lambda: "no-peer" in codes(laptop))


def server_and_laptop():
    world = EstablishedMesh(peers=1, clients=1)
    world.begin()
    return world, *world.hosts


def move(world, host, address):
    host.address = address
    world.network.move(host.station, address)
    for actor in host.runtime.actors:
        if actor.kind is ActorKind.GOSSIP:
            actor.address.tell(Readable())


def test_a_client_that_starts_without_any_peer_says_so_within_12_seconds():
    world = EstablishedMesh(peers=3, clients=1)
    laptop = world.hosts[-1]
    laptop.start()
    assert not world.run(9, lambda: "no-peer" in codes(laptop))
    assert world.run(3, lambda: codes(laptop) == {"no-peer"})


def test_the_time_of_a_sleep_does_not_count_as_silence():
    world = EstablishedMesh(peers=3, clients=1)
    laptop = world.hosts[-1]
    laptop.start()
    world.run(2)
    laptop.stall(300)
    assert not world.run(305, lambda: "no-peer" in codes(laptop))


@pytest.mark.slow
@pytest.mark.parametrize("restarts", [False, True])
def test_a_server_without_its_laptop_is_healthy_until_it_has_a_new_address(restarts):
    world, server, laptop = server_and_laptop()
    laptop.crash()
    assert not world.run(60, lambda: bool(codes(server)))
    if restarts:
        server.crash()
    move(world, server, "10.200.0.1")
    if restarts:
        server.start()
    assert world.run(12, lambda: codes(server) == {"no-peer"})
    world.run(5)
    server.crash()
    server.start()
    world.run(12)
    assert codes(server) == {"no-peer"}, "a restart does not tell the laptop where the server is"


@pytest.mark.slow
def test_a_peer_that_was_heard_at_its_new_address_stays_healthy_when_the_others_are_off():
    world = EstablishedMesh(peers=2)
    world.begin()
    moving, other = world.hosts
    move(world, moving, "10.200.0.1")
    assert not world.run(15, lambda: bool(codes(moving)))
    other.crash()
    assert not world.run(30, lambda: "no-peer" in codes(moving))
    moving.crash()
    moving.start()
    assert not world.run(30, lambda: "no-peer" in codes(moving))
