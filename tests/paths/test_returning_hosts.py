"""A host whose link comes back is reached again without waiting for a timer."""

import pytest

from actors.runtime.address import ActorKind
from scenarios.simulated.gossip import ADDRESS_DESCRIPTOR
from smeg import messages as m
from tests.paths.random_networks import started_stage
from tests.paths.talking import talk

pytestmark = pytest.mark.slow

RETURNING = "open-2"
PAIRS = [("open-1", RETURNING)]


def report_addresses(stage, addresses) -> None:
    """Let the daemon read these addresses, as after a notification of the kernel."""
    host = stage.hosts[RETURNING]
    stage.internet.sites[RETURNING].addresses = addresses
    for actor in host.actors(ActorKind.GOSSIP):
        actor.address.tell(m.Readable(frozenset({ADDRESS_DESCRIPTOR})))


@pytest.mark.parametrize(
    ("peers", "seed", "away"),
    [
        (2, 3, 10.0),  # Both ends have removed the tunnel, and the first handshake comes before the other has it again.
        (4, 0, 4.0),  # The gossip connections are still open, but wait for a retransmission.
        (3, 0, 12.6),  # The peer is about to prune those whose answers to the roll call it could not receive.
    ],
)
def test_a_peer_stays_reachable_from_a_second_after_its_link_is_back(peers: int, seed: int, away: float) -> None:
    stage = started_stage({"open": peers}, seed)
    host = stage.hosts[RETURNING]
    links = {frozenset((RETURNING, other)) for other in stage.hosts if other != RETURNING}
    assert talk(stage, PAIRS, 2.0) == []

    host.world.network.set_link(host.station, cut=True)
    stage.internet.blocked |= links
    assert talk(stage, PAIRS, away) == PAIRS

    host.world.network.set_link(host.station, cut=False)
    stage.internet.blocked -= links
    # A further address is a move that closes no connection, like a link that comes back.
    report_addresses(stage, (*host.addresses, "2001:db8:ffff::1"))
    assert talk(stage, PAIRS, 1.0) == []
    for _ in range(10):
        assert talk(stage, PAIRS, 0.4) == []
