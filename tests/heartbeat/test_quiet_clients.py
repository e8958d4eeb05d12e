"""A client sends its peers only the answers to epochs that they lack."""

import pytest

from actors.heartbeat.detection import DetectionConfig
from smeg.wire.payloads import PayloadKind
from tests.heartbeat.liveness_bench import HB, Bench, members

REFRESH = PayloadKind.REFRESH.value


def test_a_client_gets_one_message_from_each_peer_in_an_epoch_and_sends_none() -> None:
    known = members(2, 4)
    bench = Bench(known, latency=0.01)
    bench.run(1.5 * HB)
    bench.delivered.clear()
    bench.sent_by.clear()
    bench.run(2 * HB)
    receivers = [to for _, to, payload in bench.delivered if payload[:1] == REFRESH]
    for client in known.rings.clients:
        assert (receivers.count(client), bench.sent_by[client, REFRESH]) == (4, 0)
    assert bench.thought_dead == {}


@pytest.mark.slow
@pytest.mark.parametrize(("has_heartbeats", "seed"), [(True, 1), (False, 1), (True, 2), (True, 3), (False, 2)])
def test_clients_join_two_peers_that_cannot_reach_each_other(has_heartbeats: bool, seed: int) -> None:
    known = members(2, 3)
    bench = Bench(known, DetectionConfig(fast=has_heartbeats), seed)
    bench.run(3 * HB)
    bench.sever(*known.rings.peers)
    bench.run(60.0)
    bench.thought_dead.clear()
    bench.run(300.0)
    assert bench.thought_dead == {}
    assert bench.agree()
