"""Epochs as time passes: how answers travel, when a missing answer counts, how long answers are kept, and what brings a
silent member back."""

from functools import partial

import pytest

from actors.heartbeat import roll_call
from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.roll_call import SILENT_EPOCHS
from smeg.documents.keys import NodeKey
from smeg.wire.payloads import PayloadKind, unpack
from tests.heartbeat.liveness_bench import (
    HB,
    LAST,
    SECOND,
    SLOW,
    Bench,
    OneCore,
    members,
    run_epochs,
)
from tests.heartbeat.liveness_bench import refresh as answers

QUICK = DetectionConfig(0.5, fast=False)
"""So short an interval that two more epochs begin before one is judged."""


# How long answers are kept.


def finds_the_dead(detection: DetectionConfig) -> bool:
    bench = Bench(members(6), detection, latency=0.01)
    bench.run(4 * detection.interval)
    victim = list(bench.known)[-1]
    bench.kill(victim)
    return bench.run(8 * detection.interval, partial(bench.agree, victim))


@pytest.mark.slow_variations
@pytest.mark.parametrize(("kept", "quick", "slow"), [(6, True, True), (4, False, True), (2, False, False)])
def test_so_many_epochs_are_kept_that_three_are_there_when_the_first_of_them_is_judged(
    kept: int, quick: bool, slow: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(roll_call, "KEPT_EPOCHS", kept)
    assert (finds_the_dead(QUICK), finds_the_dead(SLOW)) == (quick, slow)


def epochs_sent_after_absence() -> int:
    """A member that was away for forty epochs comes back. Returns the number of epochs whose answers it is sent."""
    node = OneCore(SECOND)
    run_epochs(node, range(1, 41))
    node.emitted.clear()
    node.receive(answers(1, {}), LAST)
    ((_, payload),) = node.sent(PayloadKind.REFRESH)
    return len(unpack(payload)[1]) - 1


def test_a_member_that_was_away_gets_the_last_six_epochs() -> None:
    assert epochs_sent_after_absence() == 6


# How answers travel.


def passed_on(node: OneCore) -> list[tuple[NodeKey, bytes]]:
    """The answers that the node has passed on, with their receivers."""
    return [(to, payload) for to, payload in node.sent(PayloadKind.REFRESH) if len(unpack(payload)[1]) > 1]


def test_answers_of_a_quarter_of_a_second_are_passed_on_together_and_to_two() -> None:
    known = members(30)
    keys = list(known)
    node = OneCore(keys[5], known)
    node.receive(answers(1, {1: keys[:3]}, known), keys[0])
    node.emitted.clear()
    for sender in keys[6:12]:
        node.pass_time(0.04)
        node.receive(answers(1, {1: [sender]}, known), sender)
    assert passed_on(node) == [], "0.24 seconds"
    node.pass_time(0.02)
    gathered = answers(1, {1: [*keys[:3], *keys[5:12]]}, known)
    assert [payload for _, payload in passed_on(node)] == [gathered] * 2
    assert len({to for to, _ in passed_on(node)}) == 2


def messages_an_epoch() -> float:
    """The number of refresh messages that each of thirty members sends in one epoch."""
    bench = Bench(members(30), SLOW)
    bench.run(2 * HB)
    before = bench.sent[PayloadKind.REFRESH.value]
    bench.run(4 * HB)
    assert bench.thought_dead == {}
    return (bench.sent[PayloadKind.REFRESH.value] - before) / (30 * 4)


@pytest.mark.slow
def test_an_epoch_costs_each_member_few_messages() -> None:
    usual = messages_an_epoch()
    assert usual < 14


# Pruned members.


def test_a_long_partition_heals_because_pruned_peers_are_dialled() -> None:
    bench = Bench(members(6), SLOW)
    bench.run(12.0)
    bench.partition(list(bench.known)[::2])
    bench.run(60.0)
    assert all(len(view.pruned) == 3 for view in bench.views.values())
    bench.heal()
    assert bench.run(5.0, bench.agree)


def test_a_peer_that_is_gone_for_good_does_not_keep_others_from_being_dialled() -> None:
    bench = Bench(members(8), SLOW)
    bench.run(12.0)
    gone, *_, away = bench.known
    bench.kill(gone)
    bench.cut_off(away)
    assert bench.run(9 * SILENT_EPOCHS * HB, lambda: len(bench.silent(away)) == 7)
    bench.heal()
    assert bench.run(40.0, partial(bench.agree, gone))


def tries(number: int) -> float:
    """How many of so many members try to reach a dead one, in two seconds."""
    bench = Bench(members(number), SLOW)
    bench.run(12.0)
    (gone, *_) = bench.known
    bench.kill(gone)
    assert bench.run(2 * SILENT_EPOCHS * HB, lambda: bench.agree(gone))
    bench.run(HB)
    bench.sent_to.clear()
    bench.run(10.0)
    return bench.sent_to[gone] / 5


@pytest.mark.slow
def test_about_eight_nodes_dial_a_dead_peer_in_a_mesh_of_any_size() -> None:
    assert 5 <= tries(8) <= 7, "all of them"
    assert 4 <= tries(30) <= 12
