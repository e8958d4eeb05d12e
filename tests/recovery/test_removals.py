"""The fields that 2.1 adds to the removal of an admin."""

from itertools import permutations

import pytest

from smeg.documents import keyed_hashes
from smeg.documents.admin_documents import MAX_RETAINED, root_certificate, seal_admin_change, seal_admin_removal
from smeg.documents.keys import node_key
from smeg.documents.removes import Undoing
from smeg.documents.signing import document_hash
from tests.helpers.builders import VERIFIER, WALL, MadeMesh, NodeStore

MESH = MadeMesh("removals")
THIEF, OTHER = MESH.deputy("thief", 2), MESH.deputy("other", 3)
ROOT = root_certificate(MESH.root)
CERTIFICATE = VERIFIER.read(THIEF.admin.raw)
OLD, NEW, NEWEST = (document_hash(bytes([number])) for number in range(3))


def removal(by, *retained, since=None, is_recovery=False):
    signer, seed = (ROOT, MESH.root) if by is None else (by.admin, by.admin_seed)
    undoing = Undoing(node_key(THIEF.admin_seed), since, is_recovery) if since else None
    parts = seal_admin_removal(
        MESH.id, CERTIFICATE, signer, seed, WALL, retained, b"k" * keyed_hashes.KEY_BYTES, undoing
    )
    return [signer.raw, *(part.raw for part in parts)]


def in_force(*removals, among=(OLD, NEW, NEWEST)):
    """The same in every order of arrival."""
    results = set()
    for order in permutations(removals):
        store = NodeStore(MESH.id)
        for documents in order:
            store.take(documents)
        results.add(tuple(each for each in among if store.roster.admins.is_in_force(THIEF.admin.hash, each)))
    (result,) = results
    return result


def test_a_document_that_shares_the_prefix_of_a_retained_one_is_void():
    twin = OLD[:8] + NEW[8:]
    assert in_force(removal(None, OLD), among=(OLD, twin)) == (OLD,)


@pytest.mark.parametrize("fields", [{}, {"bound": 5}, {"bound": "?"}, {"undone": "x"}, {"undone": 5, "recovery": 1}])
def test_a_removal_without_readable_new_fields_counts_as_in_2_0_0(fields):
    change = seal_admin_change(MESH.id, CERTIFICATE, ROOT, MESH.root, WALL, [OLD[:8]], further_fields=fields)
    assert in_force([ROOT.raw, change.raw]) == (OLD,)


def test_the_longest_list_fits():
    hashes = [document_hash(number.to_bytes(4)) for number in range(MAX_RETAINED)]
    longest = removal(None, *hashes, since=WALL - 5, is_recovery=True)
    assert in_force(longest, among=(hashes[0], hashes[-1], OLD)) == (hashes[0], hashes[-1])


def test_the_earlier_of_two_recoveries_wins_whatever_their_sizes():
    filler = [document_hash(number.to_bytes(4)) for number in range(3000)]
    for earlier, later in ((filler, []), ([], filler), ([], [])):
        first = removal(None, OLD, *earlier, since=WALL - 100, is_recovery=True)
        second = removal(None, NEW, *later, since=WALL - 50, is_recovery=True)
        assert in_force(first, second) == (OLD,)


@pytest.mark.parametrize("by", [None, OTHER, THIEF], ids=["root", "other admin", "thief"])
def test_a_recovery_overrules_a_removal_that_lacks_the_replaced_version(by):
    assert in_force(removal(None, OLD, since=WALL - 100, is_recovery=True), removal(by, NEWEST)) == (OLD,)


def test_an_undo_that_reaches_back_further_stays_beside_a_recovery():
    recovery = removal(None, OLD, NEW, since=WALL - 100, is_recovery=True)
    assert in_force(recovery, removal(OTHER, OLD, since=WALL - 200)) == (OLD,)


def test_only_the_root_key_signs_a_recovery():
    claimed = removal(OTHER, OLD, NEW, since=WALL - 100, is_recovery=True)
    assert in_force(claimed, removal(None, NEW)) == (NEW,)
