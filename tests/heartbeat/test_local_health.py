"""A node whose own link may be bad suspects nobody until other members have answered it for a while."""

import pytest

from actors.heartbeat.local_health import MAX_GAP, MIN_DURATION, LocalHealth
from smeg.documents.keys import NodeKey
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind
from tests.heartbeat.liveness_bench import HB, Bench, members, received
from tests.heartbeat.observing import KNOWN, OWN, SUBJECT, TIMEOUT, Observer


def line_works_at(*answered: float) -> list[float]:
    """The times, in tenths of a second, at which a node considers its own link good. `answered`: when it gets
    answers."""
    line, found = LocalHealth(), []
    for tenth in range(100):
        if tenth / 10 in answered:
            line.link_confirmed(tenth / 10)
        if line.works(tenth / 10):
            found.append(tenth / 10)
    return found


def test_silence_counts_while_others_answer_and_have_done_so_for_a_while() -> None:
    assert line_works_at() == []
    assert line_works_at(1.0) == [1.0 + MIN_DURATION], "then the next answer is missing"
    assert line_works_at(1.0, 1.5, 2.0, 2.5)[0] == 1.0 + MIN_DURATION
    assert line_works_at(1.0, 1.5, 2.0, 2.5)[-1] == 2.5 + MAX_GAP
    assert line_works_at(1.0, 1.5, 4.0, 4.5, 5.0)[-1] == 5.0 + MAX_GAP
    assert 4.5 not in line_works_at(1.0, 1.5, 4.0, 4.5, 5.0), "it begins anew after a break"


def test_a_suspicion_waits_until_control_pings_have_answered_for_a_while() -> None:
    observer = Observer()
    observer.run(TIMEOUT + 1.0, *KNOWN.rings.subjects(OWN))
    observer.run(MIN_DURATION - 0.25, SUBJECT)
    assert observer.suspected == []
    observer.run(1.0, SUBJECT)
    assert {key for _, key in observer.suspected} == {SUBJECT}


def pruned_by_two_that_flap() -> set[NodeKey]:
    """The lines of two of five members fail again and again, and each time an old message arrives late. Returns the
    members that were thought dead in several runs, although their own lines were good."""
    found: set[NodeKey] = set()
    for seed in range(2, 5):
        bench = Bench(members(5), seed=seed, latency=0.3, loss=0.02)
        flapping, others = list(bench.known)[:2], list(bench.known)[2:]
        bench.run(5 * HB)
        for _ in range(10):
            bench.cut_off(*flapping)
            bench.run(1.0)
            for key in flapping:
                beat = HeartbeatMessage(bench.cores[key]._roll_call.epoch, bytes(8), 0, 0.0).pack(
                    PayloadKind.BEAT.value
                )
                bench.deliver(key, received(bench.random.choice(others), beat))
            bench.run(1.0)
            bench.heal()
            bench.run(2.0)
        found |= {subject for _, subject in bench.thought_dead if subject in others}
    return found


@pytest.mark.slow
def test_members_whose_lines_flap_have_nobody_else_pruned() -> None:
    assert pruned_by_two_that_flap() == set()
