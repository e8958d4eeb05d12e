"""A peer does all its work while 3,000 clients are connected. This test needs an idle machine."""

import pytest

from tests.measuring.connections import CrowdedPeer


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_a_peer_with_3000_clients_shares_offers_an_exit_loads_rules_admits_and_restarts(world):
    crowded = CrowdedPeer(world, 3000)
    for step in crowded.steps().values():
        step()
        crowded.wait_for_all_clients()
    assert "Traceback" not in crowded.peer.log()
