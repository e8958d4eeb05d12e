"""A client that is asked to restart the tunnel with its relay first pings a relay that delivers data."""

import pytest

from smeg import messages as m
from smeg.model.tunnels.interface import PeerStats
from smeg.util.replacing import replace
from tests.actors.device_bench import HERE, HOME, PLAIN, Bench, members

POLL = 1.0


@pytest.mark.parametrize(("delivered", "is_restarted"), [(1000, False), (0, True)])
def test_only_a_relay_that_delivers_nothing_is_restarted_at_once(delivered: int, is_restarted: bool) -> None:
    bench = Bench(3, client=True, settings=replace(PLAIN, handshake_interval=POLL))
    (relay_key,) = (key for key, peer in bench.device.read().peers.items() if peer.keepalive)
    relay = members(3).with_wireguard(relay_key)

    def stats() -> dict[bytes, PeerStats]:
        relayed = PeerStats(HERE, 0.0, delivered * round(bench.runtime.time), 0)
        return dict.fromkeys(bench.device.read().peers, relayed) | {relay_key: PeerStats(HERE, 0.0, 0, 0)}

    bench.device.handshakes = stats
    bench.run(10 * POLL)
    bench.forget()
    bench.names.echoed.clear()

    bench.on_message(m.RestartTunnel(HOME.id, relay_key))
    bench.run(POLL)

    assert any(peer.public_key == relay_key for peer in bench.device.set) == is_restarted
    assert (relay.address in bench.names.echoed) != is_restarted
