"""Heartbeats that come and go share their wake-ups, whatever the clocks of the hosts say."""

from itertools import pairwise
from math import remainder

import pytest

from actors.heartbeat.anti_entropy import EMPTY_ROOT
from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.heartbeat_schedule import EARLY_SECONDS
from actors.heartbeat.monitored_member import FIRST_PING_AHEAD, STAGGER
from smeg.documents.keys import NodeKey
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL, HeartbeatMessage
from smeg.wire.payloads import PayloadKind
from tests.heartbeat.liveness_bench import CLIENT, EVERYBODY, FIRST, SECOND, OneCore, refresh

STEP = 0.01


def in_an_epoch(own: NodeKey, seed: int) -> OneCore:
    """A node that an epoch has just reached. Nobody is suspected and no other epoch begins while a test lasts."""
    node = OneCore(own, detection=DetectionConfig(interval=60.0, suspect_after=12.0), seed=seed)
    node.pass_time(seed / 7)
    node.receive(refresh(1, {1: EVERYBODY}))
    return node


def beat_times(node: OneCore, seconds: float) -> dict[NodeKey, list[float]]:
    """When each member got a heartbeat in these seconds."""
    times: dict[NodeKey, list[float]] = {}
    for _ in range(round(seconds / STEP)):
        node.emitted.clear()
        node.pass_time(STEP)
        for to, _ in node.sent(PayloadKind.BEAT):
            times.setdefault(to, []).append(node.now)
    return times


@pytest.mark.parametrize("seed", range(1, 8))
def test_a_peer_moves_to_the_beat_of_the_epoch_so_slowly_that_no_observer_pings_it(seed: int) -> None:
    node = in_an_epoch(SECOND, seed)
    began = node.now
    times = max(beat_times(node, 16).values(), key=len)
    gaps = [later - earlier for earlier, later in pairwise(times)]
    assert max(abs(gap - HEARTBEAT_INTERVAL) for gap in gaps) < FIRST_PING_AHEAD / 2
    assert -EARLY_SECONDS <= remainder(times[-1] - began, STAGGER) <= STEP


@pytest.mark.parametrize("seed", range(1, 6))
def test_a_client_sends_after_its_peers_and_before_it_would_ping_them(seed: int) -> None:
    """Its other peer may send `EARLY_SECONDS` earlier or later than the one that it follows."""
    node = in_an_epoch(CLIENT, seed)
    for _ in range(15):
        heard_at = node.now
        for peer in EVERYBODY.rings.observers(CLIENT):
            node.receive(HeartbeatMessage(1, EMPTY_ROOT, 0, 0.0).pack(PayloadKind.BEAT.value), peer)
        times = beat_times(node, HEARTBEAT_INTERVAL)
    assert EARLY_SECONDS < max(map(max, times.values())) - heard_at < FIRST_PING_AHEAD - EARLY_SECONDS


def test_a_client_that_hears_no_peer_keeps_its_own_phase() -> None:
    times = max(beat_times(in_an_epoch(CLIENT, 1), 8).values(), key=len)
    assert times[-1] - times[-6] == pytest.approx(5 * HEARTBEAT_INTERVAL, abs=2 * STEP)


def test_a_heartbeat_that_is_nearly_due_goes_out_when_another_arrives_and_not_again() -> None:
    node = in_an_epoch(SECOND, 1)
    node.pass_time(16 * HEARTBEAT_INTERVAL - EARLY_SECONDS + 1e-6)
    node.emitted.clear()
    node.receive(HeartbeatMessage(1, EMPTY_ROOT, 0, 0.0).pack(PayloadKind.BEAT.value), FIRST)
    sent = node.sent(PayloadKind.BEAT)
    assert sent
    node.pass_time(STAGGER / 2)
    assert node.sent(PayloadKind.BEAT) == sent
