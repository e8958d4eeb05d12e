"""The rules of the refresh, one by one."""

from collections.abc import Iterable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.epochs import Epochs
from actors.heartbeat.member_states import MemberState, StateUpdate
from actors.heartbeat.roll_call import ANSWER_WINDOW, EPOCH_BURST, SILENT_EPOCHS, RollCall, read
from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.model.membership.members import Ranks
from smeg.model.timeouts import MAX_SINGLE_DELAY, QUEUES_PER_ANSWER
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.heartbeat.liveness_bench import (
    EVERYBODY,
    FIRST,
    HB,
    LAST,
    SECOND,
    SLOW,
    Bench,
    OneCore,
    all_but,
    members,
    ranks,
    refresh,
    refresh_of,
    run_epochs,
)
from tests.helpers.builders import QUICK
from tests.helpers.variations import long_cases

# Bitmaps.


def learned(known: Ranks, payload: bytes, into: RollCall) -> set[NodeKey]:
    epoch, tag, items = read(unpack(payload)[1])
    assert (epoch, tag) == (into.epoch, known.tag)
    return {key for _, bits in into.merge(tag, items) for key in into.keys(bits)}


SIZES = st.integers(1, 300)


@QUICK
@given(SIZES.flatmap(lambda size: st.tuples(st.just(size), st.sets(st.integers(0, size - 1)))))
def test_answers_read_as_they_were_written(case: tuple[int, set[int]]) -> None:
    size, answered = case
    known = ranks(size)
    payload = refresh_of(known, answered).history()
    assert learned(known, payload, refresh_of(known)) == {known.keys[rank] for rank in answered}


@pytest.mark.parametrize(
    ("answered", "form", "size"),
    [(range(2), 1, 6), (range(298), 2, 6), (range(0, 300, 2), 0, 38), ((), 1, 0), (range(300), 2, 0)],
)
def test_the_shortest_of_three_forms_is_sent(answered: Iterable[int], form: int, size: int) -> None:
    known = ranks(300)
    payload = refresh_of(known, answered).history()
    (item,) = unpack(payload)[1][1:]
    assert (item[8], len(item) - 9) == (form, size)
    assert learned(known, payload, refresh_of(known)) == {known.keys[rank] for rank in answered}


def test_three_thousand_answers_take_375_bytes() -> None:
    payload = refresh_of(ranks(3000), range(0, 3000, 2)).history()
    assert len(payload) < 375 + 40


@QUICK
@given(st.lists(st.sets(st.integers(0, 39)), max_size=5), st.data())
def test_answers_merge_in_any_order_and_number(parts: list[set[int]], data: st.DataObject) -> None:
    known = ranks(40)
    payloads = [refresh_of(known, part).history() for part in parts]
    one, other = refresh_of(known), refresh_of(known)
    for payload in payloads:
        learned(known, payload, one)
    for payload in data.draw(st.permutations(payloads * 2)):
        learned(known, payload, other)
    assert one.history() == other.history()
    assert one.history() == refresh_of(known, set().union(*parts)).history()


@QUICK
@given(st.lists(st.binary(max_size=60), max_size=8), st.binary(min_size=8, max_size=8))
def test_malformed_answers_raise_only_a_remote_error(items: list[bytes], tag: bytes) -> None:
    known = ranks(20)
    made = refresh_of(known)
    for named in (tag, known.tag):
        try:
            made.merge(named, items)
        except RemoteError:
            continue


def test_a_list_of_ranks_that_nobody_has_or_of_too_many_is_malformed() -> None:
    known = ranks(20)
    made = refresh_of(known)
    for item in (b"\x01\x00\x00\x14", b"\x01" + bytes(9), b"\x02\x00\x00", b"\x00" + bytes(2), b"\x07" + bytes(3)):
        with pytest.raises(RemoteError):
            made.merge(known.tag, [(7).to_bytes(8, "big") + item])


# Members that come back.


def test_a_member_that_answers_again_is_excused_for_the_epochs_of_its_absence() -> None:
    """A node that stood still works through the messages that arrived meanwhile, so its first answers are to old
    epochs."""
    node = OneCore(SECOND)
    run_epochs(node, (5,))
    node.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(LAST, 0, 5, MemberState.DEAD).raw]))
    run_epochs(node, (6, 7, 8), LAST)
    node.receive(refresh(9, {9: all_but(LAST)}))
    assert node.pruned == {LAST}
    node.receive(refresh(9, {6: [LAST]}))
    assert node.pruned == frozenset()
    node.pass_time(ANSWER_WINDOW + 0.1)
    assert node.pruned == frozenset()
    run_epochs(node, (10, 11, 12), LAST)
    assert node.pruned == {LAST}, "three more are counted"


# Clients, and missing answers.


@pytest.mark.slow
def test_missing_answers_are_fetched_before_anybody_is_pruned(monkeypatch: pytest.MonkeyPatch) -> None:
    """Answers may not reach every node, because gossip can die out and messages are lost."""
    lacking: list[int] = []
    find_silent = Epochs._prune_absent

    def noted(epochs: Epochs, now: float) -> None:
        lacking.append(epochs._roll_call.missing_twice().bit_count())
        find_silent(epochs, now)

    monkeypatch.setattr(Epochs, "_prune_absent", noted)
    Bench(members(30), SLOW, loss=0.2).run(40.0)
    assert len(lacking) > 100
    assert sum(lacking) == 0


@pytest.mark.slow
@pytest.mark.parametrize("detection", [SLOW, DetectionConfig(0.5, fast=False)])
def test_a_client_gets_all_answers_in_time(detection: DetectionConfig) -> None:
    bench = Bench(members(10, 15), detection)
    bench.run(8 * detection.interval)
    assert not bench.thought_dead


def test_many_clients_of_few_peers_keep_nobody_from_being_heard() -> None:
    bench = Bench(members(4, 30), SLOW)
    bench.run(25.0)
    assert bench.thought_dead == {}


# Nodes that stood still.


@pytest.mark.parametrize("seconds", [8.0, 13.0, *long_cases(100.0)])
def test_a_node_that_has_stalled_prunes_nobody_for_that_time(seconds: float) -> None:
    bench = Bench(members(6), SLOW)
    bench.run(22.0)
    sleeper = list(bench.known)[-1]
    bench.thought_dead.clear()
    bench.stop(sleeper, seconds)
    bench.run(seconds + 0.5)
    assert sleeper not in {observer for observer, _ in bench.thought_dead}


def test_a_stall_shorter_than_the_leaders_time_is_added_to_it() -> None:
    node = OneCore(LAST)
    node.receive(refresh(1, {1: EVERYBODY}))
    node.pass_time(5.0)
    node.now += 13.0
    node.pass_time(0.0)
    assert node.leader == FIRST
    node.pass_time(SILENT_EPOCHS * HB)
    assert FIRST not in node.pruned, "a node that was late puts its verdict off"
    node.pass_time(QUEUES_PER_ANSWER * MAX_SINGLE_DELAY)
    assert FIRST in node.pruned


def test_epochs_that_arrive_at_once_prune_nobody() -> None:
    """A node that stood still or comes back reads many old messages at once. A member that is slow to answer may do so
    too."""
    node = OneCore(SECOND)
    for epoch in range(1, EPOCH_BURST + 1):
        node.receive(refresh(epoch, {epoch: all_but(LAST)}))
    assert node.epochs[-1] == EPOCH_BURST
    node.pass_time(HB)
    assert node.pruned == frozenset()
    run_epochs(node, range(EPOCH_BURST + 1, EPOCH_BURST + 4), LAST)
    assert node.pruned == {LAST}, "three that take their time do"


def test_a_node_that_has_stalled_enters_all_epochs_that_began_meanwhile() -> None:
    """So it learns at once that a member that died meanwhile is back."""
    node = OneCore(SECOND)
    run_epochs(node, (1,))
    node.now += 60.0
    node.pass_time(0.0)
    node.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(LAST, 0, 7, MemberState.DEAD).raw]))
    for epoch in range(2, 14):
        node.receive(refresh(epoch, {epoch: all_but(LAST) if epoch < 10 else EVERYBODY}))
    node.pass_time(1.0)
    assert node.epochs[-1] == 13
    assert node.pruned == frozenset()


# Bounds.


def test_epochs_that_come_too_fast_are_not_entered_and_the_honest_next_one_is() -> None:
    node = OneCore(SECOND)
    for epoch in range(100, 150):
        node.receive(refresh(epoch, {}), LAST)
    assert len(node.epochs) == EPOCH_BURST
    node.pass_time(HB)
    node.receive(refresh(150, {}))
    assert node.epochs[-1] == 150
