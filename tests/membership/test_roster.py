"""The roster: it contains exactly the members that the definition says, in whatever order the documents arrived."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.addresses import overlay_address
from smeg.documents.admin_documents import root_certificate, seal_admin_change
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import NodeKey, x25519_public
from smeg.documents.records import Record
from smeg.documents.removes import Confirmation, Eviction, Leave, Remove
from smeg.membership.roster import Roster, Verdict
from tests.builders import DAY, QUICK, VERIFIER, WALL, Desk, MadeMesh, Node, grant, universe

MESH = MadeMesh("roster")
FOUNDER, SECOND = MESH.founder("founder"), MESH.founder("second")
ORDERS = st.lists(st.sampled_from(range(len(universe().statements))), max_size=70)


@cache
def deliveries() -> tuple[tuple[Record | Remove, tuple[bytes, ...]], ...]:
    """Every statement of the universe, with all documents that it needs to count."""
    found = []
    for document, papers in universe().statements:
        statement = VERIFIER.read(document.raw)
        assert isinstance(statement, (Record, Remove))
        found.append((statement, (*papers, document.raw)))
    return tuple(found)


def definition(desk: Desk, wall: int) -> dict[NodeKey, Verdict]:
    """The verdict on every node. It follows only from the replica's statements and from how the universe was made,
    without an index or a chain of certificates."""
    stays = universe().by_credential()
    records, evicts, leaves = desk.replica.records, desk.replica.evicts, desk.replica.leaves
    stay_of = {key: stays[record.credential] for key, record in records.items()}

    def about(key: NodeKey) -> list[Eviction]:
        return [evict for evict in evicts.values() if evict.evicted == key]

    def evicted(stay: Node, evict: Eviction) -> bool:
        return stay.serial <= evict.serial or (stay.invite is not None and stay.invite.document.hash == evict.invite)

    def shut_out(node: Node) -> bool:
        ends = (evict for evict in evicts.values() if evict.closed and evict.evicted != node.key)
        invite = node.invite.document.hash if node.invite is not None else None
        return any(evict.invite == invite and node.key[:8] not in evict.admitted for evict in ends)

    def cut_off(node: Node) -> bool:
        if node.by is None or node.renewed:
            return False
        if shut_out(node):
            return True
        ends = [evict for evict in about(node.by.key) if evicted(node.by, evict)]
        return any(node.key[:8] not in evict.admitted for evict in ends) or cut_off(node.by)

    def gone(key: NodeKey) -> bool:
        stay, record = stay_of[key], records[key]
        for remove in [*about(key), *([leaves[key]] if key in leaves else [])]:
            later = remove.serial > stay.serial
            same = remove.serial == stay.serial
            if later or (same and (not isinstance(remove, Leave) or record.counter <= remove.counter)):
                return True
        return any(evicted(stay, evict) for evict in about(key))

    def judge(key: NodeKey) -> Verdict:
        stay = stay_of[key]
        if gone(key):
            return Verdict.REMOVED
        if cut_off(stay):
            return Verdict.ORPHANED
        if stay.label == "usurper" and any(
            other.label == "b2" and not gone(k) and not cut_off(other) for k, other in stay_of.items()
        ):
            return Verdict.USURPING
        same_invite = [k for k, s in stay_of.items() if s.invite is not None and s.invite == stay.invite]
        users = [k for k in same_invite if not about(k) and not cut_off(stay_of[k])]
        uses = {universe().mesh.invite("one").document: 1, universe().mesh.invite("three", 3).document: 3}
        confirmed = any(isinstance(evict, Confirmation) and key[:8] in evict.admitted for evict in evicts.values())
        if (
            stay.invite is not None
            and not stay.renewed
            and not confirmed
            and len(users) > uses.get(stay.invite.document, 9)
        ):
            return Verdict.QUARANTINED
        return Verdict.EXPIRED if stay.given.expires <= wall else Verdict.MEMBER

    return {key: judge(key) for key in records}


def agrees(desk: Desk, wall: int = WALL) -> None:
    """Check that the roster, which is updated step by step, is what the definition says, and what a new roster makes of
    the same replica."""
    expected = definition(desk, wall)
    members = [key for key, verdict in sorted(expected.items()) if verdict is Verdict.MEMBER]
    quarantined = {key for key, verdict in expected.items() if verdict is Verdict.QUARANTINED}
    assert {key: desk.roster.verdict(key, wall) for key in expected} == expected
    assert list(desk.members) == members
    assert set(desk.roster.quarantined) == quarantined
    assert desk.roster.expired == {key for key, verdict in expected.items() if verdict is Verdict.EXPIRED}
    anew = Roster(desk.mesh, desk.replica, desk.chain)
    anew.update(desk.replica, wall)
    assert anew.members == desk.members
    assert set(anew.quarantined) == set(desk.roster.quarantined)


def told(desk: Desk) -> tuple[object, ...]:
    return desk.members, desk.roster.quarantined, desk.roster.expired


@QUICK
@given(ORDERS, st.integers(-20, 20))
def test_after_every_statement_the_roster_is_what_the_definition_says(order: list[int], ahead: int) -> None:
    desk = Desk(universe().mesh.id)
    for step, index in enumerate(order):
        before, version = told(desk), desk.roster.version
        desk.take(deliveries()[index][1], WALL + ahead)
        assert (told(desk) != before) == (desk.roster.version != version)
        if step % 5 == 4 or step == len(order) - 1:
            agrees(desk, WALL + ahead)


@QUICK
@given(ORDERS, st.lists(st.integers(-20, 20), min_size=1, max_size=6))
def test_a_clock_that_goes_on_or_back_is_judged_as_if_it_had_always_been_so(order: list[int], moves: list[int]) -> None:
    desk = Desk(universe().mesh.id)
    chunk = len(order) // len(moves) + 1
    for at, move in enumerate(moves):
        desk.roster.expire(WALL + move)
        for index in order[at * chunk : (at + 1) * chunk]:
            desk.take(deliveries()[index][1], WALL + move)
        agrees(desk, WALL + move)


@QUICK
@given(ORDERS, st.integers(-20, 20))
def test_members_and_expired_together_are_the_same_by_all_clocks(order: list[int], ahead: int) -> None:
    desks = Desk(universe().mesh.id), Desk(universe().mesh.id)
    for index in order:
        for desk, wall in zip(desks, (WALL, WALL + ahead), strict=True):
            desk.take(deliveries()[index][1], wall)
        one, other = ({*desk.members, *desk.roster.expired} for desk in desks)
        assert one == other


@QUICK
@given(ORDERS.flatmap(lambda order: st.tuples(st.just(order), st.permutations(order))))
def test_replicas_that_lost_different_messages_agree_after_they_compared(orders: tuple[list[int], list[int]]) -> None:
    desks = [Desk(universe().mesh.id), Desk(universe().mesh.id)]
    for desk, order, lost in zip(desks, orders, (2, 3), strict=True):
        for position, index in enumerate(order):
            if position % 5 != lost:
                desk.take(deliveries()[index][1])
    for _ in range(2):
        desks[0].take(desks[1].everything())
        desks[1].take(desks[0].everything())
    assert desks[0].replica == desks[1].replica
    assert desks[0].replica.digest.of() == desks[1].replica.digest.of()
    assert desks[0].members == desks[1].members
    assert set(desks[0].roster.quarantined) == set(desks[1].roster.quarantined)
    agrees(desks[0])


def desk_with(*nodes: Node) -> Desk:
    desk = Desk(MESH.id)
    for node in nodes:
        desk.take(node.documents())
    return desk


def test_a_member_has_the_address_that_everyone_computes() -> None:
    desk = desk_with(FOUNDER)
    member = desk.members[FOUNDER.key]
    assert member.address == overlay_address(MESH.id, x25519_public(FOUNDER.wireguard), 0)


def test_an_overdrawn_invite_quarantines_all_its_users_and_one_evict_frees_the_rest() -> None:
    invite = MESH.invite("two", uses=2)
    users = [MESH.joined(f"user {index}", invite, by) for index, by in enumerate((FOUNDER, SECOND, FOUNDER))]
    sides = [desk_with(FOUNDER, SECOND, *users), desk_with(FOUNDER, SECOND, *users[::-1])]
    for desk in sides:
        assert set(desk.roster.quarantined) == {user.key for user in users}
        assert set(desk.members) == {FOUNDER.key, SECOND.key}
        desk.take([MESH.admin.raw, MESH.evict(users[1]).raw])
        assert set(desk.roster.quarantined) == frozenset()
        assert set(desk.members) == {FOUNDER.key, SECOND.key, users[0].key, users[2].key}


def test_a_node_that_is_cut_off_and_comes_back_is_not_computed_again() -> None:
    """In a large mesh, an overdrawn invitation may change the state of thousands of members at once."""
    invite = MESH.invite("one", uses=1)
    first, second = (MESH.joined(name, invite, FOUNDER) for name in ("first", "second"))
    desk = desk_with(FOUNDER, first)
    known = desk.members[first.key]
    desk.take(second.documents())
    assert desk.roster.quarantined[first.key] is known
    desk.take([MESH.evict(second).raw])
    assert desk.members[first.key] is known


def test_a_renewed_member_stays_when_its_invitation_is_overdrawn() -> None:
    invite = MESH.invite("two", uses=2)
    old, early, late = (MESH.joined(name, invite, by) for name, by in (("o", FOUNDER), ("e", FOUNDER), ("l", SECOND)))
    confirmed = MESH.renewed(old), MESH.renewed(early)
    for nodes in permutations((*confirmed, late)):
        desk = desk_with(FOUNDER, SECOND, *nodes)
        assert set(desk.members) == {FOUNDER.key, SECOND.key, old.key, early.key}
        assert set(desk.roster.quarantined) == {late.key}
    # An evict ends all certificates of the same stay, and releases nobody from quarantine.
    desk.take([MESH.evict(early, closed=True).raw, old.record(8).raw])
    assert desk.roster.verdict(early.key, WALL) is Verdict.REMOVED
    assert desk.roster.verdict(late.key, WALL) is Verdict.ORPHANED
    assert old.key in desk.members


def test_a_leave_gives_no_use_back() -> None:
    invite = MESH.invite("one")
    users = [MESH.joined(f"user {index}", invite, FOUNDER) for index in range(2)]
    desk = desk_with(FOUNDER, *users)
    desk.take([users[0].leave(5).raw])
    assert desk.roster.verdict(users[1].key, WALL) is Verdict.QUARANTINED


def test_an_evicted_user_cannot_overdraw_again_by_leaving_under_a_later_serial() -> None:
    invite = MESH.invite("one")
    users = [MESH.joined(f"user {index}", invite, FOUNDER) for index in range(2)]
    desk = desk_with(FOUNDER, *users)
    desk.take([MESH.evict(users[0]).raw])
    desk.take([users[0].leave(9, serial=users[0].serial + 1).raw])
    assert desk.roster.verdict(users[1].key, WALL) is Verdict.MEMBER


def test_the_nodes_that_an_evicted_peer_admitted_are_orphaned_unless_listed() -> None:
    invite = MESH.invite("many", uses=9)
    peer = MESH.joined("peer", invite, FOUNDER)
    kept, smuggled = MESH.joined("kept", invite, peer), MESH.joined("smuggled", invite, peer)
    for documents in ([MESH.evict(peer, [kept])], [MESH.evict(peer, [kept]), peer.leave(9, serial=99)]):
        desk = desk_with(FOUNDER, peer, kept)
        desk.take(document.raw for document in documents)
        desk.take(smuggled.documents())
        assert desk.roster.verdict(kept.key, WALL) is Verdict.MEMBER
        assert desk.roster.verdict(smuggled.key, WALL) is Verdict.ORPHANED


@pytest.mark.parametrize("between_is_known", [False, True])
@pytest.mark.parametrize("evict_first", [False, True])
def test_an_evicted_peer_lets_nobody_in_by_way_of_a_straw_man(between_is_known: bool, evict_first: bool) -> None:
    """The evicted peer countersigns a second key of its own, and uses that to countersign a third. The chain still
    leads back to the evicted peer."""
    invite = MESH.invite("many", uses=9)
    peer = MESH.joined("peer", invite, FOUNDER)
    straw = MESH.joined("straw", invite, peer)
    smuggled = MESH.joined("smuggled", invite, straw)
    desk = desk_with(FOUNDER, peer)
    steps = [[MESH.evict(peer).raw], straw.documents() if between_is_known else [], smuggled.documents()]
    for documents in steps if evict_first else steps[::-1]:
        desk.take(documents)
    assert desk.roster.verdict(smuggled.key, WALL) is Verdict.ORPHANED
    assert set(desk.members) == {FOUNDER.key}


def test_an_ended_invitation_admits_nobody_whichever_peer_countersigns() -> None:
    """On the other side of a partition, nobody knows yet that the token has ended."""
    invite = MESH.invite("many", uses=9)
    evicted, honest = MESH.joined("evicted", invite, FOUNDER), MESH.joined("honest", invite, FOUNDER)
    returned = MESH.joined("returned", invite, SECOND)
    evict = MESH.evict(evicted, [honest], closed=True)
    for order in ([evict.raw], returned.documents()), (returned.documents(), [evict.raw]):
        desk = desk_with(FOUNDER, SECOND, evicted, honest)
        for documents in order:
            desk.take(documents)
        assert set(desk.members) == {FOUNDER.key, SECOND.key, honest.key}
        assert desk.roster.verdict(returned.key, WALL) is Verdict.ORPHANED


def test_all_agree_about_a_node_that_came_back_and_was_evicted_again_whatever_they_heard_first() -> None:
    first, second = MESH.invite("first", uses=9), MESH.invite("second", uses=9)
    stays = [MESH.joined("back", first, FOUNDER), MESH.joined("back", second, FOUNDER, serial=2)]
    others = [MESH.joined("by the first", first, FOUNDER), MESH.joined("by the second", second, FOUNDER)]
    evicts = [MESH.evict(stay, closed=True).raw for stay in stays]
    found = []
    for known in (evicts, evicts[::-1], evicts[1:]):
        desk = desk_with(FOUNDER, *others)
        for raw in known:
            desk.take([raw])
        found.append(set(desk.members))
    assert found[0] == found[1] == found[2]
    assert others[1].key not in found[0]


def test_a_later_evict_of_the_same_node_takes_nothing_back_whatever_the_order() -> None:
    """The node came back with another token. Then another admin evicted it, without knowing everything about the first
    eviction."""
    first, second, other = (MESH.invite(name, uses=9) for name in ("first", "second", "other"))
    stays = MESH.joined("twice", first, FOUNDER), MESH.joined("twice", second, FOUNDER, serial=2)
    up_its_sleeve = MESH.joined("twice", first, FOUNDER, serial=99)
    honest, late = MESH.joined("honest", first, FOUNDER), MESH.joined("late", first, SECOND)
    smuggled = MESH.joined("smuggled", other, stays[0])
    deputy = MESH.deputy("deputy", 2)
    evicts = MESH.lasting_evict(stays[0], [honest], closed=True), deputy.lasting_evict(stays[1], [smuggled])
    latest = [deputy.admin.raw, deputy.evict(stays[1], [smuggled]).raw]
    for order in permutations([[evicts[0].raw], [deputy.admin.raw, evicts[1].raw], latest, late.documents()]):
        desk = desk_with(FOUNDER, SECOND, honest, smuggled)
        for documents in order:
            desk.take(documents)
        desk.take(up_its_sleeve.documents(7))
        assert set(desk.members) == {FOUNDER.key, SECOND.key, honest.key}
        anew = Desk(MESH.id)
        anew.take(desk.everything())
        assert anew.members == desk.members
        assert anew.roster.removals.is_invite_void(first.document.hash)


def test_of_two_admins_that_cancel_a_token_neither_lets_in_whom_the_other_has_kept_out() -> None:
    token, deputy = MESH.invite("cancelled", uses=9), MESH.deputy("deputy", 2)
    honest, one, other = (MESH.joined(name, token, FOUNDER) for name in ("honest", "one", "other"))
    ends = [MESH.cancel(token, [honest, one]).raw], [deputy.admin.raw, deputy.cancel(token, [honest, other]).raw]
    for order in (ends, ends[::-1]):
        desk = desk_with(FOUNDER, honest, one, other)
        for documents in order:
            desk.take(documents)
        assert set(desk.members) == {FOUNDER.key, honest.key}


def test_gone_members_are_reported_as_left_or_evicted() -> None:
    leaver, evicted = MESH.founder("leaver"), MESH.founder("evicted")
    desk = desk_with(FOUNDER, leaver, evicted)
    before = desk.members
    desk.take([leaver.leave(5).raw, MESH.evict(evicted).raw])
    assert dict(desk.roster.gone(before, WALL)) == {leaver.key: "leave", evicted.key: "evict"}


def test_a_key_belongs_to_who_has_proven_to_hold_it_whatever_came_first() -> None:
    """A member may countersign a node that it has made up, with the keys of another node."""
    invite = MESH.invite("many", uses=9)
    victim, old = MESH.joined("victim", invite, FOUNDER), MESH.joined("old", invite, FOUNDER, proven=False)
    double, twin = (MESH.joined(f"double of {other.label}", invite, SECOND, stolen=other) for other in (victim, old))
    for nodes in ((victim, double), (double, victim)):
        desk = desk_with(FOUNDER, SECOND, *nodes)
        assert set(desk.members) == {FOUNDER.key, SECOND.key, victim.key}
        assert desk.roster.verdict(double.key, WALL) is Verdict.USURPING
        desk.take([victim.leave(5).raw])
        assert double.key in desk.members, "nobody else claims the keys any more"
    # Without any proof, as in release 1, both nodes stay, and the lower key gets the address.
    assert {old.key, twin.key} <= set(desk_with(FOUNDER, SECOND, twin, old).members)


def test_the_nodes_that_an_evicted_founder_admitted_are_orphaned_though_no_invite_ends() -> None:
    guest = MESH.joined("guest", MESH.invite("of a founder"), SECOND)
    desk = desk_with(FOUNDER, SECOND, guest)
    desk.take([MESH.evict(SECOND).raw])
    assert set(desk.members) == {FOUNDER.key}


def test_only_a_removed_node_itself_gets_the_proof_of_its_removal() -> None:
    deputy, token, other = MESH.deputy("deputy", 2), MESH.invite("many", uses=9), MESH.invite("other", uses=9)
    host, fellow = (MESH.joined(name, token, FOUNDER) for name in ("host", "fellow"))
    guest = MESH.joined("guest", other, host)
    below = MESH.joined("below", other, guest)
    by_deputy = deputy.joined("by the deputy", deputy.invite("of the deputy"), FOUNDER)
    root = root_certificate(MESH.root)
    about = VERIFIER.read(deputy.admin.raw)
    assert isinstance(about, AdminCertificate)
    said = [MESH.lasting_evict(host, closed=True).raw, seal_admin_change(MESH.id, about, root, MESH.root).raw]
    desk = desk_with(FOUNDER, host, fellow, guest, below, by_deputy)
    desk.take([root.raw, *said])
    assert set(desk.members) == {FOUNDER.key}
    assert desk.roster.evictions_against(FOUNDER.key, x25519_public(FOUNDER.curve)) == []
    for node, why in (host, said[0]), (fellow, said[0]), (guest, said[0]), (below, said[0]), (by_deputy, said[1]):
        assert desk.roster.evictions_against(node.key, x25519_public(FOUNDER.curve)) == []
        assert [remove.raw for remove in desk.roster.evictions_against(node.key, x25519_public(node.curve))] == [why]
        own = desk_with(node)
        own.take([root.raw, why])
        assert node.key not in own.members


def test_a_countersignature_under_a_newer_certificate_stays_valid() -> None:
    invite = MESH.invite("many", uses=9)
    first, again = MESH.joined("peer", MESH.invite("first"), FOUNDER), MESH.joined("peer", invite, FOUNDER, serial=2)
    guest = MESH.joined("guest", invite, again)
    desk = desk_with(FOUNDER, first, replace(again, label="again"), guest)
    desk.take([again.record(4).raw, MESH.evict(first).raw])
    assert {guest.key, again.key} <= set(desk.members)


@pytest.mark.parametrize("evict_first", [False, True])
def test_an_evicted_node_has_no_second_certificate_up_its_sleeve(evict_first: bool) -> None:
    """With one token it may have got many certificates, with any serials, before it was evicted under the first one."""
    invite = MESH.invite("many", uses=9)
    shown, hidden = MESH.joined("peer", invite, FOUNDER), MESH.joined("peer", invite, FOUNDER, serial=2**53 - 1)
    smuggled = MESH.joined("smuggled", invite, hidden)
    desk = desk_with(FOUNDER, shown)
    steps = [[MESH.evict(shown).raw], [*hidden.certificates, hidden.record(9).raw], smuggled.documents()]
    for documents in steps if evict_first else steps[::-1]:
        desk.take(documents)
    assert desk.roster.verdict(shown.key, WALL) is Verdict.REMOVED
    assert desk.roster.verdict(smuggled.key, WALL) is Verdict.ORPHANED
    invited_again = MESH.joined("peer", MESH.invite("another"), FOUNDER, serial=2**53 - 1)
    desk.take([*invited_again.certificates, invited_again.record(10).raw])
    assert desk.roster.verdict(shown.key, WALL) is Verdict.MEMBER


def test_one_members_update_does_not_judge_everybody_again() -> None:
    """In a mesh of thousands, all members may have joined with one invitation. An update has to cost the same there."""
    invite = MESH.invite("crowd", uses=60)
    crowd = [MESH.joined(f"crowd {index}", invite, FOUNDER) for index in range(60)]
    desk = desk_with(FOUNDER, *crowd)
    assert len(desk.members) == 61
    judged: list[NodeKey] = []
    original = desk.roster.verdict

    class Counting(Roster):
        def verdict(self, node: NodeKey, wall: int) -> Verdict:
            judged.append(node)
            return original(node, wall)

    counting = Counting(desk.mesh, desk.replica, desk.chain)
    counting.update(desk.replica, WALL)
    judged.clear()
    desk.replica.add(VERIFIER.read(crowd[7].record(9).raw))  # type: ignore[arg-type]
    counting.update([crowd[7].key], WALL)
    assert judged == [crowd[7].key]


def test_a_member_expires_at_its_time_and_not_before() -> None:
    node = MESH.founder("short", given=grant(expires=WALL + 100))
    desk = desk_with(FOUNDER, node)
    assert desk.roster.next_expiry == WALL + 100
    assert not desk.roster.expire(WALL + 99)
    assert desk.roster.expire(WALL + 100)
    assert set(desk.members) == {FOUNDER.key}
    assert desk.roster.next_expiry > WALL + 100
    assert desk.roster.expire(WALL + 50)
    assert set(desk.members) == {FOUNDER.key, node.key}


def test_an_invite_is_void_once_a_user_was_evicted() -> None:
    invite = MESH.invite("many", uses=9)
    user = MESH.joined("user", invite, FOUNDER)
    desk = desk_with(FOUNDER, user)
    assert not desk.roster.removals.is_invite_void(invite.document.hash)
    desk.take([MESH.evict(user).raw, user.leave(9, serial=9).raw])
    assert desk.roster.removals.is_invite_void(invite.document.hash)


def test_all_invites_are_void_that_an_evicted_node_had_used_by_then() -> None:
    invites = [MESH.invite(name, uses=9) for name in ("shown", "kept for later", "not used")]
    shown, hidden = (MESH.joined("user", invite, FOUNDER) for invite in invites[:2])
    desk = desk_with(FOUNDER, shown)
    desk.take([*hidden.certificates, MESH.evict(shown).raw])
    assert [desk.roster.removals.is_invite_void(invite.document.hash) for invite in invites] == [True, True, False]


def test_an_invite_is_good_for_others_if_a_user_had_been_evicted_before_and_came_back_by_it() -> None:
    before, again = MESH.invite("before"), MESH.invite("again", uses=9)
    user = MESH.joined("user", before, FOUNDER)
    desk = desk_with(FOUNDER, user)
    desk.take([MESH.evict(user, closed=True).raw])
    desk.take(MESH.joined("user", again, FOUNDER, serial=2).documents(2))
    assert user.key in desk.members
    assert desk.roster.removals.is_invite_void(before.document.hash)
    assert not desk.roster.removals.is_invite_void(again.document.hash)


def test_a_countersignature_by_somebody_whose_membership_has_expired_admits_nobody() -> None:
    invite = MESH.invite("late", deadline=WALL + 9 * DAY)
    short = MESH.joined("short", MESH.invite("short"), FOUNDER, given=grant(expires=WALL + DAY))
    for at, admitted in ((WALL + DAY - 1, True), (WALL + DAY, False)):
        late = MESH.joined(f"late {at}", invite, short, at=at)
        made = Desk(MESH.id)
        made.take(FOUNDER.documents())
        made.take(late.documents())
        assert (late.key in made.replica.records) == admitted
