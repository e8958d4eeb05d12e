"""When a client's relay dies, the client and all others reach each other again within a second of knowing it."""

from __future__ import annotations

import pytest

from scenarios.script.model import Group, Script
from scenarios.simulated.internet import UDP_TEST_PORT
from scenarios.simulated.stage import SimulatedStage
from tests.paths.random_networks import BY_PATH, CLIENTS, Nobody

STEP = 0.2


@pytest.mark.parametrize(("seed", "talked_for"), list(enumerate([0.0, 0.0, 0.2, 0.6, 1.0, 5.0])))
def test_the_moment_of_the_death_does_not_matter(seed: int, talked_for: float) -> None:
    """`talked_for`: seconds from the first packets until the death. With 0, the first handshakes are lost."""
    groups = (Group("open", 5), *(Group(kind, 2, "client", **CLIENTS[kind]) for kind in ("home", "phone")))
    script = Script("death", "", 9, groups, {"demo": ("open", "home", "phone")}, expect=(BY_PATH,))
    stage = SimulatedStage(script, 9, seed)
    stage.set_up(Nobody())
    relay = stage.relay("phone-1")
    living = [host for host in stage.hosts if host != relay]
    # Odd seeds have packets in one direction only. So the client learns nothing from its own packets.
    pairs = [(host, "phone-1") for host in living if host != "phone-1"]
    pairs += [] if seed % 2 else [(client, host) for host, client in pairs]

    def talk(seconds: float) -> None:
        for _ in range(round(seconds / STEP)):
            stage.ping_pairs(pairs)
            stage.run(STEP)

    talk(talked_for)
    stage.hosts[relay].lose_power()
    died_at = stage.now
    while not all(relay in stage.seen(host, "demo").silent for host in living):
        assert stage.now < died_at + 5.0
        talk(STEP)
    talk(1.0)
    assert [pair for pair, way in zip(pairs, stage.ping_pairs(pairs), strict=True) if not way.arrived] == []
    # A relay would take that port for the client's endpoint, and drop what comes from the right one.
    assert UDP_TEST_PORT not in {port for _, port, _ in stage.internet.sites["phone-1"].nat.ports}
