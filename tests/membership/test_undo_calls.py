"""The undo of an eviction needs the removals of admins in introductions, and the node's own annexes."""

from random import Random

import pytest

from actors.membership.undo_calls import MAX_ASKING_BYTES, Asking, admin_removals, tell
from smeg.crdt.document_store import DocumentStore
from smeg.documents.admin_documents import MAX_RETAINED, seal_admin_removal
from smeg.wire.payloads import MAX_PAYLOAD, unpack
from tests.helpers.builders import VERIFIER, WALL, MadeMesh
from tests.membership.cores import MESH, OWN, TALKER

THIEF, JUNIOR = MESH.deputy("thief", WALL - 20), MESH.deputy("junior", WALL - 10)


def removal(by: MadeMesh, of: MadeMesh, listed: int = 0) -> list[bytes]:
    still_valid = (number.to_bytes(8) * 4 for number in range(listed))
    parts = seal_admin_removal(
        MESH.id, VERIFIER.read(of.admin.raw), by.admin, by.admin_seed, WALL, still_valid, bytes(16)
    )
    return [each.raw for each in (by.admin, *parts)]


def store_with(*documents: bytes) -> DocumentStore:
    store = DocumentStore(MESH.id, VERIFIER)
    store.accept_documents([*OWN.documents(), *TALKER.documents(), *documents], WALL)
    return store


def test_the_removals_that_a_removed_admin_signs_are_left_out() -> None:
    valid = removal(MESH, THIEF)
    assert admin_removals(store_with(*removal(THIEF, JUNIOR), *removal(THIEF, MESH), *valid)) == valid


@pytest.mark.parametrize("order", [1, -1])
def test_only_the_evicted_node_itself_keeps_its_annexes(order: int) -> None:
    for holder in (OWN, TALKER):
        store = store_with(THIEF.admin.raw)
        store.own = holder.key
        for document in (OWN.annex("ipv4"), THIEF.evict(OWN))[::order]:
            store.accept_documents([document.raw], WALL)
        assert (OWN.key in store.replica.annexes) == (holder is OWN)


@pytest.mark.slow
def test_the_largest_removal_is_told_in_parts_and_not_repeated_when_asking() -> None:
    store = store_with(*removal(MESH, THIEF, MAX_RETAINED))
    (call,) = tell(store, OWN.key, [TALKER.key], Random(1))
    receiver = store_with()
    for payload in call.payloads:
        assert len(payload) <= MAX_PAYLOAD
        receiver.accept_documents(unpack(payload)[1][1:], WALL, received_at=0.0)
    assert receiver.roster.admins.removed() == store.roster.admins.removed() != ()

    (call,) = Asking(OWN.key, store, Random(1)).ask([TALKER.key])
    assert sum(map(len, call.payloads)) < MAX_ASKING_BYTES
