"""The membership core: which documents it stores, announces and passes on, and how much a member can request."""

from collections.abc import Callable
from random import Random

import pytest

from actors.membership import loading, repair_sessions
from actors.membership.core import Membership
from actors.membership.state_transfer import PartHeader
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.introduction import introduction_payload
from smeg.crdt.range_digest import EMPTY
from smeg.crdt.reused_counters import ALARM_SECONDS, COUNTER_SKIP
from smeg.documents.annexes import seal_annex
from smeg.documents.keys import possession_proof, x25519_public
from smeg.documents.records import OwnRecord, read_record
from smeg.documents.signing import Document
from smeg.model.timeouts import RUMOUR_WINDOW
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.helpers.builders import VERIFIER, WALL, Node, grant
from tests.membership.cores import MESH, OTHERS, OWN, TALKER, core, received, spread


def test_of_many_records_of_one_author_in_a_window_only_the_newest_is_pushed_on() -> None:
    made = core()
    for counter in range(2, 9):
        record = TALKER.record(counter, OwnRecord(f"name-{counter}"))
        made.handle(received(TALKER, pack(PayloadKind.DOCUMENTS, [record.raw])), 1.0)
        made.settle(1.0)
    out = made.settle(1.0 + RUMOUR_WINDOW)
    payloads = [unpack(message.payload) for message in out if isinstance(message, m.Spread)]
    pushed = [items for kind, items in payloads if kind is PayloadKind.DOCUMENTS]
    newest = TALKER.record(8, OwnRecord("name-8")).raw
    assert pushed
    assert all(items == [newest] for items in pushed)


def test_the_initial_state_is_stored_but_not_spread() -> None:
    made = core()
    newest = TALKER.record(2, OwnRecord("newest"))
    header = PartHeader(EMPTY, index=0, member_parts=1, total=1)
    out = made.handle(received(TALKER, header.with_documents(pack(PayloadKind.DOCUMENTS, [newest.raw]))), 1.0)
    out += [*made.settle(1.0), *made.settle(1.0 + RUMOUR_WINDOW)]
    assert [message.documents for message in out if isinstance(message, m.DocumentsLearned)] == [(newest.raw,)]
    assert not [message for message in out if isinstance(message, m.Spread)]


def test_an_introduction_with_an_empty_digest_is_answered_with_the_whole_state() -> None:
    out = core().handle(introduction_of(OTHERS[0]), 1.0)
    payloads = [unpack(message.payload) for message in out if isinstance(message, m.SendNonMember)]
    assert {kind for kind, _ in payloads} == {PayloadKind.STATE_PART}
    documents = [raw for _, items in payloads for raw in items]
    for node in (OWN, TALKER):
        # Each record directly follows its certificates, so the newcomer knows another member as soon as it has read
        # anything.
        assert documents.index(node.record(1).raw) == documents.index(node.credentials[-1].raw) + 1


def test_a_lone_node_announces_its_first_members_at_once_and_the_rest_later() -> None:
    made, sizes = core(known=[OWN]), []
    for other in OTHERS[:3]:
        out = made.handle(received(other, pack(PayloadKind.DOCUMENTS, other.documents())), 1.0)
        sizes.append([len(message.members) for message in out if isinstance(message, m.MembersChanged)])
    assert sizes == [[2], [], []]
    assert [len(message.members) for message in settled(made, m.MembersChanged)] == [4]


def test_an_expired_record_is_announced_and_adds_no_member() -> None:
    late = MESH.founder("late", given=grant(expires=WALL))
    made = core()
    made.settle(0.0)
    made.handle(received(TALKER, pack(PayloadKind.DOCUMENTS, late.documents())), 1.0)
    (announced,) = (message for message in made.settle(1.0) if isinstance(message, m.MembersChanged))
    assert set(announced.members) == {node.key for node in (OWN, TALKER, *OTHERS)}
    assert announced.expired == {late.key}


@pytest.mark.parametrize("at_once", [1, 7, 512])
def test_stored_documents_count_in_any_order_and_batch_size(at_once: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loading, "LOAD_BATCH", at_once)
    whole = core(reverse=False)
    assert core(reverse=True).store.replica == whole.store.replica
    assert len(whole.store.roster.members) == 12


def introduction_of(node: Node) -> m.Received:
    """The request of a member that has no documents but its own."""
    payload = introduction_payload(EMPTY, node.certificates, read_record(node.record(1)))
    return m.Received(MESH.id, m.Channel.JOIN, None, x25519_public(node.curve), payload)


def repair_request_of(node: Node) -> m.Received:
    return received(node, pack(PayloadKind.GET_WITH_CERTIFICATES, [other.key for other in OTHERS]))


@pytest.mark.parametrize("request_of", [introduction_of, repair_request_of])
def test_the_answers_to_one_member_are_rate_limited(
    request_of: Callable[[Node], m.Received], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(repair_sessions, "RESPONSE_BURST", 40_000.0)
    monkeypatch.setattr(repair_sessions, "RESPONSE_RATE", 100.0)
    made = core()

    def answer_bytes(sender: Node, now: float) -> int:
        return sum(len(message.payload) for message in made.handle(request_of(sender), now))

    assert 0 < sum(answer_bytes(TALKER, 1.0) for _ in range(10)) <= 40_000
    assert answer_bytes(OTHERS[0], 1.0) > 0, "others are served as before"
    assert answer_bytes(TALKER, 500.0) > 0, "and later so is the member that asked too much"


def test_an_eviction_goes_to_the_evicted_node_and_its_member_is_announced_as_gone() -> None:
    made, evicted = core(), OTHERS[0]
    eviction = MESH.evict(evicted)
    out = made.handle(received(TALKER, pack(PayloadKind.DOCUMENTS, [eviction.raw])), 1.0)
    (notice,) = [message for message in out if isinstance(message, m.SendNonMember)]
    assert notice.to == x25519_public(evicted.curve)
    assert unpack(notice.payload) == (PayloadKind.DOCUMENTS, [MESH.admin.raw, eviction.raw])
    (announced,) = settled(made, m.MembersChanged)
    assert evicted.key not in announced.members
    assert announced.gone == ((evicted.key, "evict"),)


def learned(made: Membership, *documents: Document) -> list[m.DocumentsLearned]:
    out = made.handle(received(TALKER, pack(PayloadKind.DOCUMENTS, [document.raw for document in documents])), 1.0)
    return [message for message in out if isinstance(message, m.DocumentsLearned)]


def test_a_document_that_its_own_message_replaces_is_not_saved() -> None:
    first, second = OTHERS[0].leave(2), OTHERS[0].leave(3)
    assert learned(core(), first, second) == [m.DocumentsLearned(MESH.id, (second.raw,), (first.hash,))]


def test_a_countersignature_is_saved_before_the_admitted_node_has_a_record() -> None:
    """Otherwise a restart would give the use of the token away a second time."""
    made, invite = core(), MESH.invite("one")
    made.handle(m.MayAdmit(MESH.id, OWN.credential), 1.0)
    joiner = MESH.joined("joiner", invite, OWN)
    certificate = joiner.credentials[-2].raw
    proof = possession_proof(joiner.wireguard, x25519_public(OWN.curve), certificate)
    request = pack(PayloadKind.JOIN_REQUEST, [invite.document.raw, certificate, proof])
    made.handle(m.Received(MESH.id, m.Channel.JOIN, None, x25519_public(joiner.curve), request), 1.0)
    assert [each.documents for each in settled(made, m.DocumentsLearned)] == [tuple(joiner.certificates[-3:])]


def test_an_own_document_goes_to_the_neighbour_whose_news_it_is_sent_with() -> None:
    made = core(known=(OWN, TALKER))
    spread(made, TALKER, TALKER.record(2))
    spread(made, TALKER, TALKER.record(3))
    own = OWN.record(2)
    made.handle(m.Publish(MESH.id, (own.raw,)), 1.0)
    (pushed,) = settled(made, m.Spread)
    assert pushed.to == (TALKER.key,)
    assert own.raw in unpack(pushed.payload)[1]


# Annexes.


def settled[A](made: Membership, kind: type[A]) -> list[A]:
    return [message for message in made.settle(2.0) if isinstance(message, kind)]


def test_an_annex_is_pushed_on_at_once_and_announced() -> None:
    made = core()
    annex = TALKER.annex("offer", 2)
    (pushed,) = spread(made, TALKER, annex)
    assert TALKER.key not in pushed.to
    assert unpack(pushed.payload) == (PayloadKind.DOCUMENTS, [annex.raw])
    out = list(made.settle(1.0))
    (changed,) = [message for message in out if isinstance(message, m.FactsChanged)]
    assert {label: each.raw for label, each in changed.facts.annexes[TALKER.key].items()} == {"offer": annex.raw}
    assert [message for message in out if isinstance(message, m.DigestChanged)]
    assert not [message for message in out if isinstance(message, m.MembersChanged)]


def test_a_known_annex_is_neither_spread_nor_announced_again() -> None:
    made = core()
    annex = TALKER.annex("offer", 2)
    spread(made, TALKER, annex)
    made.settle(1.0)
    assert spread(made, OTHERS[0], annex, now=2.0) == []
    assert [type(message) for message in made.settle(2.0)] == [m.DigestChanged]


def test_annexes_of_one_author_are_pushed_on_together_each_label_by_its_newest() -> None:
    made = core()
    spread(made, TALKER, TALKER.record(2))
    documents = [TALKER.annex("a", 3), TALKER.annex("b", 4), TALKER.annex("a", 5), TALKER.record(6)]
    for document in documents:
        assert spread(made, TALKER, document) == []
    out = made.settle(1.0 + RUMOUR_WINDOW)
    (pushed,) = [message for message in out if isinstance(message, m.Spread)]
    assert set(unpack(pushed.payload)[1]) == {document.raw for document in documents[1:]}


def test_a_snapshot_of_annexes_shares_what_did_not_change() -> None:
    made = core()
    spread(made, TALKER, TALKER.annex("a", 2), OTHERS[0].annex("a", 2))
    (first,) = settled(made, m.FactsChanged)
    spread(made, TALKER, TALKER.annex("b", 3), now=2.0)
    (second,) = settled(made, m.FactsChanged)
    assert set(first.facts.annexes[TALKER.key]) == {"a"}
    assert set(second.facts.annexes[TALKER.key]) == {"a", "b"}
    assert second.facts.annexes[OTHERS[0].key] is first.facts.annexes[OTHERS[0].key]


def test_new_annexes_are_saved_and_replaced_or_voided_ones_are_deleted() -> None:
    made = core()
    first, second, third = TALKER.annex("a", 2), TALKER.annex("a", 3), TALKER.annex("b", 4)
    assert learned(made, first, third) == [m.DocumentsLearned(MESH.id, (first.raw, third.raw))]
    assert learned(made, second) == [m.DocumentsLearned(MESH.id, (second.raw,), (first.hash,))]
    (last,) = learned(made, TALKER.record(5, OwnRecord("talker", floor=5)))
    assert {second.hash, third.hash} < set(last.obsolete)


def test_annexes_that_were_on_disk_are_announced_at_the_start() -> None:
    annex = TALKER.annex("a", 2)
    made = Membership(
        MESH.id,
        OWN.key,
        OWN.identity,
        OWN.curve,
        DocumentStore(MESH.id, VERIFIER),
        Random(1),
        lambda: WALL,
        1e6,
        (annex.raw, *OWN.documents(), *TALKER.documents()),
    )
    (announced,) = [message for message in made.begin(0.0) if isinstance(message, m.FactsChanged)]
    assert announced.facts.annexes[TALKER.key]["a"].raw == annex.raw


def test_an_annex_that_is_refused_is_counted_and_not_passed_on() -> None:
    made = core()
    forged = seal_annex(MESH.id, TALKER.key, "a", 2, b"body", OTHERS[0].identity)
    assert made.handle(received(TALKER, pack(PayloadKind.DOCUMENTS, [forged.raw])), 1.0) == []
    assert settled(made, m.FactsChanged) == []
    assert made.store.refused == {"bad-signature": 1}


def test_an_alarm_about_two_documents_with_one_counter_is_over_when_no_other_comes() -> None:
    def deliver_record(name: str, counter: int, now: float) -> list[object]:
        return made.handle(
            received(TALKER, pack(PayloadKind.DOCUMENTS, [TALKER.record(counter, OwnRecord(name)).raw])), now
        )

    def codes(now: float) -> list[str]:
        made.settle(now)
        return [problem.code for problem in made.problems()]

    made = core()
    for counter, now in ((5, 1.0), (6, 500.0)):
        deliver_record("one", counter, now)
        deliver_record("two", counter, now)
        assert codes(now) == ["double-counter"]
    assert codes(1.0 + ALARM_SECONDS) == ["double-counter"], "there was another"
    assert codes(500.0 + ALARM_SECONDS) == []


def test_that_alarm_is_over_at_once_when_one_of_the_two_daemons_has_given_way() -> None:
    made, codes = core(), []
    for name, counter in (("one", 5), ("two", 5), ("one", 6), ("one", 5 + COUNTER_SKIP)):
        made.handle(received(TALKER, pack(PayloadKind.DOCUMENTS, [TALKER.record(counter, OwnRecord(name)).raw])), 1.0)
        made.settle(1.0)
        codes.append([problem.code for problem in made.problems()])
    assert codes == [[], ["double-counter"], ["double-counter"], []]
