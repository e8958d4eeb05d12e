"""Answers to epochs from nodes with different member lists: some can be read, and the others must not cause
verdicts."""

import pytest

from actors.heartbeat.roll_call import ANSWER_WINDOW, read
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members, Ranks
from smeg.wire.payloads import unpack
from tests.heartbeat.liveness_bench import (
    CLIENT,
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
    changed,
    members,
    ranks,
    refresh,
    refresh_of,
    run_epochs,
)


def test_answers_by_an_older_list_count() -> None:
    older = {key: EVERYBODY[key] for key in all_but(CLIENT)}
    node = OneCore(SECOND, older)
    node.deliver(changed(EVERYBODY))
    for epoch in (1, 2, 3):
        node.receive(refresh(epoch, {epoch: all_but(LAST)}), FIRST)
        node.receive(refresh(epoch, {epoch: [LAST]}, older), THIRD)
        node.pass_time(HB)
    assert node.pruned == frozenset()


def test_answers_by_an_unknown_list_do_not_count() -> None:
    """In an unknown list the same bit stands for another member, so dead members would seem to answer."""
    node = OneCore(SECOND)
    stranger = NodeKey(b"\xff" * 32)
    strange = [*(key for key in EVERYBODY if key != FIRST), stranger]
    for epoch in (1, 2, 3):
        node.receive(refresh(epoch, {epoch: all_but(LAST)}), FIRST)
        node.receive(refresh(epoch, {epoch: strange}, strange), THIRD)
        node.pass_time(HB)
    assert node.pruned == {LAST}


@pytest.mark.parametrize("own", [SECOND, CLIENT], ids=["peer", "client"])
def test_a_node_whose_list_falls_behind_during_joins_waits_until_it_can_read_the_answers_again(own: NodeKey) -> None:
    node = OneCore(own)
    longer = [*EVERYBODY, NodeKey(b"\xff" * 32)]
    node.receive(refresh(1, {1: all_but(LAST)}))
    for epoch in (2, 3):
        node.pass_time(HB)
        node.receive(refresh(epoch, {epoch - 1: longer, epoch: longer}, longer))
    node.pass_time(HB)
    assert node.pruned == frozenset()
    run_epochs(node, (4,), LAST)
    assert node.pruned == {LAST}


def test_a_client_prunes_no_other_client_on_the_first_answers_to_one_epoch() -> None:
    """Heartbeats bring new epochs by UDP, while the connection that brings the answers may still be down."""
    known = members(2, 3)
    (peer, _), (own, late, _) = known.rings.peers, known.rings.clients
    node = OneCore(own, known)
    node.receive(refresh(1, {1: [key for key in known if key != late]}, known), peer)
    for epoch in (2, 3):
        node.pass_time(HB)
        node.receive(refresh(epoch, {}, known), peer)
    node.pass_time(HB)
    assert node.pruned == frozenset()
    node.receive(refresh(4, {4: [key for key in known if key != late]}, known), peer)
    node.pass_time(HB)
    assert node.pruned == {late}


def prunings_with_one_other_list() -> set[tuple[bool, bool]]:
    """One of twelve nodes has a different member list, for example because its clock is wrong. Returns for each verdict
    whether that node was the observer, and whether it was the subject."""
    known = members(12)
    bench = Bench(known, SLOW)
    odd, unseen = list(known)[3], list(known)[7]
    bench.start(odd, Members.of({key: member for key, member in known.items() if key != unseen}))
    bench.run(35.0)
    return {(observer == odd, subject == odd) for observer, subject in bench.thought_dead}


@pytest.mark.slow
def test_a_node_with_another_member_list_prunes_nobody_and_is_not_pruned() -> None:
    assert prunings_with_one_other_list() == set()


@pytest.mark.slow
def test_a_certificate_that_has_expired_by_some_clocks_prunes_nobody_else() -> None:
    known = members(12)
    bench = Bench(known, SLOW)
    bench.run(12.0)
    *others, expired = known
    bench.kill(expired)
    for key in bench.random.sample(others, len(others) // 2):
        bench.deliver(key, changed(known, [expired]))
    bench.run(35.0)
    assert {subject for _, subject in bench.thought_dead} <= {expired}


def test_an_expired_member_need_not_answer_and_is_new_when_the_clock_is_set_back() -> None:
    node = OneCore(SECOND)
    node.deliver(changed(EVERYBODY, [LAST]))
    run_epochs(node, (1, 2, 3), LAST)
    node.deliver(changed(EVERYBODY))
    node.pass_time(ANSWER_WINDOW + 0.1)
    assert node.pruned == frozenset()
    run_epochs(node, (4, 5), LAST)
    assert node.pruned == frozenset()
    run_epochs(node, (6,), LAST)
    assert node.pruned == {LAST}


def test_answers_of_expired_members_are_neither_missed_nor_counted() -> None:
    listed = ranks(10)
    living = listed.keys[:4]
    made = refresh_of(listed, own=living[0])
    made.set_members(listed, Ranks.of(living))
    for epoch in (8, 9, 10):
        made.enter(epoch, HB * epoch)
        assert made.keys(made.missing_twice()) == [*living[1:]]
        answers = refresh_of(listed, range(4, 10), epoch).history()
        for tag in (listed.tag, b"another."):
            _, _, items = read(unpack(answers)[1])
            made.merge(tag, items)
    assert made.silent(10) == [], "it hears few of the members, and others have a list that it cannot read"
