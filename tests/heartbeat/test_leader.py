"""The leader: which member follows a dead one, and how long the others wait for a silent one."""

from functools import partial

import pytest

from actors.heartbeat.core import UPDATE_EVERY
from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.leader import IDLE_AFTER_INTERVALS, IDLE_INTERVALS
from actors.heartbeat.member_states import MemberState, StateUpdate
from actors.heartbeat.roll_call import ANSWER_WINDOW, SILENT_EPOCHS
from smeg.model.membership.members import Members
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import (
    EVERYBODY,
    FIRST,
    HB,
    LAST,
    SECOND,
    SLOW,
    THIRD,
    Bench,
    OneCore,
    all_but,
    members,
    refresh,
)


def test_dead_leaders_are_followed_by_the_next() -> None:
    bench, dead = Bench(members(6), SLOW), 3
    bench.run(12.0)
    gone = list(bench.known)[:dead]
    bench.kill(*gone)
    assert bench.run(dead * (SILENT_EPOCHS + 1) * HB + HB, partial(bench.agree, *gone))
    epoch = max(bench.cores[key]._roll_call.epoch for key in bench.living)
    bench.run(3 * HB)
    leaders = {bench.views[key].leader for key in bench.living}
    assert leaders == {list(bench.known)[dead]}
    assert all(bench.cores[key]._roll_call.epoch > epoch for key in bench.living)
    assert bench.false_deaths() == set()


def test_a_leader_that_answers_every_challenge_stays_although_it_starts_no_epoch() -> None:
    """It may have restarted, and not know yet that a peer with a lower key is dead."""
    node = OneCore(THIRD)
    node.receive(refresh(1, {1: EVERYBODY}))
    node.pass_time(0.1)
    for challenge in (2, 3, 4):
        node.pass_time(SILENT_EPOCHS * HB)
        assert node.epochs[-1] == challenge
        node.receive(refresh(challenge, {challenge: EVERYBODY}))
    node.pass_time(HB)
    assert (node.leader, node.pruned) == (FIRST, frozenset())


def test_the_next_leader_gets_the_full_time_when_the_former_is_reported_dead_during_its_challenge() -> None:
    node = OneCore(THIRD)
    node.receive(refresh(1, {1: EVERYBODY}))
    node.pass_time(SILENT_EPOCHS * HB + ANSWER_WINDOW - UPDATE_EVERY / 2)
    for dead in (LAST, FIRST):
        node.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(dead, 0, 2, MemberState.DEAD).raw]))
    node.pass_time(SILENT_EPOCHS * HB)
    assert (node.pruned, node.leader) == ({FIRST, LAST}, SECOND)


@pytest.mark.slow
def test_calm_times_space_the_epochs_out_until_a_member_dies() -> None:
    bench = Bench(members(4))
    leader, *_, victim = bench.known
    refresh = bench.cores[leader]._roll_call
    bench.run((IDLE_AFTER_INTERVALS + 2) * HB)
    calm = refresh.epoch
    bench.run((IDLE_INTERVALS - 2) * HB)
    assert refresh.epoch == calm
    bench.run(2 * HB)
    assert refresh.epoch == calm + 1
    bench.kill(victim)
    bench.run(4 * HB)
    assert refresh.epoch >= calm + 3


def test_a_node_that_has_just_started_prunes_a_leader_that_never_answers() -> None:
    """Other members wait for the epochs of this node meanwhile."""
    node = OneCore(SECOND, detection=DetectionConfig(interval=2.0))
    node.receive(refresh(1, {1: all_but(FIRST)}), THIRD)
    node.pass_time(SILENT_EPOCHS * 2.0 + ANSWER_WINDOW + 0.1)
    assert node.leader == SECOND


def first_epochs() -> set[float]:
    """When nodes that find themselves next in line start an epoch, in seconds after the last one. Each has a different
    seed."""
    found = set()
    for seed in range(8):
        node = OneCore(SECOND, seed=seed)
        node.receive(refresh(1, {1: EVERYBODY}))
        while len(node.epochs) <= 2:
            node.pass_time(0.1)
        found.add(round(node.now - 100.0, 1))
    return found


def test_a_new_leader_waits_a_random_part_of_the_interval() -> None:
    """Otherwise all nodes that think so would start an epoch at the same moment, and each epoch would flood the
    mesh."""
    waited = first_epochs()
    assert len(waited) > 4
    assert all(0 <= at - SILENT_EPOCHS * HB - ANSWER_WINDOW <= HB + 0.2 for at in waited)


@pytest.mark.slow
def test_a_leader_that_a_partition_leaves_with_one_peer_is_given_up_there() -> None:
    """The clients of that peer give the leader up too, although they hear nobody else."""
    everybody = members(3, 12)
    leader, peer, _ = everybody.rings.peers
    clients = everybody.rings.clients_of(peer, frozenset())
    known = Members.of({key: everybody[key] for key in (*everybody.rings.peers, *clients)})
    bench = Bench(known)
    bench.run((IDLE_AFTER_INTERVALS + 2) * HB)
    bench.partition([peer, *clients])
    bench.run(11 * HB)
    assert not any(by in clients and of == peer for by, of in bench.thought_dead)
    assert all((by, leader) in bench.thought_dead for by in clients)


@pytest.mark.slow
def test_a_far_client_that_starts_anew_in_calm_times_does_not_give_the_leader_up() -> None:
    known = members(8, 4)
    leader, *_ = known.rings.peers
    clients = [key for key in known if not known.rings.is_peer(key)]
    client = next(key for key in clients if leader not in known.rings.upstream(key, frozenset()))
    bench = Bench(known, latency=0.2)
    bench.run((IDLE_AFTER_INTERVALS + IDLE_INTERVALS + 4) * HB)
    bench.start(client)
    bench.run(8 * HB)
    assert (client, leader) not in bench.thought_dead
