"""The checks of the ledger: which documents count, and which are refused under which code, without any other effect."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.admin_documents import seal_evict, seal_leave
from smeg.documents.records import OwnRecord, seal_record
from smeg.documents.signing import Document, Kind, seal
from tests.helpers.builders import QUICK, VERIFIER, WALL, MadeMesh, NodeStore, grant
from tests.membership.universe import universe

MESH = MadeMesh("intake")
FOUNDER = MESH.founder()
INVITE = MESH.invite("many", uses=5)
JOINED = MESH.joined("joined", INVITE, FOUNDER)
EVERYTHING = sorted({raw for document, credentials in universe().statements for raw in (*credentials, document.raw)})


def store() -> NodeStore:
    made = NodeStore(MESH.id)
    made.take([*FOUNDER.documents(2), *JOINED.documents(2)])
    return made


def refused(made: NodeStore, *documents: bytes) -> dict[str, int]:
    """The number of refusals of these documents, by code. Checks that nothing else has changed."""
    before, counted = made.everything(), made.store.refused.copy()
    changes = made.take(documents)
    assert not changes.changed
    assert not changes.certificates
    assert made.everything() == before
    return dict(made.store.refused - counted)


def test_an_accepted_record_is_reported_once_with_its_certificates() -> None:
    made = NodeStore(MESH.id)
    changes = made.take(JOINED.documents())
    assert set(changes.changed) == changes.newly_certified == {JOINED.key}
    assert changes.certificates == JOINED.certificates
    again = made.take(JOINED.documents())
    assert [again.changed, again.certificates, again.newly_certified, again.obsolete] == [{}, [], set(), []]


def test_a_newer_record_makes_the_older_obsolete_and_a_replayed_one_nothing() -> None:
    made = store()
    newer = JOINED.record(7)
    assert made.take([newer.raw]).obsolete == [JOINED.record(2).hash]
    digest = made.replica.digest.of()
    assert refused(made, JOINED.record(2).raw) == {}
    assert made.replica.digest.of() == digest


def test_two_records_with_one_counter_raise_one_alarm_on_every_replica() -> None:
    twins = [JOINED.record(5), JOINED.record(5, OwnRecord("twin"))]
    winners = set()
    for order in (twins, twins[::-1]):
        made = store()
        alarms = [each.problem.code for document in order * 9 for each in made.take([document.raw]).alarms]
        assert alarms == ["double-counter"]
        winners.add(made.members[JOINED.key].record.document.raw)
    assert winners == {min(twins, key=lambda document: document.hash).raw}


def test_a_record_that_its_node_did_not_sign_is_refused() -> None:
    forged = seal_record(MESH.id, OwnRecord("x"), 9, JOINED.credential, FOUNDER.identity, JOINED.key)
    assert refused(store(), forged.raw) == {"bad-signature": 1}


def test_a_record_under_another_nodes_credential_is_refused() -> None:
    borrowed = seal_record(MESH.id, OwnRecord("x"), 9, FOUNDER.credential, JOINED.identity, JOINED.key)
    assert refused(store(), borrowed.raw) == {"wrong-credential": 1}


@pytest.mark.parametrize("absent", JOINED.credentials, ids=lambda document: document.kind.value)
def test_a_record_whose_certificates_are_missing_is_asked_for(absent: Document) -> None:
    made = NodeStore(MESH.id)
    changes = made.take(raw for raw in JOINED.documents() if raw != absent.raw)
    assert changes.incomplete == {JOINED.key}
    assert made.members == {}


def test_only_an_admin_evicts() -> None:
    made = store()
    by_member = seal_evict(MESH.id, FOUNDER.key, 1, MESH.admin, JOINED.identity, frozenset(), "")
    assert refused(made, by_member.raw) == {"bad-signature": 1}
    by_certificate = seal_evict(MESH.id, FOUNDER.key, 1, JOINED.credentials[-1], JOINED.identity, frozenset(), "")
    assert refused(made, by_certificate.raw) == {"malformed": 1}
    by_other = MadeMesh("other")
    assert refused(made, by_other.admin.raw, by_other.evict(FOUNDER).raw) == {"wrong-mesh": 2}


def test_only_the_node_itself_leaves() -> None:
    made = store()
    for_another = seal_leave(MESH.id, FOUNDER.key, 1, 9, JOINED.identity)
    assert refused(made, for_another.raw) == {"bad-signature": 1}
    assert refused(NodeStore(MESH.id), JOINED.leave(5).raw) == {"unknown-node": 1}


def test_a_leave_counts_although_it_comes_before_the_record_in_one_message() -> None:
    made = NodeStore(MESH.id)
    made.take([JOINED.leave(5).raw, *JOINED.documents(4)])
    assert made.members == {}
    made.take([JOINED.record(6).raw])
    assert JOINED.key in made.members


def test_an_evict_of_somebody_unknown_waits_for_it() -> None:
    made = NodeStore(MESH.id)
    made.take([MESH.admin.raw, MESH.evict(JOINED).raw])
    made.take(JOINED.documents())
    assert made.members == {}


def test_one_bad_document_does_not_spoil_the_rest_of_its_message() -> None:
    made = NodeStore(MESH.id)
    made.take([b"", b"x" * 100, *FOUNDER.certificates, bytes(64) + b"{}", FOUNDER.record().raw])
    assert set(made.members) == {FOUNDER.key}
    assert made.store.refused == {"malformed": 2, "unknown-kind": 1}


def test_node_certificates_without_countersignature_are_neither_kept_nor_stored() -> None:
    made = store()
    flood = [MESH.certificate(f"flood {index}", INVITE).raw for index in range(10)]
    assert refused(made, *flood) == {}
    fields = seal_record(
        MESH.id, OwnRecord("x"), 9, MESH.certificate("flood 1", INVITE).hash, JOINED.identity, JOINED.key
    )
    assert refused(made, *flood, fields.raw) == {"no-credential": 1}


def test_a_broader_certificate_is_refused_by_its_name() -> None:
    broad = MESH.joined("broad", INVITE, FOUNDER, given=grant(prefixes=("2001::/16",)))
    assert refused(store(), *broad.documents())["too-broad"] >= 1


def test_a_document_of_a_future_kind_is_refused_alone() -> None:
    body = seal(Kind.RECORD, MESH.id, {}, JOINED.identity).raw.replace(b'"record"', b'"future"')
    assert refused(store(), body) == {"unknown-kind": 1}


@QUICK
@given(st.lists(st.sampled_from(range(len(EVERYTHING))), max_size=60), st.integers(1, 7))
def test_documents_in_any_order_and_any_portions_come_to_the_same_in_the_end(order: list[int], portion: int) -> None:
    """A document that arrived too early to be of use is still known to the other side."""
    made, other = NodeStore(universe().mesh.id), NodeStore(universe().mesh.id)
    for at in range(0, len(order), portion):
        made.take(EVERYTHING[index] for index in order[at : at + portion])
    other.take(EVERYTHING[index] for index in order)
    for _ in range(2):
        made.take(other.everything())
        other.take(made.everything())
    assert made.replica == other.replica
    assert made.members == other.members


@QUICK
@given(st.lists(st.sampled_from(universe().statements), max_size=25))
def test_a_replica_that_is_kept_on_disk_comes_back_the_same(
    order: list[tuple[Document, tuple[bytes, ...]]],
) -> None:
    """It is enough to store the documents that are reported as new, without those that are reported as obsolete."""
    made, disk = NodeStore(universe().mesh.id), dict[bytes, bytes]()
    for document, credentials in order:
        changes = made.take([*credentials, document.raw])
        statements = [s.document.raw for found in changes.changed.values() for s in found]
        for raw in (*changes.certificates, *statements):
            disk[VERIFIER.read(raw).document.hash] = raw
        for obsolete in changes.obsolete:
            del disk[obsolete]
    again = NodeStore(universe().mesh.id)
    again.take(sorted(disk.values()))
    assert again.replica == made.replica
    assert again.members == made.members


@pytest.mark.parametrize("wall", [WALL, WALL + 301 * 24 * 3600])
def test_expiry_depends_on_the_clock_and_deletes_no_record(wall: int) -> None:
    made = NodeStore(MESH.id)
    made.take(JOINED.documents(), wall)
    assert (JOINED.key in made.members) == (wall == WALL)
    assert JOINED.key in made.replica.records
