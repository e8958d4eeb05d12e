"""State updates and answers give the same result in any order. Rules say which news clears which death."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.heartbeat.core import UPDATE_EVERY
from actors.heartbeat.dissemination import PARTITION_THRESHOLD, RECENT_FOR
from actors.heartbeat.member_states import (
    MAX_FIRST_INCARNATION,
    MAX_INCARNATION,
    MAX_STEP,
    RECENT_FAILURE,
    MemberState,
    MemberStates,
    StateUpdate,
    read_update,
)
from actors.heartbeat.roll_call import KEPT_EPOCHS
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.model.membership.rings import Rings
from smeg.model.timeouts import MIN_REPAIR_DELAY
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.heartbeat.liveness_bench import (
    EVERYBODY,
    FIRST,
    HB,
    LAST,
    SECOND,
    THIRD,
    Bench,
    OneCore,
    all_but,
    members,
    received,
    refresh,
    run_epochs,
)
from tests.helpers.builders import QUICK
from tests.helpers.variations import long_cases

GRACE = 30.0
KEYS = [NodeKey(bytes([number]) * 32) for number in range(3)]
ONE, OTHER, _ = KEYS

News = StateUpdate | tuple[NodeKey, int]
"""An update, or an answer of a member to an epoch."""
UPDATES = st.builds(
    StateUpdate, st.sampled_from(KEYS), st.integers(0, 3), st.integers(0, 6), st.sampled_from(MemberState)
)
ANSWERS = st.tuples(st.sampled_from(KEYS), st.integers(0, 8))


class Learner:
    """A `MemberStates`, and the epochs that each member is known to have answered."""

    def __init__(self) -> None:
        self.states = MemberStates(GRACE)
        self.answers: set[tuple[NodeKey, int]] = set()

    def learn(self, news: News) -> None:
        if isinstance(news, StateUpdate):
            later = any(who == news.member and at > news.last_epoch_alive for who, at in self.answers)
            self.states.merge(news, 0.0, later)
        else:
            self.answers.add(news)
            self.states.apply_answer(*news)


@QUICK
@given(st.lists(UPDATES | ANSWERS, max_size=12), st.data())
def test_updates_and_answers_in_any_order_and_number_give_one_result(news: list[News], data: st.DataObject) -> None:
    one, other = Learner(), Learner()
    for item in news:
        one.learn(item)
    for item in data.draw(st.permutations(news * 2)):
        other.learn(item)
    assert one.states.failure_reports == other.states.failure_reports
    assert one.states.digest == other.states.digest
    assert one.states.offline == other.states.offline
    assert one.states.down == other.states.down


@QUICK
@given(st.lists(UPDATES | ANSWERS, max_size=12))
def test_the_digest_follows_the_deaths_and_the_version_grows_with_every_change(
    news: list[News],
) -> None:
    learner = Learner()
    states = learner.states
    for item in news:
        before = states.version, states.pruned, states.down
        learner.learn(item)
        assert (states.version > before[0]) == ((states.pruned, states.down) != before[1:])
        marks = 0
        for update in states.failure_reports.values():
            marks ^= update.digest()
        assert states.digest == marks
        assert set(states.offline) == states.pruned | states.down


@given(
    st.builds(
        StateUpdate,
        st.sampled_from(KEYS),
        st.integers(0, 2**64 - 1),
        st.integers(0, 2**64 - 1),
        st.sampled_from(MemberState),
    )
)
def test_an_update_reads_as_it_was_written(update: StateUpdate) -> None:
    packed = update.raw
    assert len(packed) == 49
    assert read_update(packed) == update


def test_simulated_nodes_share_equal_updates_and_sets() -> None:
    packed = StateUpdate(ONE, 1, 5, MemberState.DEAD).raw
    assert read_update(packed) is read_update(bytes(bytearray(packed)))
    first, second = MemberStates(60.0), MemberStates(60.0)
    for states in (first, second):
        states.merge(read_update(packed), 0.0, outdated=False)
    assert first.pruned == {ONE}
    assert first.pruned is second.pruned


@given(st.binary(max_size=60))
def test_a_malformed_update_raises_only_a_remote_error(raw: bytes) -> None:
    try:
        assert read_update(raw).raw == raw
    except RemoteError:
        return


def test_a_death_is_cleared_only_by_an_answer_to_a_later_epoch() -> None:
    states = MemberStates(GRACE)
    states.merge(StateUpdate(ONE, 0, 5, MemberState.DEAD), 0.0, outdated=False)
    assert not states.apply_answer(ONE, 5)
    assert states.pruned == {ONE}
    assert states.apply_answer(ONE, 6)
    assert states.pruned == frozenset()


def test_daemon_down_is_cleared_only_by_an_answer_two_epochs_later() -> None:
    """A member may have answered an epoch just before it was killed, and its observers may not have seen that epoch
    yet."""
    states = MemberStates(GRACE)
    states.merge(StateUpdate(ONE, 0, 5, MemberState.DAEMON_DOWN), 0.0, outdated=False)
    assert not states.apply_answer(ONE, 6)
    assert states.apply_answer(ONE, 7)
    assert states.down == frozenset()


def updates(*payloads: StateUpdate) -> bytes:
    return pack(PayloadKind.STATE_UPDATES, [update.raw for update in payloads])


def test_an_update_about_a_member_that_has_answered_since_is_ignored() -> None:
    node = OneCore(SECOND)
    node.receive(refresh(6, {6: EVERYBODY}))
    node.receive(updates(StateUpdate(LAST, 0, 5, MemberState.DEAD)))
    assert node.pruned == frozenset()


def test_dead_overrides_daemon_down_and_alive_clears_both() -> None:
    states = MemberStates(GRACE)
    states.merge(StateUpdate(ONE, 0, 5, MemberState.DAEMON_DOWN), 0.0, outdated=False)
    assert states.merge(StateUpdate(ONE, 0, 5, MemberState.DEAD), 1.0, outdated=False)
    assert (states.pruned, states.down) == (frozenset({ONE}), frozenset())
    assert states.merge(StateUpdate(ONE, 1, 5, MemberState.ALIVE), 2.0, outdated=False)
    assert (states.pruned, states.down) == (frozenset(), frozenset())


def test_another_refusal_does_not_begin_the_grace_anew() -> None:
    states = MemberStates(GRACE)
    states.merge(StateUpdate(ONE, 0, 5, MemberState.DAEMON_DOWN), 0.0, outdated=False)
    states.merge(StateUpdate(ONE, 0, 6, MemberState.DAEMON_DOWN), GRACE - 1.0, outdated=False)
    assert states.next_expiry == GRACE
    states.expire(GRACE)
    states.merge(StateUpdate(ONE, 0, 7, MemberState.DAEMON_DOWN), GRACE, outdated=False)
    assert ONE in states.pruned


def test_a_refutation_wins_against_older_incarnations_only() -> None:
    states = MemberStates(GRACE)
    states.merge(StateUpdate(ONE, 4, 9, MemberState.ALIVE), 0.0, outdated=False)
    assert not states.merge(StateUpdate(ONE, 3, 12, MemberState.DEAD), 0.0, outdated=False)
    assert states.merge(StateUpdate(ONE, 4, 10, MemberState.DEAD), 0.0, outdated=False)
    assert states.pruned == {ONE}


def test_a_death_is_recent_for_half_a_minute() -> None:
    states = MemberStates(GRACE)
    states.merge(StateUpdate(ONE, 0, 1, MemberState.DEAD), 0.0, outdated=False)
    states.merge(StateUpdate(OTHER, 0, 1, MemberState.DEAD), 10.0, outdated=False)
    assert [key in states.long_offline(RECENT_FAILURE + 1.0) for key in (ONE, OTHER)] == [True, False]


def test_a_member_that_left_leaves_nothing_behind() -> None:
    states = MemberStates(GRACE)
    for kind in MemberState:
        states.merge(StateUpdate(ONE, 1, 1, kind), 0.0, outdated=False)
    states.prune(ONE, 1, 0.0)
    states.drop_member(ONE)
    assert (states.digest, len(states.offline), states.incarnation(ONE)) == (0, 0, 0)


# Refutations.


def alive(node: OneCore) -> set[StateUpdate]:
    payloads = {raw for _, payload in node.sent(PayloadKind.STATE_UPDATES) for raw in unpack(payload)[1]}
    return {update for update in map(read_update, payloads) if update.state is MemberState.ALIVE}


@pytest.mark.parametrize("kind", [MemberState.DAEMON_DOWN, MemberState.DEAD])
def test_a_node_that_is_reported_dead_refutes_that_with_the_next_incarnation(kind: MemberState) -> None:
    node = OneCore(SECOND)
    node.receive(updates(StateUpdate(SECOND, 6, 2, kind)))
    assert alive(node) == {StateUpdate(SECOND, 7, 2, MemberState.ALIVE)}
    node.pass_time(0.1)
    node.emitted.clear()
    node.receive(updates(StateUpdate(SECOND, 6, 2, kind)), LAST)
    assert [to for to, _ in node.sent(PayloadKind.STATE_UPDATES)] == [LAST], "one did not hear it; the others did"


def test_a_node_does_not_refute_an_outdated_report() -> None:
    node = OneCore(SECOND)
    node.receive(refresh(10, {10: EVERYBODY}))
    node.receive(
        updates(StateUpdate(SECOND, 0, 7, MemberState.DAEMON_DOWN), StateUpdate(SECOND, 0, 8, MemberState.DEAD))
    )
    assert alive(node) == set()


def test_a_member_that_refutes_is_excused_for_the_epochs_in_which_it_was_down() -> None:
    node = OneCore(SECOND)
    run_epochs(node, (1, 2, 3))
    node.receive(updates(StateUpdate(THIRD, 0, 3, MemberState.DAEMON_DOWN)))
    run_epochs(node, (4, 5), THIRD)
    node.receive(refresh(6, {6: all_but(THIRD)}))
    node.receive(updates(StateUpdate(THIRD, 1, 6, MemberState.ALIVE)))
    node.pass_time(HB / 2)
    assert node.pruned == set()


def refutations(seconds: float) -> int:
    """The number of refutations after a partition into two halves that lasted so long. The mesh agrees again within
    five seconds. A new epoch at once makes refutations unnecessary."""
    bench = Bench(members(24))
    bench.run(23.0)
    bench.partition(bench.random.sample(list(bench.known), 12))
    bench.run(seconds)
    bench.heal()
    before = len(bench.delivered)
    assert bench.run(5.0, bench.agree)
    bench.run(3.0)
    raw = [item for _, _, payload in bench.delivered[before:] if payload[:1] == b"V" for item in unpack(payload)[1]]
    return sum(read_update(item).state is MemberState.ALIVE for item in raw)


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [*long_cases(5.0), 20.0])
def test_a_healed_partition_causes_no_storm_of_refutations(seconds: float) -> None:
    assert PARTITION_THRESHOLD < 12
    assert refutations(seconds) < 8


@pytest.mark.slow_variations
@pytest.mark.parametrize("seconds_after_refutation", [0.3, 1.5, 4.0])
@pytest.mark.parametrize("is_really_dead", [True, False])
def test_a_refutation_from_before_an_observers_start_revives_nobody(seconds_after_refutation, is_really_dead) -> None:
    known = members(1, 2)
    (peer,), (member, _) = known.rings.peers, known.rings.clients
    bench = Bench(known)
    bench.run(12.0)
    bench.cut_off(member)
    assert bench.run(10.0, lambda: member in bench.silent(peer))
    bench.heal()
    assert bench.run(5.0, bench.agree)
    bench.run(seconds_after_refutation)
    bench.start(peer)
    bench.run(1.2)
    bench.cut_off(member)
    assert bench.run(5.0, lambda: member in bench.silent(peer))
    if is_really_dead:
        assert not bench.run(15.0, lambda: member not in bench.silent(peer))
        assert all(member in bench.silent(key) for key in known if key != member)
    else:
        bench.heal()
        assert bench.run(3.0, bench.agree)


# Bounds.


def test_nobody_can_use_up_the_incarnations() -> None:
    states = MemberStates(GRACE)
    assert not states.merge(StateUpdate(ONE, MAX_FIRST_INCARNATION + 1, 0, MemberState.DEAD), 0.0, outdated=False)
    states.merge(StateUpdate(ONE, 7, 0, MemberState.ALIVE), 0.0, outdated=False)
    assert not states.merge(StateUpdate(ONE, 7 + MAX_STEP + 1, 0, MemberState.DEAD), 0.0, outdated=False)
    assert MAX_INCARNATION // MAX_STEP > 10**12, "so many messages it would take"


@pytest.mark.parametrize("incarnation", [MAX_STEP + 1, MAX_FIRST_INCARNATION, MAX_INCARNATION, 2**64 - 1])
def test_an_update_with_any_incarnation_breaks_nothing_and_hides_no_death(incarnation: int) -> None:
    node = OneCore(SECOND)
    node.receive(refresh(9, {9: all_but(LAST)}))
    for member in (SECOND, THIRD):
        node.receive(updates(StateUpdate(member, incarnation, 9, MemberState.DEAD)))
        node.receive(updates(StateUpdate(member, incarnation, 9, MemberState.ALIVE)))
    node.pass_time(1.0)
    node.receive(updates(StateUpdate(LAST, 0, 9, MemberState.DEAD)))
    assert node.pruned >= {LAST}


def test_an_update_from_an_epoch_far_ahead_does_not_block_true_ones() -> None:
    node = OneCore(SECOND)
    node.receive(refresh(9, {9: all_but(LAST)}))
    node.receive(
        updates(
            StateUpdate(LAST, 0, 9 + KEPT_EPOCHS + 1, MemberState.ALIVE), StateUpdate(LAST, 0, 2**31, MemberState.ALIVE)
        )
    )
    node.receive(updates(StateUpdate(LAST, 0, 9, MemberState.DEAD)))
    assert node.pruned == {LAST}


# How claims are flooded.


def test_an_update_is_flooded_only_once() -> None:
    node = OneCore(SECOND)
    node.receive(updates(StateUpdate(LAST, 0, 0, MemberState.DEAD)), FIRST)
    first = node.sent(PayloadKind.STATE_UPDATES)
    assert first
    assert FIRST not in {to for to, _ in first}, "it brought the news"
    for sender in all_but(SECOND, LAST):
        node.receive(updates(StateUpdate(LAST, 0, 0, MemberState.DEAD)), sender)
    node.pass_time(1.0)
    assert node.sent(PayloadKind.STATE_UPDATES) == first


def test_many_deaths_at_once_are_reported_together() -> None:
    node = OneCore(SECOND)
    dead = all_but(SECOND, FIRST)
    node.emitted.clear()
    for key in dead:
        node.now += UPDATE_EVERY / 100
        node.deliver(received(FIRST, updates(StateUpdate(key, 0, 0, MemberState.DEAD))))
    node.pass_time(UPDATE_EVERY)
    reports = [message for message in node.emitted if isinstance(message, m.LivenessChanged)]
    assert node.pruned == set(dead)
    assert len(reports) <= 2 < len(dead)


# Members that missed an update.


def test_a_member_that_sends_a_refuted_report_gets_the_refutation() -> None:
    node, refutation = OneCore(SECOND), StateUpdate(LAST, 1, 0, MemberState.ALIVE)
    node.receive(updates(refutation))
    node.pass_time(1.0)
    node.emitted.clear()
    node.receive(updates(StateUpdate(LAST, 0, 0, MemberState.DEAD)), THIRD)
    assert node.sent() == [(THIRD, updates(refutation))]


def test_a_new_neighbour_gets_the_recent_updates() -> None:
    known = members(40)
    node = OneCore(SECOND, known)
    rings = Rings.of(tuple(sorted(known)))
    near = rings.neighbours(SECOND)
    far, far_too, *_ = sorted(set(known) - {*near, SECOND})
    for news, pause in ((far, RECENT_FOR), (far_too, 0.5), (near[0], 1.0)):
        node.receive(updates(StateUpdate(news, 0, 0, MemberState.DEAD)), near[1])
        node.pass_time(pause)
    after = set(rings.neighbours(SECOND, {far, far_too, near[0]})) - {*near}
    assert after
    heard = {to: unpack(payload)[1] for to, payload in node.sent(PayloadKind.STATE_UPDATES) if to in after}
    recent = [StateUpdate(dead, 0, 0, MemberState.DEAD).raw for dead in (far_too, near[0])]
    assert heard == dict.fromkeys(after, recent)


def seconds_until_both_know() -> float:
    """One of three members dies. The suspicions and updates that the first survivor sends to the second are lost until
    the first knows of the death. Returns the seconds from then until the second knows it too."""
    one, other, dead = known = members(3)
    bench = Bench(known)
    bench.run(23.0)
    bench.kill(dead)
    bench.lost[one, other] = (PayloadKind.SUSPECT, PayloadKind.STATE_UPDATES)
    assert bench.run(4.5, lambda: bench.silent(one) == {dead})
    bench.run(0.1)
    assert not bench.silent(other), "one observer is not enough"
    bench.lost.clear()
    began = bench.now
    assert bench.run(5.0, lambda: bench.agree(dead))
    return bench.now - began


def test_an_observer_that_missed_the_flood_learns_of_the_death_by_the_digest() -> None:
    assert seconds_until_both_know() < MIN_REPAIR_DELAY + 2 * HEARTBEAT_INTERVAL
