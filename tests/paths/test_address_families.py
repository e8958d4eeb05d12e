"""A client with IPv4 only and a peer with IPv6 only reach each other through a relay, without waiting for a timeout."""

from __future__ import annotations

import pytest

from scenarios.script.model import Group, Script
from scenarios.simulated.stage import SimulatedStage
from tests.paths.random_networks import BY_PATH, CLIENTS, PEERS, Nobody


@pytest.mark.parametrize("seed", range(4))
def test_the_peer_reaches_the_client_soon_after_it_has_started(seed: int) -> None:
    """With two peers, the one with IPv6 is chosen as the client's relay or as its spare."""
    groups = Group("open", 1), Group("new", 1, **PEERS["new"]), Group("home", 1, "client", **CLIENTS["home"])
    stage = SimulatedStage(
        Script("families", "", 3, groups, {"demo": ("open", "new", "home")}, expect=(BY_PATH,)), 3, seed
    )
    stage.set_up(Nobody())
    stage.hosts["home-1"].lose_power()
    stage.hosts["new-1"].lose_power()
    stage.hosts["new-1"].begin()
    stage.run(0.1)
    stage.hosts["home-1"].begin()
    stage.run(1.5)
    assert all(way.arrived for way in stage.ping_pairs([("new-1", "home-1")]))
