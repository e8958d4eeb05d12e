"""The roster: it contains exactly the members that the definition says, in whatever order the documents arrived."""

from functools import cache
from itertools import permutations

from hypothesis import example, given
from hypothesis import strategies as st

from smeg.crdt.roster import Roster, Verdict
from smeg.documents.addresses import overlay_address
from smeg.documents.keys import NodeKey, x25519_public
from smeg.documents.records import Record
from smeg.documents.removes import Confirmation, Leave, NodeEviction, Remove, Revocation
from tests.helpers.builders import DAY, QUICK, VERIFIER, WALL, MadeMesh, Node, NodeStore, grant
from tests.membership.replicas import store_with
from tests.membership.universe import universe

MESH = MadeMesh("roster")
FOUNDER, SECOND = MESH.founder("founder"), MESH.founder("second")
ORDERS = st.lists(st.sampled_from(range(len(universe().statements))), max_size=70)


@cache
def deliveries() -> tuple[tuple[Record | Remove, tuple[bytes, ...]], ...]:
    """Every statement of the universe, with all documents that it needs to count."""
    found = []
    for document, credentials in universe().statements:
        statement = VERIFIER.read(document.raw)
        assert isinstance(statement, (Record, Remove))
        found.append((statement, (*credentials, document.raw)))
    return tuple(found)


def definition(store: NodeStore, wall: int) -> dict[NodeKey, Verdict]:
    """The verdict on every node. It follows only from the replica's statements and from how the universe was made,
    without an index or a chain of certificates."""
    stays = universe().by_credential()
    records, of_admins, leaves = store.replica.records, store.replica.admin_documents.values(), store.replica.leaves
    stay_of = {key: stays[record.credential] for key, record in records.items()}

    def about(key: NodeKey) -> list[NodeEviction]:
        return [each for each in of_admins if isinstance(each, NodeEviction) and each.subject == key]

    def evicted(stay: Node, evict: NodeEviction) -> bool:
        return stay.serial <= evict.serial or (stay.invite is not None and stay.invite.document.hash == evict.invite)

    def shut_out(node: Node) -> bool:
        ends = (each for each in of_admins if isinstance(each, Revocation) and each.closed and each.subject != node.key)
        invite = node.invite.document.hash if node.invite is not None else None
        return any(evict.invite == invite and node.key[:8] not in evict.staying for evict in ends)

    def cut_off(node: Node) -> bool:
        if node.by is None or node.renewed:
            return False
        if shut_out(node):
            return True
        ends = [evict for evict in about(node.by.key) if evicted(node.by, evict)]
        return any(node.key[:8] not in evict.staying for evict in ends) or cut_off(node.by)

    def gone(key: NodeKey) -> bool:
        stay, record = stay_of[key], records[key]
        for remove in [*about(key), *([leaves[key]] if key in leaves else [])]:
            later = remove.serial > stay.serial
            same = remove.serial == stay.serial
            if later or (same and (not isinstance(remove, Leave) or record.counter <= remove.counter)):
                return True
        return any(evicted(stay, evict) for evict in about(key))

    def verdict(key: NodeKey) -> Verdict:
        stay = stay_of[key]
        if gone(key):
            return Verdict.REMOVED
        if cut_off(stay):
            return Verdict.ORPHANED
        if stay.label == "usurper" and any(
            other.label == "b2" and not gone(k) and not cut_off(other) for k, other in stay_of.items()
        ):
            return Verdict.KEY_CONFLICT
        same_invite = [k for k, s in stay_of.items() if s.invite is not None and s.invite == stay.invite]
        users = [k for k in same_invite if not about(k) and not cut_off(stay_of[k])]
        uses = {universe().mesh.invite("one").document: 1, universe().mesh.invite("three", 3).document: 3}
        confirmed = any(isinstance(each, Confirmation) and key[:8] in each.members for each in of_admins)
        if (
            stay.invite is not None
            and not stay.renewed
            and not confirmed
            and len(users) > uses.get(stay.invite.document, 9)
        ):
            return Verdict.QUARANTINED
        return Verdict.EXPIRED if stay.given.expires <= wall else Verdict.MEMBER

    return {key: verdict(key) for key in records}


def agrees(store: NodeStore, wall: int = WALL) -> None:
    """Check that the roster, which is updated step by step, is what the definition says, and what a new roster makes of
    the same replica."""
    expected = definition(store, wall)
    members = [key for key, verdict in sorted(expected.items()) if verdict is Verdict.MEMBER]
    quarantined = {key for key, verdict in expected.items() if verdict is Verdict.QUARANTINED}
    assert {key: store.roster.verdict(key, wall) for key in expected} == expected
    assert list(store.members) == members
    assert set(store.roster.quarantined) == quarantined
    assert store.roster.expired == {key for key, verdict in expected.items() if verdict is Verdict.EXPIRED}
    anew = Roster(store.mesh, store.replica, store.chain)
    anew.update(store.replica, wall)
    assert anew.members == store.members
    assert set(anew.quarantined) == set(store.roster.quarantined)


def snapshot(store: NodeStore) -> tuple[object, ...]:
    roster = store.roster
    return store.members, roster.quarantined, roster.expired, roster.forgotten, roster.past_end, roster.departed


@QUICK
@given(ORDERS, st.integers(-20, 20))
@example([8, 9], 5)  # The second statement changes only the entry of a departed node.
def test_after_every_statement_the_roster_is_what_the_definition_says(order: list[int], ahead: int) -> None:
    store = NodeStore(universe().mesh.id)
    for step, index in enumerate(order):
        before, version = snapshot(store), store.roster.version
        store.take(deliveries()[index][1], WALL + ahead)
        assert (snapshot(store) != before) == (store.roster.version != version)
        if step % 5 == 4 or step == len(order) - 1:
            agrees(store, WALL + ahead)


@QUICK
@given(ORDERS, st.lists(st.integers(-20, 20), min_size=1, max_size=6))
def test_a_clock_that_goes_on_or_back_gives_the_verdicts_of_the_new_time(order: list[int], moves: list[int]) -> None:
    store = NodeStore(universe().mesh.id)
    chunk = len(order) // len(moves) + 1
    for at, move in enumerate(moves):
        store.roster.expire(WALL + move)
        for index in order[at * chunk : (at + 1) * chunk]:
            store.take(deliveries()[index][1], WALL + move)
        agrees(store, WALL + move)


@QUICK
@given(ORDERS, st.integers(-20, 20))
def test_members_and_expired_together_are_the_same_by_all_clocks(order: list[int], ahead: int) -> None:
    stores = NodeStore(universe().mesh.id), NodeStore(universe().mesh.id)
    for index in order:
        for store, wall in zip(stores, (WALL, WALL + ahead), strict=True):
            store.take(deliveries()[index][1], wall)
        one, other = ({*store.members, *store.roster.expired} for store in stores)
        assert one == other


@QUICK
@given(ORDERS.flatmap(lambda order: st.tuples(st.just(order), st.permutations(order))))
def test_replicas_that_lost_different_messages_agree_after_they_compared(orders: tuple[list[int], list[int]]) -> None:
    stores = [NodeStore(universe().mesh.id), NodeStore(universe().mesh.id)]
    for store, order, lost in zip(stores, orders, (2, 3), strict=True):
        for position, index in enumerate(order):
            if position % 5 != lost:
                store.take(deliveries()[index][1])
    for _ in range(2):
        stores[0].take(stores[1].everything())
        stores[1].take(stores[0].everything())
    assert stores[0].replica == stores[1].replica
    assert stores[0].replica.digest.of() == stores[1].replica.digest.of()
    assert stores[0].members == stores[1].members
    assert set(stores[0].roster.quarantined) == set(stores[1].roster.quarantined)
    agrees(stores[0])


def test_a_member_has_the_address_that_everyone_computes() -> None:
    store = store_with(FOUNDER)
    member = store.members[FOUNDER.key]
    assert member.address == overlay_address(MESH.id, x25519_public(FOUNDER.wireguard), 0)


def test_an_overdrawn_invite_quarantines_all_its_users_and_one_eviction_frees_the_rest() -> None:
    invite = MESH.invite("two", uses=2)
    users = [MESH.joined(f"user {index}", invite, by) for index, by in enumerate((FOUNDER, SECOND, FOUNDER))]
    sides = [store_with(FOUNDER, SECOND, *users), store_with(FOUNDER, SECOND, *users[::-1])]
    for store in sides:
        assert set(store.roster.quarantined) == {user.key for user in users}
        assert set(store.members) == {FOUNDER.key, SECOND.key}
        store.take([MESH.admin.raw, MESH.evict(users[1]).raw])
        assert set(store.roster.quarantined) == frozenset()
        assert set(store.members) == {FOUNDER.key, SECOND.key, users[0].key, users[2].key}


def test_a_node_that_is_cut_off_and_comes_back_is_not_computed_again() -> None:
    """In a large mesh, an overdrawn invitation may change the state of thousands of members at once."""
    invite = MESH.invite("one", uses=1)
    first, second = (MESH.joined(name, invite, FOUNDER) for name in ("first", "second"))
    store = store_with(FOUNDER, first)
    known = store.members[first.key]
    store.take(second.documents())
    assert store.roster.quarantined[first.key] is known
    store.take([MESH.evict(second).raw])
    assert store.members[first.key] is known


def test_a_renewed_member_stays_when_its_invitation_is_overdrawn() -> None:
    invite = MESH.invite("two", uses=2)
    old, early, late = (MESH.joined(name, invite, by) for name, by in (("o", FOUNDER), ("e", FOUNDER), ("l", SECOND)))
    confirmed = MESH.renewed(old), MESH.renewed(early)
    for nodes in permutations((*confirmed, late)):
        store = store_with(FOUNDER, SECOND, *nodes)
        assert set(store.members) == {FOUNDER.key, SECOND.key, old.key, early.key}
        assert set(store.roster.quarantined) == {late.key}
    # An evict ends all certificates of the same stay, and releases nobody from quarantine.
    store.take([MESH.evict(early, closed=True).raw, old.record(8).raw])
    assert store.roster.verdict(early.key, WALL) is Verdict.REMOVED
    assert store.roster.verdict(late.key, WALL) is Verdict.ORPHANED
    assert old.key in store.members


def test_a_leave_gives_no_use_back() -> None:
    invite = MESH.invite("one")
    users = [MESH.joined(f"user {index}", invite, FOUNDER) for index in range(2)]
    store = store_with(FOUNDER, *users)
    store.take([users[0].leave(5).raw])
    assert store.roster.verdict(users[1].key, WALL) is Verdict.QUARANTINED


def test_an_evicted_user_cannot_overdraw_again_by_leaving_under_a_later_serial() -> None:
    invite = MESH.invite("one")
    users = [MESH.joined(f"user {index}", invite, FOUNDER) for index in range(2)]
    store = store_with(FOUNDER, *users)
    store.take([MESH.evict(users[0]).raw])
    store.take([users[0].leave(9, serial=users[0].serial + 1).raw])
    assert store.roster.verdict(users[1].key, WALL) is Verdict.MEMBER


def test_a_key_belongs_to_the_node_with_a_proof_whatever_came_first() -> None:
    """A member may countersign a node that it has made up, with the keys of another node."""
    invite = MESH.invite("many", uses=9)
    victim, old = MESH.joined("victim", invite, FOUNDER), MESH.joined("old", invite, FOUNDER, proven=False)
    double, twin = (MESH.joined(f"double of {other.label}", invite, SECOND, stolen=other) for other in (victim, old))
    for nodes in ((victim, double), (double, victim)):
        store = store_with(FOUNDER, SECOND, *nodes)
        assert set(store.members) == {FOUNDER.key, SECOND.key, victim.key}
        assert store.roster.verdict(double.key, WALL) is Verdict.KEY_CONFLICT
        store.take([victim.leave(5).raw])
        assert double.key in store.members, "nobody else claims the keys any more"
    # Without any proof, as in certificates of 0.1.0, both nodes stay, and the lower key gets the address.
    assert {old.key, twin.key} <= set(store_with(FOUNDER, SECOND, twin, old).members)


def test_one_members_update_checks_only_that_member() -> None:
    """In a mesh of thousands, all members may have joined with one invitation. An update has to cost the same there."""
    invite = MESH.invite("crowd", uses=60)
    crowd = [MESH.joined(f"crowd {index}", invite, FOUNDER) for index in range(60)]
    store = store_with(FOUNDER, *crowd)
    assert len(store.members) == 61
    checked: list[NodeKey] = []
    original = store.roster.verdict

    class Counting(Roster):
        def verdict(self, node: NodeKey, wall: int) -> Verdict:
            checked.append(node)
            return original(node, wall)

    counting = Counting(store.mesh, store.replica, store.chain)
    counting.update(store.replica, WALL)
    checked.clear()
    store.replica.add_record(VERIFIER.read(crowd[7].record(9).raw))  # type: ignore[arg-type]
    counting.update([crowd[7].key], WALL)
    assert checked == [crowd[7].key]


def test_a_member_expires_at_its_time_and_not_before() -> None:
    node = MESH.founder("short", given=grant(expires=WALL + 100))
    store = store_with(FOUNDER, node)
    for seconds, is_member in ((99, True), (100, False), (50, True), (100, False)):
        store.roster.expire(WALL + seconds)
        assert set(store.members) == ({FOUNDER.key, node.key} if is_member else {FOUNDER.key})


def test_a_countersignature_by_somebody_whose_membership_has_expired_admits_nobody() -> None:
    invite = MESH.invite("late", deadline=WALL + 9 * DAY)
    short = MESH.joined("short", MESH.invite("short"), FOUNDER, given=grant(expires=WALL + DAY))
    for at, admitted in ((WALL + DAY - 1, True), (WALL + DAY, False)):
        late = MESH.joined(f"late {at}", invite, short, at=at)
        made = NodeStore(MESH.id)
        made.take(FOUNDER.documents())
        made.take(late.documents())
        assert (late.key in made.replica.records) == admitted


def test_a_node_that_came_back_after_an_eviction_departs_by_its_leave() -> None:
    evicted = MESH.joined("back", MESH.invite("first"), FOUNDER)
    back = MESH.joined("back", MESH.invite("second"), FOUNDER, serial=2)
    store = store_with(FOUNDER, evicted)
    store.take([MESH.evict(evicted).raw, *back.documents(2)])
    before = store.members
    store.take([back.leave(3).raw])
    assert store.roster.departures(before, WALL) == ((back.key, "leave"),)
