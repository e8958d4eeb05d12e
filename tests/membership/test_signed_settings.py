"""Settings for the whole mesh: all replicas agree on the version that counts, in whatever order its parts arrive."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt.history import entries
from smeg.documents.admin_documents import root_certificate, seal_admin_change
from smeg.documents.signed_settings import MAX_VALUE_BYTES, PART_BYTES, highest_versions, seal_setting
from tests.helpers.builders import QUICK, VERIFIER, WALL, MadeMesh, NodeStore

MESH = MadeMesh("settings")
FIRST, SECOND = MESH, MESH.deputy("second", 2)


def signed(value: bytes, version: int = 1, by: MadeMesh = FIRST, name: str = "rules") -> list[bytes]:
    documents = seal_setting(MESH.id, name, version, value, by.admin, by.admin_seed, WALL)
    return [by.admin.raw, *(document.raw for document in documents)]


def value(store: NodeStore, name: str = "rules") -> bytes | None:
    found = highest_versions(store.replica.admin_documents.values()).get(name)
    return found.value if found is not None else None


@QUICK
@given(st.randoms(use_true_random=False), st.integers(1, 3))
def test_the_newest_version_counts_in_any_order(random: Random, parts: int):
    long = bytes(PART_BYTES * parts)
    documents = [each for made in (signed(b"old"), signed(b"newer", 2, SECOND), signed(long, 3)) for each in made]
    random.shuffle(documents)
    store = NodeStore(MESH.id)
    for document in documents:
        store.take([FIRST.admin.raw, SECOND.admin.raw, document])
    assert value(store) == long


def test_the_version_before_counts_until_all_parts_are_there():
    store = NodeStore(MESH.id)
    store.take(signed(b"a" * MAX_VALUE_BYTES))
    *some, last = signed(b"b" * MAX_VALUE_BYTES, 2)
    store.take(some)
    assert value(store) == b"a" * MAX_VALUE_BYTES
    store.take([last])
    assert value(store) == b"b" * MAX_VALUE_BYTES


def test_replicas_agree_if_two_admins_sign_the_same_version():
    one, other = NodeStore(MESH.id), NodeStore(MESH.id)
    one.take([*signed(b"one"), *signed(b"other", by=SECOND)])
    other.take([*signed(b"other", by=SECOND), *signed(b"one")])
    assert value(one) == value(other) is not None


@pytest.mark.parametrize("stands", [True, False])
def test_a_removed_admin_s_setting_stays_if_the_removal_says_so(stands: bool):
    store = NodeStore(MESH.id)
    documents = signed(b"by the second", by=SECOND)
    store.take(documents)
    root, about = root_certificate(MESH.root), VERIFIER.read(SECOND.admin.raw)
    kept = [VERIFIER.read(documents[-1]).hash[:8]] if stands else []
    store.take([root.raw, seal_admin_change(MESH.id, about, root, MESH.root, WALL, kept).raw])
    assert value(store) == (b"by the second" if stands else None)


def test_a_stranger_cannot_sign_a_setting():
    stranger = MadeMesh("strangers")
    store = NodeStore(MESH.id)
    forged = seal_setting(MESH.id, "rules", 1, b"", FIRST.admin, stranger.admin_seed, WALL)
    store.take([FIRST.admin.raw, *(each.raw for each in forged)])
    assert value(store) is None
    assert store.store.refused.total() == 1


def test_a_setting_is_no_eviction():
    store = NodeStore(MESH.id)
    store.take([*FIRST.founder().documents(), *signed(b"anything")])
    assert len(store.members) == 1
    assert "evicted" not in {entry.what for entry in entries(store.store)}
