"""The documents by which an admin forgets members, and what other nodes make of them."""

import pytest

from smeg.crdt.roster import Verdict
from smeg.documents.admin_documents import seal_forgotten_records
from smeg.documents.records import MAX_LIST_ENTRIES
from tests.helpers.builders import WALL, MadeMesh, NodeStore, record_of, secret

MESH = MadeMesh("forgetting")
FOUNDER = MESH.founder()
INVITE = MESH.invite("workers", uses=10)
DEAD = MESH.joined("dead", INVITE, FOUNDER)
FORGETTING = seal_forgotten_records(MESH.id, MESH.admin, MESH.admin_seed, [record_of(DEAD.record())], WALL).raw


def test_the_order_of_the_documents_does_not_matter_and_a_newer_record_brings_the_node_back() -> None:
    messages = [DEAD.documents(), [MESH.admin.raw, FORGETTING]]
    for order in (messages, messages[::-1]):
        store = NodeStore(MESH.id)
        for documents in order:
            store.take(documents)
        assert store.fork().roster.verdict(DEAD.key, WALL) is Verdict.FORGOTTEN
        assert list(store.roster.forgotten) == [DEAD.key]
        assert not store.roster.removals.is_invite_void(INVITE.document.hash)
        store.take([DEAD.record(2).raw])
        assert DEAD.key in store.members
        assert not store.roster.forgotten


def test_only_an_admin_can_forget() -> None:
    store = NodeStore(MESH.id)
    forged = seal_forgotten_records(MESH.id, MESH.admin, secret("other"), [record_of(DEAD.record())], WALL)
    store.take([*DEAD.documents(), forged.raw])
    assert DEAD.key in store.members


@pytest.mark.long
def test_a_full_list_fits_into_a_document() -> None:
    records = [record_of(DEAD.record(counter)) for counter in range(1, MAX_LIST_ENTRIES + 1)]
    store = NodeStore(MESH.id)
    store.take([*DEAD.documents(), seal_forgotten_records(MESH.id, MESH.admin, MESH.admin_seed, records, WALL).raw])
    assert list(store.roster.forgotten) == [DEAD.key]
