"""Members that sign documents without end, and a token that is used without end. What is verified and kept of them is
limited, and all replicas keep the same."""

from functools import cache
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from smeg import messages as m
from smeg.crdt import chain
from smeg.crdt.chain import EXTRA_CREDENTIALS
from smeg.crdt.document_store import RECORDS_BURST
from smeg.crdt.roster import Verdict
from smeg.documents.admin_documents import confirmation_part, seal_confirmation, seal_expired_tokens
from smeg.documents.verifier import Verifier
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.helpers.builders import DAY, WALL, MadeMesh, Node, NodeStore
from tests.membership import cores

MESH = MadeMesh("flood")
FOUNDER = MESH.founder()
MOST = 2 + EXTRA_CREDENTIALS


@cache
def users() -> tuple[Node, ...]:
    """More users of one token than are kept. Some of them have admitted others."""
    invite, found = MESH.invite("flood"), [FOUNDER]
    for number in range(MOST + 12):
        by = found[number // 3] if number % 4 == 0 else FOUNDER
        found.append(MESH.joined(f"user {number}", invite, by, serial=1 + number * 7 % 40, proven=False))
    return tuple(found[1:])


def exchanged(*stores: NodeStore) -> None:
    for _ in range(4):
        for store in stores:
            for other in stores:
                if other is not store:
                    store.take(other.everything())


@pytest.mark.slow
@pytest.mark.parametrize("confirmed", [False, True])
@pytest.mark.parametrize("seed", range(3))
def test_replicas_keep_the_same_users_whatever_arrived_first(seed: int, confirmed: bool) -> None:
    random = Random(seed)
    stores = NodeStore(MESH.id), NodeStore(MESH.id), NodeStore(MESH.id)
    some = users()[5], users()[-1]
    for store in stores:
        store.take(FOUNDER.documents())
        known = random.sample(users(), len(users()) - random.randint(0, 5))
        for node in known:
            store.take(node.documents())
        if confirmed:
            store.take([document.raw for document in MESH.confirm(some)])
            store.take(raw for node in some for raw in node.documents())
    exchanged(*stores)
    first, *others = stores
    assert all(store.replica == first.replica and store.members == first.members for store in others)
    assert all(store.replica.digest.of() == first.replica.digest.of() for store in others)
    assert len(first.replica.records) <= 1 + MOST + len(some)
    if confirmed:
        assert all(first.roster.verdict(node.key, WALL) is Verdict.MEMBER for node in some)


@pytest.mark.slow
@settings(max_examples=40, deadline=None)
@given(
    st.lists(st.tuples(st.integers(0, 1), st.integers(0, 20), st.integers(1, 4)), min_size=6, max_size=16), st.randoms()
)
def test_replicas_become_equal_whoever_vouches_for_whom(plan: list[tuple[int, int, int]], random: Random) -> None:
    """Each entry of the plan is a node: its token, the node that has admitted it, and its serial number. An admin
    confirms some nodes, and later only a part of them. The room is smaller than usual, so that few nodes fill it."""
    invites, nodes = (MESH.invite("left"), MESH.invite("right")), [FOUNDER]
    for number, (invite, by, serial) in enumerate(plan):
        nodes.append(MESH.joined(f"node {number}", invites[invite], nodes[by % len(nodes)], serial, proven=False))
    confirmed = random.sample(nodes[1:], random.randint(0, 4))
    lists = MESH.confirm(confirmed, 1), MESH.confirm([*confirmed[:1], *in_the_same_lists(confirmed[1:])], 2)
    messages = [*(node.documents() for node in nodes), *([MESH.admin.raw, *(d.raw for d in each)] for each in lists)]
    stores = NodeStore(MESH.id), NodeStore(MESH.id), NodeStore(MESH.id)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(chain, "EXTRA_CREDENTIALS", 1)
        for store in stores:
            for documents in random.sample(messages, random.randint(0, len(messages))):
                store.take(documents)
        exchanged(*stores)
    assert all(each.replica == stores[0].replica and each.members == stores[0].members for each in stores)


def in_the_same_lists(nodes: list[Node]) -> list[Node]:
    """Other nodes that are confirmed in the same lists as these, so that their lists replace those."""
    return [
        next(other for other in users() if confirmation_part(other.key) == confirmation_part(node.key))
        for node in nodes
    ]


def test_a_member_that_was_flooded_with_certificates_alone_passes_them_to_one_that_disagrees() -> None:
    invite, flooded, other = cores.MESH.invite("bare"), cores.core(), cores.core(own=cores.TALKER)
    guest = cores.MESH.joined("guest", invite, cores.OWN, serial=9, proven=False)
    other.store.accept_documents(guest.documents(), WALL)
    for number in range(MOST):
        made_up = cores.MESH.joined(f"made up {number}", invite, cores.OWN, serial=1, proven=False)
        flooded.store.accept_documents(made_up.certificates, WALL)
    offer = cores.received(cores.TALKER, pack(PayloadKind.DOCUMENTS, guest.documents()))
    for answer in flooded.handle(offer, 1.0):
        if isinstance(answer, m.SendMember):
            other.store.accept_documents(unpack(answer.payload)[1], WALL, 1.0)
    assert other.store.replica == flooded.store.replica
    assert flooded.handle(offer, 1.1) == [], "but not again at once"


def test_the_earliest_users_of_a_flooded_token_stay() -> None:
    invite, store = MESH.invite("another"), NodeStore(MESH.id)
    nodes = [MESH.joined(f"other {number}", invite, FOUNDER, serial=number, proven=False) for number in range(MOST + 5)]
    for node in nodes[::-1]:
        store.take(node.documents())
    assert set(store.replica.records) == {node.key for node in nodes[:MOST]}
    anew = NodeStore(MESH.id)
    anew.take(store.everything())
    assert anew.replica == store.replica


def test_a_certificate_stays_on_disk_while_one_of_its_countersignatures_stays() -> None:
    invite, store = MESH.invite("twice"), NodeStore(MESH.id)
    twice = [MESH.joined("admitted twice", invite, FOUNDER, serial=9, at=at, proven=False) for at in (WALL, WALL + 1)]
    earlier = [MESH.joined(f"early {number}", invite, FOUNDER, proven=False) for number in range(MOST - 1)]
    deleted = [digest for node in (*twice, *earlier) for digest in store.take(node.certificates).obsolete]
    (displaced,) = (node.credential for node in twice if node.credential not in store.chain)
    assert deleted == [displaced]


@pytest.mark.slow
def test_of_many_records_and_annexes_of_one_author_only_the_newest_are_verified() -> None:
    store = NodeStore(MESH.id, Verifier())
    store.take(FOUNDER.documents())
    records = [FOUNDER.record(counter).raw for counter in range(2, 400)]
    annexes = [FOUNDER.annex("x", counter).raw for counter in range(2, 1002)]
    for documents in (records, annexes):
        before = store.verifier.uncached_signature_checks
        for _ in range(2):
            store.take(documents)
        assert store.verifier.uncached_signature_checks == before + 1
    assert store.replica.records[FOUNDER.key].document.raw == records[-1]
    assert [annex.raw for annex in store.replica.sorted_annexes(FOUNDER.key)] == [annexes[-1]]


def test_a_node_that_signs_records_without_pause_is_slowed_down_and_others_are_not() -> None:
    store, victim = NodeStore(MESH.id), MESH.founder("victim")
    for node in (FOUNDER, victim):
        store.take(node.documents())
    for counter in range(2, 60):
        raw = victim.record(counter).raw
        forged = raw[:40] + bytes([raw[40] ^ 1]) + raw[41:]
        assert store.store.accept_documents([forged], WALL, 0.0).changed == {}
    assert store.store.accept_documents([victim.record(60).raw], WALL, 0.0).changed, (
        "forgeries in its name do not count"
    )
    taken = [
        counter
        for counter in range(2, 100)
        if store.store.accept_documents([FOUNDER.record(counter).raw], WALL, 0.0).changed
    ]
    assert len(taken) == RECORDS_BURST
    assert store.store.accept_documents([victim.record(61).raw], WALL, 0.0).changed, "others are not slowed down"
    assert store.store.accept_documents([FOUNDER.record(100).raw], WALL, 1.0).changed, "it may go on later"


def test_users_beyond_the_limit_are_dropped_when_their_confirmation_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(chain, "EXTRA_CREDENTIALS", 0)
    invite, store = MESH.invite("confirmed"), NodeStore(MESH.id)
    nodes = [MESH.joined(f"user {serial}", invite, FOUNDER, serial, proven=False) for serial in (1, 2, 3)]
    store.take([*FOUNDER.documents(), *(each.raw for each in MESH.confirm(nodes[2:]))])
    for node in nodes:
        store.take(node.documents())
    assert all(node.key in store.replica.records for node in nodes)
    store.take([seal_confirmation(MESH.id, MESH.admin, MESH.admin_seed, confirmation_part(nodes[2].key), 2, []).raw])
    assert [node.key in store.replica.records for node in nodes] == [True, True, False]


def test_a_member_gets_the_users_of_an_overused_token_only_now_and_then(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(chain, "EXTRA_CREDENTIALS", 0)
    invite = cores.MESH.invite("overused")
    *kept, excess = (cores.MESH.joined(f"user {serial}", invite, cores.OWN, serial) for serial in (1, 2, 3))
    made = cores.core(known=(cores.OWN, cores.TALKER, *kept))
    offer = cores.received(cores.TALKER, pack(PayloadKind.DOCUMENTS, excess.documents()))
    answers = [made.handle(offer, now) for now in (1.0, 2.0, 3600.0)]
    assert [any(isinstance(each, m.SendMember) for each in answer) for answer in answers] == [True, False, True]


def test_an_unused_invitation_is_dropped_once_its_admin_has_retired_it() -> None:
    old, new = (MESH.invite(str(days), deadline=WALL + days * DAY).document for days in (1, 3))
    store, cutoff = NodeStore(MESH.id), WALL + 2 * DAY
    retirement = seal_expired_tokens(MESH.id, MESH.admin, MESH.admin_seed, cutoff, cutoff, (), cutoff)
    store.take([*FOUNDER.documents(), old.raw, new.raw, retirement.raw])
    assert store.store.drop_retired_tokens(cutoff).obsolete == [old.hash]
