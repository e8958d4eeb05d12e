"""Evictions and ended invitations: which other nodes they take with them, in whatever order the documents arrive."""

from hashlib import blake2b
from itertools import permutations

import pytest

from smeg.crdt.roster import Verdict
from smeg.documents.admin_documents import (
    root_certificate,
    seal_admin_change,
    seal_history_list,
    seal_invite_revocation,
)
from smeg.documents.certificates import AdminCertificate, certify_node
from smeg.documents.keys import Secret, node_key, x25519_public
from smeg.documents.removes import HistoryList
from smeg.util.replacing import replace
from tests.helpers.builders import VERIFIER, WALL, MadeMesh, NodeStore
from tests.membership.replicas import store_with

MESH = MadeMesh("roster")
FOUNDER, SECOND = MESH.founder("founder"), MESH.founder("second")


def test_the_nodes_that_an_evicted_peer_admitted_are_orphaned_unless_listed() -> None:
    invite = MESH.invite("many", uses=9)
    peer = MESH.joined("peer", invite, FOUNDER)
    kept, smuggled = MESH.joined("kept", invite, peer), MESH.joined("smuggled", invite, peer)
    for documents in ([MESH.evict(peer, [kept])], [MESH.evict(peer, [kept]), peer.leave(9, serial=99)]):
        store = store_with(FOUNDER, peer, kept)
        store.take(document.raw for document in documents)
        store.take(smuggled.documents())
        assert store.roster.verdict(kept.key, WALL) is Verdict.MEMBER
        assert store.roster.verdict(smuggled.key, WALL) is Verdict.ORPHANED


@pytest.mark.parametrize("between_is_known", [False, True])
@pytest.mark.parametrize("evict_first", [False, True])
def test_an_evicted_peer_lets_nobody_in_through_a_second_identity(between_is_known: bool, evict_first: bool) -> None:
    """The evicted peer countersigns a second key of its own, and uses that to countersign a third. The chain still
    leads back to the evicted peer."""
    invite = MESH.invite("many", uses=9)
    peer = MESH.joined("peer", invite, FOUNDER)
    middleman = MESH.joined("middleman", invite, peer)
    smuggled = MESH.joined("smuggled", invite, middleman)
    store = store_with(FOUNDER, peer)
    steps = [[MESH.evict(peer).raw], middleman.documents() if between_is_known else [], smuggled.documents()]
    for documents in steps if evict_first else steps[::-1]:
        store.take(documents)
    assert store.roster.verdict(smuggled.key, WALL) is Verdict.ORPHANED
    assert set(store.members) == {FOUNDER.key}


def test_an_ended_invitation_admits_nobody_whichever_peer_countersigns() -> None:
    """On the other side of a partition, nobody knows yet that the token has ended."""
    invite = MESH.invite("many", uses=9)
    evicted, honest = MESH.joined("evicted", invite, FOUNDER), MESH.joined("honest", invite, FOUNDER)
    returned = MESH.joined("returned", invite, SECOND)
    evict = MESH.evict(evicted, [honest], closed=True)
    for order in ([evict.raw], returned.documents()), (returned.documents(), [evict.raw]):
        store = store_with(FOUNDER, SECOND, evicted, honest)
        for documents in order:
            store.take(documents)
        assert set(store.members) == {FOUNDER.key, SECOND.key, honest.key}
        assert store.roster.verdict(returned.key, WALL) is Verdict.ORPHANED


def test_all_agree_about_a_node_that_came_back_and_was_evicted_again_whatever_arrived_first() -> None:
    first, second = MESH.invite("first", uses=9), MESH.invite("second", uses=9)
    stays = [MESH.joined("back", first, FOUNDER), MESH.joined("back", second, FOUNDER, serial=2)]
    others = [MESH.joined("by the first", first, FOUNDER), MESH.joined("by the second", second, FOUNDER)]
    evicts = [MESH.evict(stay, closed=True).raw for stay in stays]
    members = []
    for known in (evicts, evicts[::-1], evicts[1:]):
        store = store_with(FOUNDER, *others)
        for raw in known:
            store.take([raw])
        members.append(set(store.members))
    assert members[0] == members[1] == members[2]
    assert others[1].key not in members[0]


def test_a_later_eviction_of_the_same_node_takes_nothing_back_whatever_the_order() -> None:
    """The node came back with another token. Then another admin evicted it, without knowing everything about the first
    eviction."""
    first, second, other = (MESH.invite(name, uses=9) for name in ("first", "second", "other"))
    stays = MESH.joined("twice", first, FOUNDER), MESH.joined("twice", second, FOUNDER, serial=2)
    hidden = MESH.joined("twice", first, FOUNDER, serial=99)
    honest, late = MESH.joined("honest", first, FOUNDER), MESH.joined("late", first, SECOND)
    smuggled = MESH.joined("smuggled", other, stays[0])
    deputy = MESH.deputy("deputy", 2)
    evicts = MESH.lasting_evict(stays[0], [honest], closed=True), deputy.lasting_evict(stays[1], [smuggled])
    latest = [deputy.admin.raw, deputy.evict(stays[1], [smuggled]).raw]
    for order in permutations([[evicts[0].raw], [deputy.admin.raw, evicts[1].raw], latest, late.documents()]):
        store = store_with(FOUNDER, SECOND, honest, smuggled)
        for documents in order:
            store.take(documents)
        store.take(hidden.documents(7))
        assert set(store.members) == {FOUNDER.key, SECOND.key, honest.key}
        anew = NodeStore(MESH.id)
        anew.take(store.everything())
        assert anew.members == store.members
        assert anew.roster.removals.is_invite_void(first.document.hash)


def test_of_two_admins_that_cancel_a_token_neither_lets_in_whom_the_other_has_kept_out() -> None:
    token, deputy = MESH.invite("cancelled", uses=9), MESH.deputy("deputy", 2)
    honest, one, other = (MESH.joined(name, token, FOUNDER) for name in ("honest", "one", "other"))
    ends = [MESH.cancel(token, [honest, one]).raw], [deputy.admin.raw, deputy.cancel(token, [honest, other]).raw]
    for order in (ends, ends[::-1]):
        store = store_with(FOUNDER, honest, one, other)
        for documents in order:
            store.take(documents)
        assert set(store.members) == {FOUNDER.key, honest.key}


def test_gone_members_are_reported_as_left_or_evicted() -> None:
    leaver, evicted = MESH.founder("leaver"), MESH.founder("evicted")
    store = store_with(FOUNDER, leaver, evicted)
    before = store.members
    store.take([leaver.leave(5).raw, MESH.evict(evicted).raw])
    assert dict(store.roster.departures(before, WALL)) == {leaver.key: "leave", evicted.key: "evict"}


def test_the_nodes_that_an_evicted_founder_admitted_are_orphaned_though_no_invite_ends() -> None:
    admitted = MESH.joined("admitted", MESH.invite("of a founder"), SECOND)
    store = store_with(FOUNDER, SECOND, admitted)
    store.take([MESH.evict(SECOND).raw])
    assert set(store.members) == {FOUNDER.key}


def test_only_a_removed_node_itself_gets_the_proof_of_its_removal() -> None:
    deputy, token, other = MESH.deputy("deputy", 2), MESH.invite("many", uses=9), MESH.invite("other", uses=9)
    host, fellow = (MESH.joined(name, token, FOUNDER) for name in ("host", "fellow"))
    admitted = MESH.joined("admitted", other, host)
    below = MESH.joined("below", other, admitted)
    by_deputy = deputy.joined("by the deputy", deputy.invite("of the deputy"), FOUNDER)
    root = root_certificate(MESH.root)
    about = VERIFIER.read(deputy.admin.raw)
    assert isinstance(about, AdminCertificate)
    documents = [MESH.lasting_evict(host, closed=True).raw, seal_admin_change(MESH.id, about, root, MESH.root).raw]
    store = store_with(FOUNDER, host, fellow, admitted, below, by_deputy)
    store.take([root.raw, *documents])
    assert set(store.members) == {FOUNDER.key}
    assert store.roster.proof_of_removal(FOUNDER.key, x25519_public(FOUNDER.curve)) == []
    for node, why in (
        (host, documents[0]),
        (fellow, documents[0]),
        (admitted, documents[0]),
        (below, documents[0]),
        (by_deputy, documents[1]),
    ):
        assert store.roster.proof_of_removal(node.key, x25519_public(FOUNDER.curve)) == []
        assert [remove.raw for remove in store.roster.proof_of_removal(node.key, x25519_public(node.curve))] == [why]
        own = store_with(node)
        own.take([root.raw, why])
        assert node.key not in own.members


def test_a_countersignature_under_a_newer_certificate_stays_valid() -> None:
    invite = MESH.invite("many", uses=9)
    first, again = MESH.joined("peer", MESH.invite("first"), FOUNDER), MESH.joined("peer", invite, FOUNDER, serial=2)
    admitted = MESH.joined("admitted", invite, again)
    store = store_with(FOUNDER, first, replace(again, label="again"), admitted)
    store.take([again.record(4).raw, MESH.evict(first).raw])
    assert {admitted.key, again.key} <= set(store.members)


@pytest.mark.parametrize("evict_first", [False, True])
def test_an_evicted_node_cannot_return_with_a_second_certificate(evict_first: bool) -> None:
    """With one token it may have got many certificates, with any serials, before it was evicted under the first one."""
    invite = MESH.invite("many", uses=9)
    shown, hidden = MESH.joined("peer", invite, FOUNDER), MESH.joined("peer", invite, FOUNDER, serial=2**53 - 1)
    smuggled = MESH.joined("smuggled", invite, hidden)
    store = store_with(FOUNDER, shown)
    steps = [[MESH.evict(shown).raw], [*hidden.certificates, hidden.record(9).raw], smuggled.documents()]
    for documents in steps if evict_first else steps[::-1]:
        store.take(documents)
    assert store.roster.verdict(shown.key, WALL) is Verdict.REMOVED
    assert store.roster.verdict(smuggled.key, WALL) is Verdict.ORPHANED
    invited_again = MESH.joined("peer", MESH.invite("another"), FOUNDER, serial=2**53 - 1)
    store.take([*invited_again.certificates, invited_again.record(10).raw])
    assert store.roster.verdict(shown.key, WALL) is Verdict.MEMBER


def test_an_invite_is_void_once_a_user_was_evicted() -> None:
    invite = MESH.invite("many", uses=9)
    user = MESH.joined("user", invite, FOUNDER)
    store = store_with(FOUNDER, user)
    assert not store.roster.removals.is_invite_void(invite.document.hash)
    store.take([MESH.evict(user).raw, user.leave(9, serial=9).raw])
    assert store.roster.removals.is_invite_void(invite.document.hash)


def test_all_invites_are_void_that_an_evicted_node_had_used_by_then() -> None:
    invites = [MESH.invite(name, uses=9) for name in ("shown", "kept for later", "not used")]
    shown, hidden = (MESH.joined("user", invite, FOUNDER) for invite in invites[:2])
    store = store_with(FOUNDER, shown)
    store.take([*hidden.certificates, MESH.evict(shown).raw])
    assert [store.roster.removals.is_invite_void(invite.document.hash) for invite in invites] == [True, True, False]


def test_an_invite_is_good_for_others_if_a_user_had_been_evicted_before_and_came_back_by_it() -> None:
    before, again = MESH.invite("before"), MESH.invite("again", uses=9)
    user = MESH.joined("user", before, FOUNDER)
    store = store_with(FOUNDER, user)
    store.take([MESH.evict(user, closed=True).raw])
    store.take(MESH.joined("user", again, FOUNDER, serial=2).documents(2))
    assert user.key in store.members
    assert store.roster.removals.is_invite_void(before.document.hash)
    assert not store.roster.removals.is_invite_void(again.document.hash)


def test_a_node_that_uses_the_key_of_a_history_list_is_evicted() -> None:
    identity = Secret(blake2b(node_key(MESH.admin_seed) + b"\1", digest_size=32, person=b"smeg-history").digest())
    keys = node_key(identity), SECOND.wireguard_key, x25519_public(SECOND.curve)
    certificate = certify_node(MESH.admin, MESH.admin_seed, *keys, SECOND.serial, SECOND.given)
    node = replace(SECOND, identity=identity, credentials=(MESH.admin, certificate))
    store = store_with(FOUNDER, node)
    assert node.key in store.members
    store.take([seal_history_list(MESH.id, MESH.admin, MESH.admin_seed, 1, WALL, ()).raw])
    assert isinstance(store.replica.admin_documents[node.key], HistoryList)
    assert store.roster.verdict(node.key, WALL) is Verdict.REMOVED


@pytest.mark.parametrize("expired", [False, True])
def test_a_confirmed_member_that_is_not_listed_outlasts_the_expiry_of_its_token_but_not_a_cancellation(
    expired: bool,
) -> None:
    token = MESH.invite("ending", uses=9, deadline=WALL + 10)
    listed, confirmed, other = (MESH.joined(name, token, FOUNDER) for name in ("listed", "confirmed", "other"))
    store = store_with(FOUNDER, listed, confirmed, other)
    at = WALL + 10 if expired else WALL + 9
    end = seal_invite_revocation(MESH.id, token.document.hash, MESH.admin, MESH.admin_seed, [listed.key], at)
    store.take(document.raw for document in (end, *MESH.confirm([confirmed])))
    assert set(store.members) == {FOUNDER.key, listed.key} | ({confirmed.key} if expired else set())


def test_an_eviction_that_closes_an_invitation_reconsiders_only_the_users_that_it_does_not_keep() -> None:
    invite = MESH.invite("many", uses=9)
    evicted, kept, unlisted = (MESH.joined(name, invite, FOUNDER) for name in ("evicted", "kept", "unlisted"))
    store = store_with(FOUNDER, evicted, kept, unlisted)
    eviction = VERIFIER.read(MESH.lasting_evict(evicted, [kept], closed=True).raw)
    store.replica.add_remove(eviction)
    assert store.roster.removals.update([eviction.node]) == {evicted.key, unlisted.key}
