"""Through which member a node reaches the others."""

import pytest

from smeg.documents.keys import NodeKey
from smeg.paths.derived_paths import DerivedPaths
from smeg.paths.relays import Relays
from tests.paths.sample_members import NOBODY, clients, everybody, peers


def relays_of(client: NodeKey) -> tuple[NodeKey, NodeKey]:
    """The relay of a client, and the standby one."""
    theirs = Relays(everybody(), NOBODY).of(everybody()[client])
    assert theirs is not None
    assert theirs.standby is not None
    return theirs.relay, theirs.standby


@pytest.mark.parametrize("client", clients())
def test_a_standby_relay_that_has_lost_udp_reaches_the_client_as_it_reaches_the_clients_relay(client: NodeKey) -> None:
    known = everybody()
    relay, standby = relays_of(client)
    assert DerivedPaths(known[standby], known, NOBODY, {}, ()).hops().first_hop(client) == client
    other = next(key for key in peers() if key not in (relay, standby))
    found = DerivedPaths(known[standby], known, NOBODY, {relay: other}, ()).hops()
    assert found.first_hop(relay) == found.first_hop(client) == other


@pytest.mark.parametrize("client", clients())
def test_a_client_keeps_its_direct_tunnel_with_a_relay_or_a_standby_whose_daemon_restarts(client: NodeKey) -> None:
    known = everybody()
    for peer in relays_of(client):
        paths = DerivedPaths(known[client], known, NOBODY, {}, (), down={peer})
        assert paths.hops().first_hop(peer) == peer
        assert peer not in (paths.own_relays.relay, paths.own_relays.standby)
