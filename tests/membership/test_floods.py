"""Members that sign documents without end, and a token that is used without end. What is verified and kept of them is
limited, and all replicas keep the same."""

from __future__ import annotations

from functools import cache
from random import Random

import pytest

from smeg.documents.verifier import Verifier
from smeg.membership.chain import USES_SLACK
from smeg.membership.ledger import RECORDS_BURST
from smeg.membership.roster import Verdict
from tests.builders import WALL, MadeMesh, Node, NodeLedger

MESH = MadeMesh("flood")
FOUNDER = MESH.founder()
MOST = 2 + USES_SLACK


@cache
def users() -> tuple[Node, ...]:
    """More users of one token than are kept. Some of them have admitted others."""
    invite, found = MESH.invite("flood"), [FOUNDER]
    for number in range(MOST + 12):
        by = found[number // 3] if number % 4 == 0 else FOUNDER
        found.append(MESH.joined(f"user {number}", invite, by, serial=1 + number * 7 % 40, proven=False))
    return tuple(found[1:])


def exchanged(*ledgers: NodeLedger) -> None:
    for _ in range(4):
        for ledger in ledgers:
            for other in ledgers:
                if other is not ledger:
                    ledger.take(other.everything())


@pytest.mark.parametrize("confirmed", [False, True])
@pytest.mark.parametrize("seed", range(3))
def test_replicas_keep_the_same_users_whatever_arrived_first(seed: int, confirmed: bool) -> None:
    random = Random(seed)
    ledgers = NodeLedger(MESH.id), NodeLedger(MESH.id), NodeLedger(MESH.id)
    some = users()[5], users()[-1]
    for ledger in ledgers:
        ledger.take(FOUNDER.documents())
        known = random.sample(users(), len(users()) - random.randint(0, 5))
        for node in known:
            ledger.take(node.documents())
        if confirmed:
            ledger.take([document.raw for document in MESH.confirm(some)])
            ledger.take(raw for node in some for raw in node.documents())
    exchanged(*ledgers)
    first, *others = ledgers
    assert all(ledger.replica == first.replica and ledger.members == first.members for ledger in others)
    assert all(ledger.replica.digest.of() == first.replica.digest.of() for ledger in others)
    assert len(first.replica.records) <= 1 + MOST + len(some)
    if confirmed:
        assert all(first.roster.verdict(node.key, WALL) is Verdict.MEMBER for node in some)


def test_the_earliest_users_of_a_flooded_token_stay() -> None:
    invite, ledger = MESH.invite("another"), NodeLedger(MESH.id)
    nodes = [MESH.joined(f"other {number}", invite, FOUNDER, serial=number, proven=False) for number in range(MOST + 5)]
    for node in nodes[::-1]:
        ledger.take(node.documents())
    assert set(ledger.replica.records) == {node.key for node in nodes[:MOST]}
    anew = NodeLedger(MESH.id)
    anew.take(ledger.everything())
    assert anew.replica == ledger.replica


def test_of_many_records_and_annexes_of_one_author_only_the_newest_are_verified() -> None:
    ledger = NodeLedger(MESH.id, Verifier())
    ledger.take(FOUNDER.documents())
    records = [FOUNDER.record(counter).raw for counter in range(2, 400)]
    annexes = [FOUNDER.annex("x", counter).raw for counter in range(2, 1002)]
    for documents in (records, annexes):
        verified = ledger.verifier.verified
        for _ in range(2):
            ledger.take(documents)
        assert ledger.verifier.verified == verified + 1
    assert ledger.replica.records[FOUNDER.key].document.raw == records[-1]
    assert [annex.raw for annex in ledger.replica.sorted_annexes(FOUNDER.key)] == [annexes[-1]]


def test_a_node_that_signs_records_without_pause_is_slowed_down_and_others_are_not() -> None:
    ledger, victim = NodeLedger(MESH.id), MESH.founder("victim")
    for node in (FOUNDER, victim):
        ledger.take(node.documents())
    for counter in range(2, 60):
        raw = victim.record(counter).raw
        forged = raw[:40] + bytes([raw[40] ^ 1]) + raw[41:]
        assert ledger.ledger.accept_documents([forged], WALL, 0.0).changed == {}
    assert ledger.ledger.accept_documents([victim.record(60).raw], WALL, 0.0).changed, (
        "forgeries in its name do not count"
    )
    taken = [
        counter
        for counter in range(2, 100)
        if ledger.ledger.accept_documents([FOUNDER.record(counter).raw], WALL, 0.0).changed
    ]
    assert len(taken) == RECORDS_BURST
    assert ledger.ledger.accept_documents([victim.record(61).raw], WALL, 0.0).changed, "others are not slowed down"
    assert ledger.ledger.accept_documents([FOUNDER.record(100).raw], WALL, 1.0).changed, "it may go on later"
