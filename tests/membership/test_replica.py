"""The replica is a CRDT: merging in any order, any number of times, gives the same result."""

from collections.abc import Sequence
from functools import cache
from hashlib import blake2b

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt.replica import Outcome, Replica
from smeg.documents.records import MAX_COUNTER_STEP, Record
from smeg.documents.removes import Remove
from smeg.errors import RemoteError
from tests.helpers.builders import QUICK, VERIFIER, MadeMesh, Node, NodeStore, annex_of, record_of, remove_of
from tests.membership.replicas import fill, merged, replica_of
from tests.membership.universe import universe

MESH = MadeMesh("replica")
NODE = MESH.founder()


@cache
def statements() -> tuple[Record | Remove, ...]:
    found = (VERIFIER.read(document.raw) for document, _ in universe().statements)
    return tuple(statement for statement in found if isinstance(statement, (Record, Remove)))


SUBSETS = st.lists(st.sampled_from(range(len(statements()))), max_size=60)


def replica(which: list[int]) -> Replica:
    return replica_of(statements()[index] for index in which)


@QUICK
@given(SUBSETS, SUBSETS, SUBSETS)
def test_merge_is_commutative_associative_and_idempotent(one: list[int], two: list[int], three: list[int]) -> None:
    a, b, c = replica(one), replica(two), replica(three)
    assert merged(a, b) == merged(b, a)
    assert merged(merged(a, b), c) == merged(a, merged(b, c))
    assert merged(a, a) == a == merged(a, Replica())


@QUICK
@given(SUBSETS.flatmap(lambda which: st.tuples(st.just(which), st.permutations(which * 2))))
def test_order_and_duplication_leave_no_trace(orders: tuple[list[int], list[int]]) -> None:
    first, second = replica(orders[0]), replica(orders[1])
    assert first == second
    assert first.digest.of() == second.digest.of()
    assert list(first) == list(second) == sorted(first)


@QUICK
@given(SUBSETS, SUBSETS)
def test_digests_are_equal_exactly_when_replicas_are(one: list[int], two: list[int]) -> None:
    a, b = replica(one), replica(two)
    assert (a.digest.of() == b.digest.of()) == (a == b)


@QUICK
@given(SUBSETS)
def test_of_each_node_the_newest_record_counts(which: list[int]) -> None:
    made = replica(which)
    offered = [statements()[index] for index in which]
    for node in {statement.node for statement in offered}:
        records = [each for each in offered if isinstance(each, Record) and each.node == node]
        assert made.records.get(node) == max(records, key=lambda record: record.order, default=None)


def test_the_digest_of_a_node_is_what_every_version_computes() -> None:
    """Otherwise two versions would compare their replicas again and again, and never find them equal."""
    record, evict, leave = record_of(NODE.record(2)), remove_of(MESH.evict(NODE)), remove_of(NODE.leave(3))
    for marks, stored in ((b"\1\0\0", [record]), (b"\1\0\1", [record, leave]), (b"\1\1\0", [record, evict])):
        made = replica_of(stored)
        hashes = b"".join(each.hash for each in stored)
        assert made.digest.of() == digest_of_one(marks + hashes)
        annexes = [annex_of(NODE.annex(label)) for label in ("one", "two")]
        for annex in annexes:
            made.add_annex(annex)
        annexes_hash = blake2b(b"".join(sorted(annex.hash for annex in annexes)), digest_size=32).digest()
        assert made.digest.of() == digest_of_one(marks + hashes + annexes_hash)


def digest_of_one(known: bytes) -> bytes:
    return blake2b(NODE.key + blake2b(known, digest_size=8).digest(), digest_size=8).digest()


def test_the_vector_clock_is_the_counters_of_the_newest_records() -> None:
    made = Replica()
    for counter in (3, 1, 7, 5):
        made.add_record(record_of(NODE.record(counter)))
    assert made.clock() == {NODE.key: 7}


def test_a_counter_beyond_its_largest_step_is_refused_and_the_author_can_still_update() -> None:
    made = Replica()
    for counter in (0, 5):
        with pytest.raises(RemoteError) as refused:
            made.add_record(record_of(NODE.record(counter + MAX_COUNTER_STEP + 1)))
        assert refused.value.problem.code == "counter-step"
        made.add_record(record_of(NODE.record(5)))
    assert made.clock() == {NODE.key: 5}
    assert made.add_record(record_of(NODE.record(6))) is Outcome.NEWER
    assert made.add_record(record_of(NODE.record(6 + MAX_COUNTER_STEP))) is Outcome.NEWER


@pytest.fixture(params=[False, True], ids=["in order", "in reverse"])
def in_reverse(request: pytest.FixtureRequest) -> bool:
    return bool(request.param)


def present_after(statements: Sequence[Record | Remove], in_reverse: bool, *memberships: Node) -> bool:
    store = NodeStore(MESH.id)
    store.take(raw for node in memberships for raw in node.certificates)
    fill(store.replica, reversed(statements) if in_reverse else statements)
    assert store.roster.certified(NODE.key) is not None
    return not store.roster.is_removed(NODE.key)


def test_a_leave_ends_a_stay_and_a_newer_certificate_begins_another(in_reverse: bool) -> None:
    again = MESH.founder(serial=NODE.serial + 1)
    leave = remove_of(NODE.leave(3))
    assert present_after([record_of(NODE.record(2))], in_reverse, NODE)
    assert not present_after([record_of(NODE.record(2)), leave], in_reverse, NODE)
    assert present_after([record_of(NODE.record(2)), leave, record_of(again.record(4))], in_reverse, NODE, again)


def test_an_evict_beats_every_record_and_leave_of_its_serial_for_ever(in_reverse: bool) -> None:
    evict = remove_of(MESH.evict(NODE))
    for counter in (1, 5, MAX_COUNTER_STEP):
        leave = remove_of(NODE.leave(counter + 1))
        documents: list[Record | Remove] = [record_of(NODE.record(counter)), evict, leave]
        assert not present_after(documents, in_reverse, NODE)
        assert not present_after(documents[:2], in_reverse, NODE), "without the leave"
    again = MESH.founder(serial=NODE.serial + 1)
    assert present_after([record_of(again.record(1)), evict], in_reverse, NODE, again)


def test_nothing_that_an_evicted_node_signs_displaces_the_eviction(in_reverse: bool) -> None:
    """Otherwise a leave with a later serial would count as the newer remove. Then nodes that the evicted one had
    smuggled in would be members again."""
    evict, leave = remove_of(MESH.evict(NODE)), remove_of(NODE.leave(2, serial=2**53 - 1))
    made = Replica()
    for remove in (leave, evict) if in_reverse else (evict, leave):
        made.add_remove(remove)
    assert dict(made.admin_documents) == {NODE.key: evict}
    assert dict(made.leaves) == {NODE.key: leave}


def test_after_an_eviction_and_a_new_invitation_a_node_can_still_leave(in_reverse: bool) -> None:
    again = MESH.founder(serial=NODE.serial + 1)
    documents: list[Record | Remove] = [
        remove_of(MESH.evict(NODE)),
        record_of(again.record(5)),
        remove_of(again.leave(6)),
    ]
    assert not present_after(documents, in_reverse, NODE, again)
