"""Annexes, the documents that a node publishes beside its record: which of them count, in whatever order they
arrive."""

from collections.abc import Sequence
from functools import cache

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt import replica as replica_module
from smeg.crdt.document_store import ANNEX_BYTES_RATE, ANNEXES_BURST
from smeg.crdt.replica import Outcome, Replica
from smeg.documents.annexes import MAX_COUNTER_LEAD, Annex, seal_annex
from smeg.documents.records import OwnRecord, Record
from smeg.documents.signing import Document, read
from smeg.util.rate_limits import TokenBuckets
from tests.helpers.builders import QUICK, WALL, MadeMesh, Node, NodeStore, annex_of, record_of, remove_of
from tests.membership.replicas import Statement, contents, fill, merged, replica_of

MESH = MadeMesh("annexes")
FOUNDER = MESH.founder()
AUTHOR = MESH.joined("author", MESH.invite("author"), FOUNDER)


def with_floor(node: Node, counter: int, floor: int) -> Document:
    return node.record(counter, OwnRecord(node.label, floor=floor))


def test_a_record_without_a_floor_omits_the_field() -> None:
    assert b"floor" not in AUTHOR.record(3).raw
    assert record_of(AUTHOR.record(3)).floor == 0
    assert record_of(with_floor(AUTHOR, 3, 2)).floor == 2


# Merging.

NODES = tuple(MESH.founder(f"author {number}") for number in range(3))
FEW = 5
"""The limit of labels for one node in these tests."""


@pytest.fixture(autouse=True)
def _little_room(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replica_module, "MAX_ANNEXES", FEW)


@cache
def everything() -> tuple[Statement, ...]:
    """For each node: records with rising floors, annexes with more labels than there is room for, counters that were
    used twice, and withdrawals. Two of the nodes are removed in the end."""
    statements: list[Statement] = []
    for node in NODES:
        statements += [record_of(with_floor(node, counter, floor)) for counter, floor in ((1, 0), (8, 4), (15, 9))]
        for counter in range(1, 18):
            label = f"label {counter * 5 % 8}"
            statements.append(annex_of(node.annex(label, counter, b"" if counter % 4 == 0 else b"body")))
            if counter % 3 == 0:
                statements.append(annex_of(node.annex(label, counter, b"twin")))
                statements.append(annex_of(node.annex(f"other {label}", counter)))
    statements += [remove_of(NODES[0].leave(20)), remove_of(MESH.evict(NODES[1]))]
    return tuple(statements)


SUBSETS = st.lists(st.sampled_from(range(len(everything()))), max_size=60)


def replica(which: Sequence[int]) -> Replica:
    return replica_of(everything()[index] for index in which)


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


@QUICK
@given(SUBSETS, SUBSETS)
def test_digests_are_equal_exactly_when_replicas_are(one: list[int], two: list[int]) -> None:
    a, b = replica(one), replica(two)
    assert (a.digest.of() == b.digest.of()) == (a == b)


@QUICK
@given(SUBSETS)
def test_of_each_label_the_newest_counts_if_it_is_above_the_floor_and_among_the_newest(which: list[int]) -> None:
    made = replica(which)
    offered = [everything()[index] for index in which]
    for node in NODES:
        records = [each for each in offered if isinstance(each, Record) and each.node == node.key]
        floor = max((record.floor for record in records), default=0)
        newest: dict[str, Annex] = {}
        for each in offered:
            if isinstance(each, Annex) and each.node == node.key and each.counter >= floor:
                known = newest.get(each.label)
                newest[each.label] = each if known is None or each.order > known.order else known
        kept = sorted(newest.values(), key=lambda annex: annex.order)[-FEW:]
        assert {annex.hash for annex in made.sorted_annexes(node.key)} == {annex.hash for annex in kept}
        assert (node.key in made.annexes) == bool(kept)


@QUICK
@given(SUBSETS, SUBSETS)
def test_a_copy_changes_on_its_own(base: list[int], later: list[int]) -> None:
    origin, copy = replica(base), Replica()
    copy.copy_from(origin)
    fill(copy, (everything()[index] for index in later))
    assert origin == replica(base)
    assert copy == replica([*base, *later])
    assert copy.digest.of() == replica([*base, *later]).digest.of()


@QUICK
@given(st.lists(st.tuples(st.integers(1, 9), st.integers(0, 9)), max_size=6), st.lists(st.integers(1, 12), max_size=12))
def test_replicas_agree_in_the_end_about_a_node_whose_floor_sinks_too(
    floors: list[tuple[int, int]], counters: list[int]
) -> None:
    statements: list[Statement] = [record_of(with_floor(AUTHOR, counter, floor)) for counter, floor in floors]
    statements += [annex_of(AUTHOR.annex(f"label {counter % 7}", counter)) for counter in counters]
    one, other = replica_of(statements), replica_of(reversed(statements))
    for _ in range(2):
        fill(one, contents(other))
        fill(other, contents(one))
    assert one == other


def test_a_node_without_annexes_has_the_digest_that_it_would_have_if_there_were_none() -> None:
    plain, voided = Replica(), Replica()
    record = record_of(with_floor(AUTHOR, 9, 5))
    plain.add_record(record)
    voided.add_annex(annex_of(AUTHOR.annex("x", 4)))
    assert voided.digest.of() != plain.digest.of()
    voided.add_record(record)
    assert voided.digest.of() == plain.digest.of()


def test_a_withdrawn_label_stays_withdrawn_until_the_floor_passes_it() -> None:
    made = Replica()
    for document in (AUTHOR.annex("x", 2), AUTHOR.annex("x", 3, b""), AUTHOR.annex("x", 2)):
        made.add_annex(annex_of(document))
    assert [annex.body for annex in made.sorted_annexes(AUTHOR.key)] == [b""]
    made.add_record(record_of(with_floor(AUTHOR, 5, 4)))
    assert made.sorted_annexes(AUTHOR.key) == []
    assert made.add_annex(annex_of(AUTHOR.annex("x", 2))) is Outcome.OLDER


# The checks of the ledger.


def store() -> NodeStore:
    made = NodeStore(MESH.id)
    made.take([*FOUNDER.documents(), *AUTHOR.documents()])
    return made


def refused(made: NodeStore, *documents: bytes, now: float | None = None) -> dict[str, int]:
    digest = made.replica.digest.of()
    made.store.accept_documents(documents, WALL, now)
    assert made.replica.digest.of() == digest
    return dict(made.store.refused)


def test_an_annex_counts_and_makes_its_predecessor_obsolete() -> None:
    made = store()
    first, second = AUTHOR.annex("x", 2), AUTHOR.annex("x", 3, b"more")
    changes = made.take([first.raw])
    assert [annex.raw for annex in changes.annexes] == [first.raw]
    assert (changes.obsolete, changes.changed) == ([], {})
    changes = made.take([second.raw, first.raw])
    assert [annex.raw for annex in changes.annexes] == [second.raw]
    assert changes.obsolete == [first.hash]
    assert made.take([first.raw, second.raw]).annexes == []


def test_an_annex_that_its_node_did_not_sign_is_refused() -> None:
    forged = seal_annex(MESH.id, AUTHOR.key, "x", 2, b"body", FOUNDER.identity)
    assert refused(store(), forged.raw) == {"bad-signature": 1}


def test_an_annex_of_somebody_unknown_waits_for_its_record() -> None:
    made = NodeStore(MESH.id)
    annex = AUTHOR.annex("x")
    changes = made.take([annex.raw])
    assert (changes.annexes, changes.waiting) == ([], [annex.raw])
    changes = made.take([annex.raw, *FOUNDER.documents(), *AUTHOR.documents()])
    assert [found.raw for found in changes.annexes] == [annex.raw]


def test_an_annex_whose_counter_leaps_is_refused_and_its_author_goes_on() -> None:
    made = store()
    assert refused(made, AUTHOR.annex("x", MAX_COUNTER_LEAD + 2).raw) == {"counter-step": 1}
    assert made.take([AUTHOR.annex("x", MAX_COUNTER_LEAD + 1).raw]).annexes, "a step may be as large as that"
    made.take([AUTHOR.record(MAX_COUNTER_LEAD + 2).raw])
    assert made.members[AUTHOR.key].record.counter == MAX_COUNTER_LEAD + 2
    assert len(made.replica.sorted_annexes(AUTHOR.key)) == 1


def test_two_annexes_with_one_counter_are_reported_once_and_the_lower_hash_wins_in_any_order() -> None:
    twins = [AUTHOR.annex("x", 5), AUTHOR.annex("x", 5, b"twin")]
    for order in (twins, twins[::-1]):
        made = store()
        alarms = [each.problem.code for document in (*order, *order) for each in made.take([document.raw]).alarms]
        assert alarms == ["double-counter"]
        assert [annex.hash for annex in made.replica.sorted_annexes(AUTHOR.key)] == [min(twin.hash for twin in twins)]


def test_annexes_below_a_new_floor_are_obsolete() -> None:
    made = store()
    old = [AUTHOR.annex("a", 2), AUTHOR.annex("b", 3)]
    new = AUTHOR.annex("a", 5)
    made.take([document.raw for document in (*old, new)])
    record = AUTHOR.record(6, OwnRecord("author", floor=4))
    assert set(made.take([record.raw]).obsolete) == {old[1].hash, AUTHOR.record().hash}
    assert [annex.raw for annex in made.replica.sorted_annexes(AUTHOR.key)] == [new.raw]


@pytest.mark.slow
def test_a_flood_of_annexes_is_accepted_up_to_a_limit_and_starves_neither_its_author_nor_others() -> None:
    made = store()
    flood = [AUTHOR.annex("x", counter).raw for counter in range(2, 1500)]
    for raw in flood:
        made.store.accept_documents([raw], WALL, 1.0)
    assert made.store.refused == {"author-rate": len(flood) - int(ANNEXES_BURST)}
    assert made.store.accept_documents([FOUNDER.annex("x", 2).raw, AUTHOR.record(2).raw], WALL, 1.0).annexes
    assert made.members[AUTHOR.key].record.counter == 2
    made.store.accept_documents([flood[-1]], WALL, 2.0)
    assert [annex.raw for annex in made.replica.sorted_annexes(AUTHOR.key)] == [flood[-1]]


def test_large_annexes_are_accepted_more_slowly_than_small_ones() -> None:
    made = store()
    flood = [AUTHOR.annex("x", counter, bytes(5500)).raw for counter in range(2, 40)]
    made.store.accept_documents([flood[0]], WALL, 1.0)
    made.store._annex_byte_rates = TokenBuckets(ANNEX_BYTES_RATE, 4 * len(flood[0]), None, 9)
    for raw in flood[1:]:
        made.store.accept_documents([raw], WALL, 1.0)
    assert made.store.refused == {"author-rate": len(flood) - 5}
    made.store.accept_documents([flood[-1]], WALL, 2.0)
    assert [annex.raw for annex in made.replica.sorted_annexes(AUTHOR.key)] == [flood[-1]]


@pytest.mark.parametrize("evicted", [True, False])
@pytest.mark.parametrize("order", [1, -1])
def test_no_annex_of_a_removed_node_is_kept_in_any_order(order: int, evicted: bool) -> None:
    made = store()
    remove = MESH.evict(AUTHOR) if evicted else AUTHOR.leave(9)
    documents = [AUTHOR.annex("x", 2), AUTHOR.annex("y", 3), remove]
    obsolete: list[bytes] = []
    for document in documents[::order]:
        obsolete += made.take([document.raw]).obsolete
    assert AUTHOR.key not in made.replica.annexes
    assert set(obsolete) == ({documents[0].hash, documents[1].hash} if order == 1 else set())
    assert made.replica.digest.of() == store_with(remove).replica.digest.of()


def store_with(remove: Document) -> NodeStore:
    made = store()
    made.take([remove.raw])
    return made


def test_a_node_that_joins_again_may_publish_annexes_again() -> None:
    made = store_with(MESH.evict(AUTHOR))
    again = MESH.joined("author", MESH.invite("again"), FOUNDER, serial=2)
    made.take([*again.certificates, again.record(5, OwnRecord("author", floor=5)).raw])
    made.take([AUTHOR.annex("x", 2).raw, AUTHOR.annex("x", 6).raw])
    assert [annex.counter for annex in made.replica.sorted_annexes(AUTHOR.key)] == [6]


def test_forged_annexes_do_not_use_up_the_rate_limit_of_their_author() -> None:
    made = store()
    forged = seal_annex(MESH.id, AUTHOR.key, "x", 2, b"body", FOUNDER.identity).raw
    for _ in range(int(ANNEXES_BURST) + 10):
        made.store.accept_documents([forged], WALL, 1.0)
    assert made.store.accept_documents([AUTHOR.annex("x", 2).raw], WALL, 1.0).annexes


def test_more_labels_than_there_is_room_for_leave_the_newest_and_nothing_on_disk_of_the_rest() -> None:
    made = store()
    documents = [AUTHOR.annex(f"label {counter}", counter) for counter in range(2, 20)]
    changes = made.take([document.raw for document in documents])
    kept = [annex.raw for annex in made.replica.sorted_annexes(AUTHOR.key)]
    assert kept == [document.raw for document in documents[-FEW:]]
    assert [annex.raw for annex in changes.annexes] == kept


@QUICK
@given(st.lists(st.sampled_from(everything()), max_size=50), st.integers(1, 7))
def test_the_stored_annexes_restore_the_same_replica(order: list[Statement], portion: int) -> None:
    """It is enough to store the documents that are reported as new, without those that are reported as obsolete."""
    made, disk = NodeStore(MESH.id), dict[bytes, bytes]()
    credentials = [raw for node in NODES for raw in node.certificates]
    for at in range(0, len(order), portion):
        changes = made.take([*credentials, *(each.raw for each in order[at : at + portion])])
        for obsolete in changes.obsolete:
            disk.pop(obsolete, None)
        new = [each.raw for found in changes.changed.values() for each in found]
        new += [*changes.certificates, *(annex.raw for annex in changes.annexes)]
        disk.update((read(raw).hash, raw) for raw in new)
    again = NodeStore(MESH.id)
    again.take(sorted(disk.values()))
    assert again.replica == made.replica
    assert sorted(disk.values()) == sorted(made.everything())
