"""Two members that cannot have a direct tunnel: their attempts do not disturb the tunnels that they have."""

from __future__ import annotations

from itertools import permutations

from scenarios.script.model import Group, Script
from scenarios.simulated.internet import UDP_TEST_PORT
from scenarios.simulated.stage import SimulatedStage
from tests.paths.random_networks import BY_PATH, CLIENTS, Nobody


def test_the_relay_is_not_asked_from_another_port_because_an_attempt_failed() -> None:
    """Otherwise the relay would send its packets to that port until it heard from the right one again."""
    kinds = ("phone", "walled")
    groups = (Group("open", 1), *(Group(kind, 1, "client", **CLIENTS[kind]) for kind in kinds))
    stage = SimulatedStage(Script("attempt", "", 3, groups, {"demo": ("open", *kinds)}, expect=(BY_PATH,)), 3, 0)
    stage.set_up(Nobody())
    pairs = list(permutations(stage.hosts, 2))
    for _ in range(60):
        stage.run(1.0)
        stage.ping_pairs(pairs)
    assert stage.internet is not None
    phone, walled = (stage.internet.sites[f"{kind}-1"] for kind in kinds)
    assert stage.path("phone-1", "walled-1") == "relay"
    tried = {to.host for _, to in walled.firewall.last_packet_at}
    assert phone.nat.outside in tried, "there was an attempt"
    assert UDP_TEST_PORT not in {port for port, _ in walled.firewall.last_packet_at}
    assert UDP_TEST_PORT not in {port for _, port, _ in phone.nat.ports}
