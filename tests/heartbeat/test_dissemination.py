"""How state updates spread: which members they are sent to, and how many travel in one message."""

import pytest

from actors.heartbeat.member_states import MemberState, StateUpdate
from smeg.documents.keys import NodeKey
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL, HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.heartbeat.liveness_bench import FAST, SECOND, Bench, OneCore, members, refresh
from tests.helpers.variations import long_cases

FORTY = members(40)
NEAR = FORTY.rings.neighbours(SECOND)


def gone(*dead: NodeKey) -> bytes:
    return pack(PayloadKind.STATE_UPDATES, [StateUpdate(key, 0, 0, MemberState.DEAD).raw for key in dead])


# Receivers.


def test_an_update_is_flooded_only_to_the_neighbours_on_three_rings() -> None:
    dead = next(key for key in FORTY if key not in {*NEAR, SECOND})
    node = OneCore(SECOND, FORTY)
    node.receive(gone(dead), NEAR[0])
    node.pass_time(0.2)
    assert sorted(node.sent(PayloadKind.STATE_UPDATES)) == sorted((key, gone(dead)) for key in NEAR[1:])
    assert len(NEAR) == 6


# Updates in one message.


def batch_sizes_within(seconds: float) -> list[int]:
    """Eight updates arrive within 40 ms. Returns the number of updates in each message that a neighbour gets within so
    many seconds of the first."""
    node = OneCore(SECOND, FORTY)
    began = node.now
    for key in [key for key in FORTY if key not in {*NEAR, SECOND}][:8]:
        node.receive(gone(key), NEAR[0])
        node.pass_time(0.005)
    node.pass_time(began + seconds - node.now)
    return [len(unpack(payload)[1]) for to, payload in node.sent(PayloadKind.STATE_UPDATES) if to == NEAR[1]]


def test_the_first_update_is_sent_at_once_and_the_next_are_batched() -> None:
    assert batch_sizes_within(0.049) == [1]
    assert batch_sizes_within(0.051) == [1, 7]


# Members that are heard although they are thought dead.


def seconds_until_back(seed: int) -> float:
    """The line of one of twelve members is cut until all others think it dead. Returns the seconds from the repair of
    the line until all agree that everybody is alive."""
    bench = Bench(members(12), seed=seed)
    bench.run(12.0 + seed / 2)
    cut = list(bench.known)[5]
    bench.cut_off(cut)
    assert bench.run(6.0, lambda: all(bench.silent(key) == {cut} for key in bench.living if key != cut))
    bench.heal()
    began = bench.now
    assert bench.run(10.0, bench.agree)
    return bench.now - began


@pytest.mark.slow
@pytest.mark.parametrize("seed", [2, *long_cases(4)])
def test_a_member_that_is_thought_dead_refutes_that_after_its_next_heartbeat(seed: int) -> None:
    assert seconds_until_back(seed) < HEARTBEAT_INTERVAL + 0.3


def warned(seconds: float) -> int:
    """How often a member that is thought dead, but keeps sending heartbeats, is told so in this many seconds."""
    node = OneCore(SECOND, FORTY, FAST)
    node.receive(gone(NEAR[1]), NEAR[0])
    node.pass_time(0.1)
    node.emitted.clear()
    for _ in range(round(seconds / 0.2)):
        node.receive(HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value), NEAR[1])
        node.pass_time(0.2)
    return node.sent(PayloadKind.STATE_UPDATES).count((NEAR[1], gone(NEAR[1])))


def test_a_member_is_asked_to_refute_at_most_once_a_second() -> None:
    assert warned(3.0) == 3


# An observer that has restarted knows no incarnations.


@pytest.mark.parametrize("earlier", [MemberState.ALIVE, MemberState.DEAD])
@pytest.mark.parametrize(("epoch", "is_new"), [(2, False), (3, True)])
def test_a_death_counts_with_a_low_incarnation_if_it_is_epochs_newer_than_the_last_update(earlier, epoch, is_new):
    node, member = OneCore(SECOND, FORTY), next(key for key in FORTY if key not in {*NEAR, SECOND})
    node.receive(refresh(1, {1: FORTY}, FORTY), NEAR[0])
    node.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(member, 3, 1, earlier).raw]), NEAR[0])
    node.receive(refresh(2, {2: FORTY}, FORTY), NEAR[0])
    node.pass_time(0.2)
    assert not node.pruned
    node.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(member, 0, epoch, MemberState.DEAD).raw]), NEAR[0])
    node.pass_time(0.2)
    assert node.pruned == ({member} if is_new else set())
