"""The repair of two replicas: it makes them equal, at a cost that follows the number of differences."""

from collections import deque
from functools import cache

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt import repair
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.range_digest import DIGEST_BYTES, EMPTY, FAN_OUT
from smeg.crdt.repair import MAX_LISTED, MAX_RANGES
from smeg.documents.annexes import MAX_ANNEXES
from smeg.errors import RemoteError
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.helpers.builders import QUICK, VERIFIER, WALL, MadeMesh, Node
from tests.membership.replicas import merged

MESH = MadeMesh("repair")


@cache
def node(number: int) -> Node:
    return MESH.founder(f"node {number}")


NODES = [node(number) for number in range(40)]


@cache
def documents_of(number: int, counter: int) -> list[bytes]:
    return node(number).documents(counter)


@cache
def annex(number: int, label: int, counter: int) -> bytes:
    return node(number).annex(f"label {label}", counter).raw


def knowing(counters: dict[int, int]) -> DocumentStore:
    """The ledger of a node that knows these nodes, each by its record with this counter."""
    made = DocumentStore(MESH.id, VERIFIER)
    made.accept_documents((raw for number, counter in counters.items() for raw in documents_of(number, counter)), WALL)
    return made


def converse(left: DocumentStore, right: DocumentStore) -> tuple[int, int, int]:
    """Let two ledgers repair each other. Returns the bytes of messages without documents, the bytes of messages with
    documents, and the number of messages."""
    overhead = documents = messages = 0
    waiting = deque([(right, left, left.repair.opening())])
    while waiting:
        receiver, sender, payload = waiting.popleft()
        messages += 1
        kind, items = unpack(payload)
        if kind is PayloadKind.DOCUMENTS:
            documents += len(payload)
            incomplete = receiver.accept_documents(items, WALL).incomplete
            if incomplete:
                waiting.append((sender, receiver, receiver.repair.request_nodes(sorted(incomplete))))
            continue
        overhead += len(payload)
        waiting.extend((sender, receiver, answer) for answer in receiver.repair.answer(kind, items))
    return overhead, documents, messages


COUNTERS = st.dictionaries(st.integers(0, len(NODES) - 1), st.integers(1, 3), max_size=len(NODES))


@QUICK
@given(COUNTERS, COUNTERS)
def test_after_it_both_know_what_either_knew(left: dict[int, int], right: dict[int, int]) -> None:
    one, other = knowing(left), knowing(right)
    for _ in range(3):
        # One conversation asks for a limited number of nodes, and the next one continues.
        converse(one, other)
    assert one.replica == other.replica
    wanted = {number: max(left.get(number, 0), right.get(number, 0)) for number in {*left, *right}}
    assert one.replica.clock() == {NODES[number].key: counter for number, counter in wanted.items()}


@QUICK
@given(COUNTERS, COUNTERS)
def test_keys_that_begin_alike_hide_nobody(left: dict[int, int], right: dict[int, int]) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(repair, "_PREFIX_BYTES", 0)
        patch.setattr(repair, "_LISTING_ENTRY_BYTES", DIGEST_BYTES)
        one, other = knowing(left), knowing(right)
        for _ in range(3):
            converse(one, other)
    assert one.replica == other.replica


def test_a_newer_record_of_somebody_known_comes_without_its_certificates() -> None:
    known = {number: 1 for number in range(len(NODES))}
    one, other = knowing(known), knowing({**known, 7: 2})
    _, documents, _ = converse(one, other)
    assert one.replica == other.replica
    both = sum(len(NODES[7].record(counter).raw) for counter in (1, 2))
    assert documents <= both + 20, "the two records, and a few bytes of form"


def test_somebody_unknown_comes_with_its_certificates() -> None:
    known = {number: 1 for number in range(20)}
    one, other = knowing(known), knowing({**known, 30: 1})
    converse(one, other)
    assert NODES[30].key in one.roster.members


def test_equal_replicas_exchange_one_message() -> None:
    known = {number: 1 for number in range(20)}
    overhead, documents, messages = converse(knowing(known), knowing(known))
    assert (documents, messages) == (0, 1)
    assert overhead < 16


# Costs.


@cache
def _first_records(size: int) -> DocumentStore:
    return knowing(dict.fromkeys(range(size), 1))


def replica(size: int, newer: int = 0) -> DocumentStore:
    """The ledger of a node that knows so many nodes, some of them by a newer record."""
    made = _first_records(size).fork()
    if newer:
        made.accept_documents((documents_of(number, 2)[-1] for number in range(0, size, size // newer)), WALL)
    return made


def conversation(size: int, differ: int) -> tuple[int, int, int]:
    """The cost of a repair between two nodes that know so many nodes, if one of them lacks some of the newest
    records."""
    one, other = replica(size, differ), replica(size)
    cost = converse(one, other)
    assert one.replica == other.replica
    return cost


@pytest.mark.slow
def test_the_cost_of_a_repair_follows_the_difference_and_not_the_size_of_the_mesh() -> None:
    overhead, _, messages = conversation(600, 1)
    assert overhead < 2 * conversation(60, 1)[0], "one level of ranges more"
    assert messages <= 7
    for differ in (4, 16):
        assert conversation(600, differ)[0] < differ * overhead


@pytest.mark.slow
def test_ranges_that_differ_are_described_in_one_message() -> None:
    for most in (MAX_RANGES, 1):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(repair, "MAX_RANGES", most)
            _, _, messages = conversation(600, 60)
        assert (messages < 30) == (most > 1)


@pytest.mark.parametrize(
    "items",
    [
        [b""],
        [b"", bytes(FAN_OUT * DIGEST_BYTES - 1)],
        [b"g", bytes(FAN_OUT * DIGEST_BYTES)],
        [b"0" * 64, bytes(FAN_OUT * DIGEST_BYTES)],
        [b"", bytes(FAN_OUT * DIGEST_BYTES)] * (MAX_RANGES + 1),
    ],
)
def test_malformed_parts_are_refused(items: list[bytes]) -> None:
    with pytest.raises(RemoteError):
        knowing({1: 1}).repair.answer(PayloadKind.RANGE_DIGESTS, items)


@pytest.mark.parametrize("items", [[b""], [b"", bytes(15)], [b"", bytes(16 * MAX_LISTED + 16)], [b"", b""] * 17])
def test_a_malformed_listing_is_refused(items: list[bytes]) -> None:
    with pytest.raises(RemoteError):
        knowing({1: 1}).repair.answer(PayloadKind.KEY_DIGESTS, items)


def test_an_empty_range_is_filled_without_a_request() -> None:
    store = knowing({1: 1, 2: 1})
    answers = store.repair.answer(PayloadKind.RANGE_DIGESTS, [b"", EMPTY * FAN_OUT])
    assert answers == store.repair.documents(store.replica.digest)


def test_a_node_is_asked_for_by_the_beginning_of_its_key_and_a_short_one_names_nobody() -> None:
    store, key = knowing({1: 1, 2: 1}), NODES[1].key
    for name in (key, key[:8]):
        assert store.repair.answer(PayloadKind.GET_WITH_CERTIFICATES, [name]) == store.repair.documents([key])
    for nobody in (key[:7], key + b"0", b"", bytes(8)):
        assert store.repair.answer(PayloadKind.GET_WITH_CERTIFICATES, [nobody]) == []
    assert store.repair.request_nodes([key]) == pack(PayloadKind.GET_WITH_CERTIFICATES, [key])


# Annexes.

ANNEXES = st.sets(st.tuples(st.integers(0, 5), st.integers(0, 30), st.integers(1, 3)), max_size=40)
"""The author, label and counter of each annex."""


def with_annexes(known: dict[int, int], annexes: set[tuple[int, int, int]]) -> DocumentStore:
    made = knowing(known)
    made.accept_documents((annex(*each) for each in annexes), WALL)
    return made


@QUICK
@given(COUNTERS, COUNTERS, ANNEXES, ANNEXES)
def test_annexes_are_repaired_together_with_records(
    left: dict[int, int], right: dict[int, int], ours: set[tuple[int, int, int]], theirs: set[tuple[int, int, int]]
) -> None:
    one, other = with_annexes(left, ours), with_annexes(right, theirs)
    both = merged(one.replica, other.replica)
    for _ in range(3):
        converse(one, other)
    assert one.replica == other.replica == both


def test_one_lost_annex_of_many_is_found_and_comes_alone() -> None:
    known = {number: 1 for number in range(len(NODES))}
    annexes = {(number, label, 2) for number in range(5) for label in range(100)}
    one, other = with_annexes(known, annexes), with_annexes(known, annexes - {(3, 42, 2)})
    for sender, receiver in ((one, other), (other, one)):
        sender, receiver = sender.fork(), receiver.fork()
        overhead, documents, _ = converse(sender, receiver)
        assert sender.replica == receiver.replica
        assert documents < 3 * len(NODES[3].annex("label 42", 2).raw + NODES[3].record().raw)
        assert overhead < 3000


def test_an_empty_replica_gets_annexes_after_everything_else() -> None:
    made = with_annexes({0: 1, 1: 1}, {(0, 1, 2), (1, 1, 2)})
    of_members, _ = made.repair.full_state((), made.replica.records)
    sent = [raw for payload in of_members for raw in unpack(payload)[1]]
    annexes = {NODES[number].annex("label 1", 2).raw for number in (0, 1)}
    assert set(sent[-2:]) == annexes


@pytest.mark.parametrize("kind", [PayloadKind.GET_OTHER_DOCUMENTS, PayloadKind.GET_OTHER_ANNEXES])
@pytest.mark.parametrize(
    "items",
    [[], [b""], [bytes(32)], [bytes(31), b""], [bytes(32), b"1234567"], [bytes(32), bytes(8 * MAX_ANNEXES + 8)]],
)
def test_a_malformed_list_of_annexes_is_refused(kind: PayloadKind, items: list[bytes]) -> None:
    with pytest.raises(RemoteError):
        knowing({1: 1}).repair.answer(kind, items)


def test_a_claim_of_unknown_annexes_causes_one_request_and_a_finite_answer() -> None:
    store = with_annexes({1: 1}, {(1, 1, 2)})
    answers = store.repair.answer(PayloadKind.GET_OTHER_DOCUMENTS, [NODES[1].key, bytes(8 * 5)])
    assert [unpack(answer)[0] for answer in answers] == [PayloadKind.DOCUMENTS, PayloadKind.GET_OTHER_ANNEXES]
    assert (
        store.repair.answer(PayloadKind.GET_OTHER_ANNEXES, [NODES[1].key, NODES[1].annex("label 1", 2).hash[:8]]) == []
    )
