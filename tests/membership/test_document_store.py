"""The ledger: a fork behaves like a separate ledger, and needs very little memory."""

import tracemalloc
from collections.abc import Iterable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt.document_store import MAX_AUTHORS, DocumentStore
from smeg.crdt.roster import Roster
from smeg.util.replacing import replace
from smeg.wire.payloads import MAX_PAYLOAD, unpack
from tests.helpers.builders import DAY, QUICK, VERIFIER, WALL, MadeMesh, NodeStore, grant
from tests.membership.universe import universe

MESH = MadeMesh("ledger")
FOUNDER = MESH.founder()
ORDERS = st.lists(st.sampled_from(range(len(universe().statements))), max_size=25)
CREDENTIALS = list(universe().by_credential())
INVITES = {node.invite.document.hash for node in universe().nodes if node.invite is not None}


def taken(made: NodeStore, order: Iterable[int]) -> NodeStore:
    for index in order:
        document, credentials = universe().statements[index]
        made.take([*credentials, document.raw])
    return made


def same(one: NodeStore, other: NodeStore) -> None:
    """Check that two ledgers give the same answer to every question."""
    assert one.replica == other.replica
    assert list(one.replica) == list(other.replica)
    assert one.replica.digest.of() == other.replica.digest.of()
    assert one.everything() == other.everything()
    assert list(one.members.items()) == list(other.members.items())
    assert one.roster.expired == other.roster.expired
    assert list(one.roster.quarantined.items()) == list(other.roster.quarantined.items())
    for node in one.replica:
        assert one.roster.verdict(node, WALL) == other.roster.verdict(node, WALL)
    for key in CREDENTIALS:
        assert one.chain.certified(key) == other.chain.certified(key)
    for invite in INVITES:
        assert one.chain.users(invite) == other.chain.users(invite)
        assert one.roster.removals.is_invite_void(invite) == other.roster.removals.is_invite_void(invite)
    assert one.store.repair.opening() == other.store.repair.opening()
    assert one.store.repair.documents(one.replica) == other.store.repair.documents(other.replica)


def fresh() -> NodeStore:
    return NodeStore(universe().mesh.id)


@QUICK
@given(ORDERS, ORDERS, ORDERS, ORDERS)
def test_forks_that_changed_are_what_stores_from_scratch_are(
    base: list[int], ours: list[int], theirs: list[int], later: list[int]
) -> None:
    origin = taken(fresh(), base)
    fork = origin.fork()
    same(origin, fork)
    taken(origin, ours)
    same(fork, taken(fresh(), base))
    taken(fork, theirs)
    third = taken(fork.fork(), later)
    same(origin, taken(fresh(), [*base, *ours]))
    same(fork, taken(fresh(), [*base, *theirs]))
    same(third, taken(fresh(), [*base, *theirs, *later]))


@QUICK
@given(ORDERS, ORDERS, st.integers(-20, 20))
def test_a_fork_expires_members_on_its_own(base: list[int], later: list[int], move: int) -> None:
    origin = taken(fresh(), base)
    fork = origin.fork()
    fork.roster.expire(WALL + move)
    same(origin, taken(fresh(), base))
    taken(fork, later)
    anew = Roster(fork.mesh, fork.replica, fork.chain)
    anew.update(fork.replica, WALL)
    fork.roster.update(fork.replica, WALL)
    assert fork.members == anew.members


@pytest.mark.slow
def test_a_fork_of_a_large_document_store_is_small_and_so_is_what_one_change_adds() -> None:
    invite = MESH.invite("crowd", uses=300)
    crowd = [MESH.joined(f"crowd {index}", invite, FOUNDER, proven=False) for index in range(300)]
    origin = DocumentStore(MESH.id, VERIFIER)
    origin.accept_documents((raw for node in crowd for raw in node.documents()), WALL)
    origin.replica.digest.of()
    newer = crowd[7].record(2).raw
    VERIFIER.read(newer)
    assert len(origin.roster.members) == 301 - 1
    origin.fork().accept_documents([newer], WALL)
    tracemalloc.start()
    forks = [origin.fork() for _ in range(100)]
    each = tracemalloc.get_traced_memory()[0] / len(forks)
    for fork in forks:
        fork.accept_documents([newer], WALL)
        assert len(fork.roster.members) == 300
        fork.replica.digest.of()
    changed = tracemalloc.get_traced_memory()[0] / len(forks)
    tracemalloc.stop()
    assert each < 3 * 1024
    assert changed < 12 * 1024
    assert {fork.roster.members[crowd[7].key].record.counter for fork in forks} == {2}
    assert origin.roster.members[crowd[7].key].record.counter == 1


@pytest.mark.slow
def test_every_payload_of_a_repair_can_be_used_when_those_before_it_were() -> None:
    """Otherwise a node certificate could arrive without its countersignature. It would be forgotten, and everything
    that depends on it would be requested again."""
    invite = MESH.invite("line", uses=200)
    made, node = NodeStore(MESH.id), FOUNDER
    for index in range(200):
        node = MESH.joined(f"line {index}", invite, replace(node, credentials=node.credentials[-1:]), proven=False)
        made.take([*FOUNDER.certificates, *node.certificates, node.record().raw])
    payloads = made.store.repair.documents(made.replica)
    assert len(payloads) > 2
    assert all(len(payload) <= MAX_PAYLOAD for payload in payloads)
    joiner = NodeStore(MESH.id)
    for payload in payloads:
        assert not joiner.take(unpack(payload)[1]).incomplete
    same(made, joiner)


def test_the_members_of_a_document_store_are_one_table_until_they_change() -> None:
    made = NodeStore(MESH.id)
    made.take(FOUNDER.documents())
    before, fork = made.members, made.fork()
    made.take(FOUNDER.documents())
    assert made.members is before
    assert fork.members is before
    other = MESH.founder("other", given=grant(expires=WALL + DAY))
    made.take(other.documents())
    assert list(made.members) == sorted([FOUNDER.key, other.key])
    assert list(before) == list(fork.members) == [FOUNDER.key]


def test_the_rate_of_an_author_is_forgotten_when_it_has_been_quiet() -> None:
    invite = MESH.invite("authors", uses=40)
    authors = [MESH.joined(f"author {index}", invite, FOUNDER) for index in range(40)]
    made = NodeStore(MESH.id)
    for author in authors:
        made.store.accept_documents(author.documents(), WALL, 0.0)
    rates = made.store._record_rates
    assert len(rates) == 0, "the first record of a node is not limited"
    made.store.accept_documents([author.record(2).raw for author in authors], WALL, 0.0)
    assert len(rates) == 40 <= MAX_AUTHORS
    made.store.accept_documents([FOUNDER.record(1).raw, authors[0].record(3).raw], WALL, 10.0)
    made.store.accept_documents([FOUNDER.record(2).raw], WALL, 20.0)
    assert len(rates) == 1, "only that of the last author"


def test_certificates_that_were_renewed_are_forgotten_unless_they_are_ancestors_of_others() -> None:
    node = MESH.joined("node", MESH.invite("node"), FOUNDER)
    admitted = MESH.joined("admitted", MESH.invite("admitted"), node)
    made = NodeStore(MESH.id)
    made.take([*FOUNDER.documents(), *node.documents(), *admitted.documents()])
    known = len(made.chain.documents())
    for year in range(9):
        renewed = MESH.renewed(node, expires=WALL + (year + 400) * DAY, at=WALL + year)
        made.take(renewed.documents(counter=year + 2))
        assert len(made.chain.documents()) == known + 1, "the first one has countersigned another node"
    taken = made.take(MESH.renewed(admitted).documents(counter=2))
    assert made.chain.certified(node.credential) is made.chain.certified(admitted.credential) is None
    assert {node.credential, admitted.credential} <= set(taken.obsolete)
    assert set(made.members) == {FOUNDER.key, node.key, admitted.key}


def test_a_use_of_a_token_is_not_given_back_when_the_node_joins_again_with_another() -> None:
    first, second = MESH.invite("first"), MESH.invite("second")
    made = NodeStore(MESH.id)
    made.take([*FOUNDER.documents(), *MESH.joined("node", first, FOUNDER).documents()])
    made.take(MESH.joined("node", second, FOUNDER, serial=2).documents(counter=2))
    assert len(made.chain.users(first.document.hash)) == len(made.chain.users(second.document.hash)) == 1
