"""Admins are added and removed: documents signed by a removed admin do not count, and all replicas agree on the
admins."""

from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt.replica import Replica
from smeg.crdt.roster import Roster, Verdict
from smeg.documents.admin_documents import (
    RETAINED_PER_PART,
    admin_fields,
    invite_fields,
    root_certificate,
    seal_admin_change,
    seal_admin_removal,
    seal_evict,
)
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import node_key
from smeg.documents.remove_keys import admin_change_key
from smeg.documents.signing import Kind, encode, seal
from tests.helpers.builders import QUICK, VERIFIER, WALL, MadeMesh, NodeStore, remove_of

MESH = MadeMesh("admins")
FOUNDER, VICTIM = MESH.founder(), MESH.founder("victim")
ROOT = root_certificate(MESH.root)


FIRST, SECOND, THIRD = MESH, MESH.deputy("second", 2), MESH.deputy("third", 3)
ADMINS = FIRST, SECOND, THIRD
INVITED = [admin.joined(f"node{at}", admin.invite(f"of{at}"), FOUNDER) for at, admin in enumerate(ADMINS)]
EVICTS = [admin.evict(VICTIM) for admin in ADMINS]


def certificate(admin: MadeMesh) -> AdminCertificate:
    read = VERIFIER.read(admin.admin.raw)
    assert isinstance(read, AdminCertificate)
    return read


def ends(by: MadeMesh | None, about: MadeMesh, *still_valid: bytes) -> list[bytes]:
    """The documents with which an admin removes another one, or the root key if `by` is None. `still_valid`: the hashes
    of what stays valid although the removed admin signed it."""
    signer, seed = (ROOT, MESH.root) if by is None else (by.admin, by.admin_seed)
    kept = [each[:8] for each in still_valid]
    return [signer.raw, seal_admin_change(MESH.id, certificate(about), signer, seed, WALL, kept).raw]


def appoints(about: MadeMesh) -> list[bytes]:
    return [ROOT.raw, seal_admin_change(MESH.id, certificate(about), ROOT, MESH.root, appoints=True).raw]


def admins(store: NodeStore) -> list[bytes]:
    return [admin.key for admin in store.roster.admins.current()]


def keys(*found: MadeMesh) -> list[bytes]:
    return [node_key(admin.admin_seed) for admin in found]


STATEMENTS = [
    FOUNDER.documents(),
    VICTIM.documents(),
    *[node.documents() for node in INVITED],
    *[[admin.admin.raw, evict.raw] for admin, evict in zip(ADMINS, EVICTS, strict=True)],
    *[[admin.admin.raw, admin.lasting_evict(VICTIM).raw] for admin in ADMINS],
    *[ends(by, about) for by, about in permutations(ADMINS, 2)],
    *[ends(by, SECOND, EVICTS[1].hash) for by in (None, FIRST)],
    ends(THIRD, FIRST, EVICTS[0].hash, FOUNDER.credential),
    ends(None, THIRD, VERIFIER.read(ends(THIRD, SECOND)[1]).document.hash),
    *[appoints(about) for about in (SECOND, THIRD)],
]


def test_a_new_admin_is_known_to_all_and_may_invite_and_eviction() -> None:
    store = NodeStore(MESH.id)
    store.take([*FOUNDER.documents(), *VICTIM.documents()])
    store.take(appoints(SECOND))
    assert admins(store) == keys(FIRST, SECOND)
    store.take([*INVITED[1].documents(), EVICTS[1].raw])
    assert set(store.members) == {FOUNDER.key, INVITED[1].key}


@pytest.mark.parametrize("order", list(permutations(range(4))))
def test_nothing_counts_that_a_removed_admin_signs_but_what_the_removal_lists(order: tuple[int, ...]) -> None:
    stays = SECOND.joined("stays", earlier := SECOND.invite("earlier"), FOUNDER)
    store = NodeStore(MESH.id)
    store.take([*FOUNDER.documents(), *VICTIM.documents()])
    messages = stays.documents(), INVITED[1].documents(), [SECOND.admin.raw, EVICTS[1].raw]
    messages = *messages, ends(None, SECOND, earlier.document.hash)
    for at in order:
        store.take(messages[at])
    assert set(store.members) == {FOUNDER.key, VICTIM.key, stays.key}
    assert store.roster.verdict(INVITED[1].key, WALL) is Verdict.ORPHANED
    assert admins(store) == keys(FIRST)


def test_of_two_admins_that_remove_each_other_the_older_stays_unless_the_root_key_says_otherwise() -> None:
    for order in permutations([ends(FIRST, SECOND), ends(SECOND, FIRST, FOUNDER.credential)]):
        store = NodeStore(MESH.id)
        store.take(FOUNDER.documents())
        for documents in order:
            store.take(documents)
        assert admins(store) == keys(FIRST)
        store.take(ends(None, FIRST, FOUNDER.credential))
        assert admins(store) == keys(SECOND), "what the first one signed afterwards does not count"


def test_documents_that_a_thief_voided_count_again_once_the_thief_is_removed() -> None:
    store = NodeStore(MESH.id)
    store.take([*FOUNDER.documents(), *VICTIM.documents(), *appoints(SECOND), *appoints(THIRD)])
    store.take([EVICTS[2].raw])
    assert VICTIM.key not in store.members
    store.take(ends(SECOND, THIRD))
    assert VICTIM.key in store.members
    on_disk = [*store.everything(), EVICTS[2].raw]
    store.take(ends(None, SECOND))
    assert VICTIM.key not in store.members

    again = NodeStore(MESH.id)
    again.take([*on_disk, *ends(None, SECOND)])
    assert VICTIM.key not in again.members


def test_a_lasting_eviction_counts_again_when_its_admin_does_whenever_it_came() -> None:
    evict, end, end_of_end = (
        [SECOND.admin.raw, SECOND.lasting_evict(VICTIM).raw],
        ends(THIRD, SECOND),
        ends(None, THIRD),
    )
    for order in permutations([evict, end, end_of_end]):
        store = NodeStore(MESH.id)
        store.take([*FOUNDER.documents(), *VICTIM.documents()])
        for documents in order:
            store.take(documents)
        assert set(store.members) == {FOUNDER.key}


def test_an_evict_counts_again_when_its_admin_does() -> None:
    made = Replica()
    for evict in (remove_of(document) for document in EVICTS[:2]):
        made.add_remove(evict)
    first = made.admin_documents[VICTIM.key]
    assert made.reselect(lambda evict: evict is not first) == [VICTIM.key]
    assert made.admin_documents[VICTIM.key] is not first
    assert made.reselect(lambda evict: True) == [VICTIM.key]
    assert made.admin_documents[VICTIM.key] is first


def test_of_the_evictions_that_wait_for_their_admin_one_is_kept_and_the_others_go_from_the_disk() -> None:
    made = Replica()
    evicts = sorted((remove_of(document) for document in EVICTS), key=lambda evict: evict.order)
    for evict in evicts:
        made.add_remove(evict)
    made.add_fallback(evicts[1])
    assert made.admin_documents[VICTIM.key] is evicts[2]
    assert made.fallbacks[VICTIM.key] is evicts[1]
    assert made.pop_obsolete() == [evicts[0].hash]


def test_a_node_known_only_by_a_void_eviction_is_forgotten() -> None:
    """Otherwise a node that has never received the evict would compare its replica with this one again and again."""
    stores = NodeStore(MESH.id), NodeStore(MESH.id)
    for store, eviction in zip(stores, ([SECOND.admin.raw, EVICTS[1].raw], []), strict=True):
        store.take([*FOUNDER.documents(), *eviction])
        store.take(ends(None, SECOND))
    one, other = (store.replica for store in stores)
    assert list(one) == list(other)
    assert one.digest.of() == other.digest.of()


def test_a_removed_admin_cannot_set_free_whom_another_has_evicted() -> None:
    for evict in (SECOND.evict(VICTIM, serial=serial) for serial in (1, 2, 3)):
        store = NodeStore(MESH.id)
        store.take([*FOUNDER.documents(), *VICTIM.documents(), EVICTS[0].raw, SECOND.admin.raw, evict.raw])
        store.take(ends(None, SECOND))
        assert VICTIM.key not in store.members


def test_no_admin_can_replace_or_forge_what_another_has_signed_about_admins() -> None:
    _, change = ends(FIRST, SECOND)
    store = NodeStore(MESH.id)
    store.take([*FOUNDER.documents(), THIRD.admin.raw, FIRST.admin.raw, change])
    known = store.replica.admin_changes
    assert [remove.raw for remove in known.values()] == [change]
    forged = seal_admin_change(MESH.id, certificate(SECOND), FIRST.admin, THIRD.admin_seed, WALL + 1)
    (key,) = known
    stand_in = seal_evict(MESH.id, key, WALL + 1, THIRD.admin, THIRD.admin_seed, frozenset(), "")
    store.take([forged.raw, stand_in.raw])
    assert store.replica.admin_changes is known
    assert store.replica.admin_documents == known
    assert admins(store) == keys(FIRST, THIRD)


def test_no_admin_can_replace_or_forge_what_another_has_signed_for_good() -> None:
    evict = remove_of(FIRST.lasting_evict(VICTIM))
    signer = SECOND.admin, SECOND.admin_seed, frozenset[bytes](), ""
    plain = seal_evict(MESH.id, evict.node, 99, *signer)
    fields = {"evicted": encode(VICTIM.key), **admin_fields(evict.node, 99, SECOND.admin)}
    forged = seal(Kind.REMOVE, MESH.id, fields, SECOND.admin_seed)
    for documents in permutations([evict.raw, plain.raw, forged.raw]):
        store = NodeStore(MESH.id)
        store.take([*FOUNDER.documents(), *VICTIM.documents(), FIRST.admin.raw, SECOND.admin.raw])
        for raw in documents:
            store.take([raw])
        assert dict(store.replica.admin_documents) == {evict.node: evict}
        assert set(store.members) == {FOUNDER.key}


@QUICK
@given(st.lists(st.sampled_from(range(len(STATEMENTS))), max_size=40), st.randoms(use_true_random=False))
def test_replicas_agree_on_admins_and_members_whatever_the_order(order: list[int], random: object) -> None:
    stores = NodeStore(MESH.id), NodeStore(MESH.id)
    for store in stores:
        for at in order:
            store.take(STATEMENTS[at])
        random.shuffle(order)
    for _ in range(3):
        stores[0].take(stores[1].everything())
        stores[1].take(stores[0].everything())
    one, other = stores
    assert one.replica == other.replica
    assert one.replica.digest.of() == other.replica.digest.of()
    assert admins(one) == admins(other)
    assert one.members == other.members
    anew = Roster(one.mesh, one.replica, one.chain)
    anew.update(one.replica, WALL)
    assert anew.members == one.members


@given(order=st.permutations(range(3)))
def test_of_an_admin_that_signed_very_much_all_stays_that_should(order: list[int]) -> None:
    stays = SECOND.joined("one of thousands", earlier := SECOND.invite("among thousands"), FOUNDER)
    others = [at.to_bytes(8, "big") for at in range(2 * RETAINED_PER_PART + 1)]
    documents = seal_admin_removal(
        MESH.id, certificate(SECOND), ROOT, MESH.root, WALL, [earlier.document.hash, *others], bytes(16)
    )
    assert len(documents) == 3
    store = NodeStore(MESH.id)
    store.take([*FOUNDER.documents(), *stays.documents(), *INVITED[1].documents()])
    for at in order:
        assert set(store.members) == {FOUNDER.key, stays.key, INVITED[1].key}, "it counts when it is whole"
        store.take([ROOT.raw, documents[at].raw])
    assert set(store.members) == {FOUNDER.key, stays.key}
    assert admins(store) == keys(FIRST)


@pytest.mark.parametrize("appointing", [False, True])
@pytest.mark.parametrize("removed_first", [False, True])
def test_a_removed_admin_can_hide_no_eviction_in_an_admin_change(appointing: bool, removed_first: bool) -> None:
    """Admin changes are accepted from removed admins, too, because they decide who counts as removed."""
    signer, invite = node_key(SECOND.admin_seed), FIRST.invite("of0")
    fields = admin_fields(admin_change_key(signer, signer, appointing), WALL, SECOND.admin)
    fields |= {"admin": encode(SECOND.admin.raw), "appoints": appointing, "evicted": encode(VICTIM.key)}
    fields |= invite_fields(invite.document.hash, closed=True)
    change = seal(Kind.REMOVE, MESH.id, fields, SECOND.admin_seed)
    store = NodeStore(MESH.id)
    store.take([*FOUNDER.documents(), *VICTIM.documents(), *INVITED[0].documents()])
    steps = [SECOND.admin.raw, change.raw], ends(None, SECOND)
    for documents in reversed(steps) if removed_first else steps:
        store.take(documents)
    assert change.raw in [each.raw for each in store.replica.admin_changes.values()], "it is stored all the same"
    assert set(store.members) == {FOUNDER.key, VICTIM.key, INVITED[0].key}
