"""Clients on metered links: they send and receive very little, are not thought dead for it, and still learn of
deaths."""

from collections import Counter
from collections.abc import Iterable

import pytest

from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.probes import METERED_TIMEOUT
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.membership.role_reasons import METERED
from smeg.util.replacing import replace
from smeg.wire.heartbeat import METERED_INTERVAL
from tests.heartbeat.liveness_bench import Bench, members, sent

FAST = DetectionConfig()
KNOWN = members(4, 2)
CLIENTS = KNOWN.rings.clients


def with_metered(*clients: NodeKey) -> Members:
    found = {key: replace(KNOWN[key], record=replace(KNOWN[key].record, client=METERED)) for key in clients}
    return KNOWN.change(found)


class Line(Bench):
    """Counts the bytes to and from each node, with 60 bytes of overhead for each message."""

    def __init__(self, known: Members, seed: int = 1, loss: float = 0.0) -> None:
        self.bytes: Counter[NodeKey] = Counter()
        super().__init__(known, FAST, seed=seed, loss=loss)

    def _take(self, key: NodeKey, out: Iterable[object]) -> None:
        messages = list(out)
        for to, payload in sent(messages):
            self.bytes[key] += 60 + len(payload)
            self.bytes[to] += 60 + len(payload)
        super()._take(key, messages)


@pytest.mark.slow
def test_a_metered_client_sends_and_receives_a_few_bytes_a_second_and_stays_alive() -> None:
    metered, usual = CLIENTS[:2]
    bench = Line(with_metered(metered), loss=0.05)
    bench.run(60.0)
    bench.bytes.clear()
    bench.run(300.0)
    assert bench.false_deaths() == set()
    assert 0 < bench.bytes[metered] / 300 < 20
    assert bench.bytes[usual] / 300 > 200


@pytest.mark.slow
def test_a_metered_client_hears_of_deaths_at_once_and_of_those_that_are_over() -> None:
    metered = CLIENTS[0]
    bench = Bench(with_metered(metered), FAST)
    bench.run(40.0)
    victim = next(key for key in KNOWN.rings.peers if key not in KNOWN.rings.upstream(metered))
    bench.kill(victim)
    assert bench.run(10.0, lambda: bench.agree(victim))
    bench.run(40.0)
    bench.start(victim)
    assert bench.run(2 * METERED_INTERVAL, bench.agree)


@pytest.mark.slow
def test_a_metered_client_goes_to_others_when_its_own_peers_die() -> None:
    metered = CLIENTS[0]
    bench = Bench(with_metered(metered), FAST)
    bench.run(40.0)
    own = KNOWN.rings.upstream(metered)
    bench.kill(own[0])
    assert bench.run(10.0, lambda: bench.agree(own[0]))
    bench.run(300.0)
    assert bench.false_deaths() == set()
    bench.kill(own[1])
    assert bench.run(2 * METERED_TIMEOUT, lambda: bench.agree(*own))
    assert bench.false_deaths() == set()


@pytest.mark.slow
def test_a_metered_client_that_died_is_missed_later() -> None:
    metered = CLIENTS[0]
    bench = Bench(with_metered(metered), FAST)
    bench.run(40.0)
    bench.kill(metered)
    assert not bench.run(METERED_TIMEOUT - 2 * METERED_INTERVAL, lambda: bench.agree(metered))
    assert bench.run(4 * METERED_INTERVAL, lambda: bench.agree(metered))


@pytest.mark.slow
def test_a_metered_laptop_that_slept_is_back_soon() -> None:
    metered = CLIENTS[0]
    bench = Bench(with_metered(metered), FAST)
    bench.run(40.0)
    asleep = METERED_TIMEOUT + 4 * METERED_INTERVAL
    bench.stop(metered, asleep)
    bench.run(asleep)
    assert bench.run(30.0, bench.agree)


def test_a_client_is_metered_even_beside_an_unsupported_member() -> None:
    peer = KNOWN[KNOWN.rings.peers[0]]
    unsupported = replace(peer, record=replace(peer.record, protocol=1))
    assert with_metered(CLIENTS[0]).change({peer.key: unsupported}).metered == {CLIENTS[0]}
