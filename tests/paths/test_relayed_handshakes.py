"""Handshakes through a relay are repeated quickly while packets wait, and not at all for a tunnel that nobody uses."""

from __future__ import annotations

import pytest

from scenarios.simulated.wireguard import HandshakingInterface
from tests.paths.random_networks import started_stage
from tests.paths.talking import STEP, talk


class LossyRelay:
    """Two clients without a direct path. Their relay loses the handshakes between them while `is_lossy`."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, sender_has_lower_key: bool) -> None:
        self.stage = started_stage({"open": 1, "phone": 2}, seed=0)
        keys = {name: device.key for name in ("phone-1", "phone-2") for device in self._devices(name)}
        self.pairs = [tuple(sorted(keys, key=keys.get, reverse=not sender_has_lower_key))]
        self.is_lossy = True
        self.lost = 0
        arrive = HandshakingInterface._transmit

        def arrive_unless_lost(device, key, packet):
            if self.is_lossy and device.host in keys and key in keys.values():
                self.lost += 1
                return None
            return arrive(device, key, packet)

        monkeypatch.setattr(HandshakingInterface, "_transmit", arrive_unless_lost)

    def _devices(self, name: str):
        return self.stage.tunnels.devices[name].values()


@pytest.mark.slow_variations
@pytest.mark.parametrize("sender_has_lower_key", [True, False])
@pytest.mark.parametrize("outage", [0.4, 2.0, 4.0])
def test_a_tunnel_works_a_second_after_a_short_outage(monkeypatch, sender_has_lower_key: bool, outage: float) -> None:
    relay = LossyRelay(monkeypatch, sender_has_lower_key)
    assert talk(relay.stage, relay.pairs, outage) == relay.pairs
    relay.is_lossy = False
    assert talk(relay.stage, relay.pairs, 1.0 + STEP) == []


@pytest.mark.slow
@pytest.mark.parametrize("sender_has_lower_key", [True, False])
def test_retries_end_when_nobody_uses_the_tunnel_and_resume_with_a_packet(monkeypatch, sender_has_lower_key) -> None:
    relay = LossyRelay(monkeypatch, sender_has_lower_key)
    talk(relay.stage, relay.pairs, 1.0)
    relay.stage.run(45.0)
    before = relay.lost
    relay.stage.run(120.0)
    assert relay.lost == before
    assert talk(relay.stage, relay.pairs, 0.4) == relay.pairs
    relay.is_lossy = False
    assert talk(relay.stage, relay.pairs, 1.0 + STEP) == []
