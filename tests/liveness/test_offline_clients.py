"""A client says that it reaches nobody, exactly while that is true."""

import pytest

from tests.local.worlds import codes
from tests.standing_mesh import StandingMesh


def test_a_client_that_hears_nobody_says_so_within_20_seconds():
    world = StandingMesh(peers=6, clients=1)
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
    world = StandingMesh(peers=6, clients=1)
    world.begin()
    laptop = world.hosts[-1]
    own_peers = laptop.dashboard.find(world.mesh).table.rings.upstream(laptop.key)
    for peer in (each for each in world.hosts if each.key in own_peers):
        peer.crash()
    assert not world.run(30, lambda: "no-peer" in codes(laptop))
