"""A node presents its certificates and its record, and gets only what it lacks."""

import pytest

from smeg import messages as m
from smeg.crdt.introduction import introduction_payload
from smeg.documents.admin_documents import seal_forgotten_records
from smeg.documents.keys import x25519_public
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.helpers.builders import WALL, record_of
from tests.membership.cores import MESH, OWN, TALKER, core


def documents_in_answer(made, node, counter=1, certificates=None):
    payload = introduction_payload(
        b"another digest..", certificates or node.certificates, record_of(node.record(counter))
    )
    sender = node.key if node.key in made.store.roster.members else None
    out = made.handle(m.Received(MESH.id, m.Channel.JOIN, sender, x25519_public(node.curve), payload), 1.0)
    return [raw for each in out if isinstance(each, m.SendNonMember) for raw in unpack(each.payload)[1]]


def test_an_unknown_member_gets_all_documents():
    assert OWN.record().raw in documents_in_answer(core(known=[OWN]), TALKER)


@pytest.mark.parametrize("counter", [1, 2])
def test_a_known_member_is_left_to_anti_entropy(counter):
    assert documents_in_answer(core(), TALKER, counter) == []


def test_the_certificates_of_a_known_record_are_not_parsed_again():
    made = core()
    documents_in_answer(made, TALKER, certificates=[b"malformed"])
    assert not made.store.refused


def test_a_forgotten_node_gets_the_document_that_says_so():
    made = core()
    forgetting = seal_forgotten_records(MESH.id, MESH.admin, MESH.admin_seed, [record_of(TALKER.record())], WALL)
    made.store.accept_documents([forgetting.raw], WALL)
    assert forgetting.raw in documents_in_answer(made, TALKER)


def test_a_stranger_cannot_send_documents():
    made = core(known=[OWN])
    payload = pack(PayloadKind.DOCUMENTS, TALKER.documents())
    assert made.handle(m.Received(MESH.id, m.Channel.JOIN, None, x25519_public(TALKER.curve), payload), 1.0) == []
    assert (made.store.refused, list(made.store.roster.members)) == ({"malformed": 1}, [OWN.key])
