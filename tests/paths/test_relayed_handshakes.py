"""Handshakes through a relay are repeated quickly while packets wait, and not at all for a tunnel that nobody uses."""

import pytest

from scenarios.simulated.wireguard import HandshakingInterface
from tests.paths.random_networks import started_stage
from tests.paths.talking import STEP, talk
from tests.scenarios.running import failed, run_script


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


@pytest.mark.slow
@pytest.mark.parametrize(("sender", "receiver"), [("ann", "bob"), ("bob", "ann")])
def test_a_handshake_through_far_relays_is_not_cancelled_by_its_repetition(sender: str, receiver: str) -> None:
    hosts = """
hosts:
  peers: {count: 1, region: asia, distance: 150 ms}
  ann: {count: 1, role: client, nat: yes, ports: random, region: europe, distance: 150 ms}
  bob: {count: 1, role: client, nat: yes, ports: random, region: europe, distance: 150 ms}
  near: {count: 1, region: europe, distance: 150 ms}
"""
    script = f"""
timeline:
  - block: {{hosts: near, to: [ann, bob], only-udp: yes}}
  - {{at: 15 s, traffic: {{hosts: {sender}, to: {receiver}}}}}
lasts: 10 s
expect: {{at-end: [outage: 3 s, relayed-by: {{hosts: [ann, bob], peers: peers}}]}}
"""
    assert failed(run_script(script, 4, hosts)) == []
