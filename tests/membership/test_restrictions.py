"""A restriction binds whichever certificate its holder presents, and replicas agree on it."""

from ipaddress import IPv6Network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.membership.recovery import Recovery
from smeg.crdt.roster import Verdict
from smeg.documents.restrictions import NO_ACCESS, NO_RESTRICTION, Restriction, read_restriction, write_restriction
from smeg.documents.signed_settings import seal_setting
from smeg.documents.version_vectors import CausalContext
from smeg.model.addressing.ipv4 import parse_mapped
from smeg.model.settings.restrictions import Holder, holder_in
from smeg.util.replacing import replace
from tests.helpers.builders import DAY, QUICK, WALL, MadeMesh, NodeStore, grant

MESH = MadeMesh("limits")
ADMINS = MESH, MESH.deputy("deputy", 2)
NETWORKS = tuple(map(parse_mapped, ("2001:db8::/32", "10.0.0.0/8", "2001:db8:1::/48", "10.1.0.0/16", "10.2.0.0/16")))
WIDE = replace(grant(), prefixes=NETWORKS[:2], exit=True)
FOUNDER, INVITE = MESH.founder(), MESH.invite("token", uses=2, given=WIDE)
NODE = MESH.joined("node", INVITE, FOUNDER, given=WIDE)
OF_NODE, OF_INVITE = Holder(INVITE.document.hash, NODE.key), Holder(INVITE.document.hash)
LIMITS = st.builds(
    Restriction,
    prefixes=st.lists(st.sampled_from([IPv6Network("::/0"), *NETWORKS]), unique=True).map(tuple),
    exit=st.booleans(),
    ends=st.sampled_from([None, WALL - 1, WALL, WALL + 1, WALL + DAY]),
)


def signed(restriction, holder=OF_NODE, number=1, admin=MESH, seen=None):
    context = CausalContext(seen or {})
    value = write_restriction(restriction)
    (part,) = seal_setting(MESH.id, holder.setting, number, value, admin.admin, admin.admin_seed, WALL, context)
    return [admin.admin.raw, part.raw]


def store_with(*batches):
    store = NodeStore(MESH.id)
    for batch in (FOUNDER.documents(), *batches):
        store.take(batch)
    return store


def allowed(prefixes):
    return {network for network in NETWORKS if any(map(network.subnet_of, prefixes))}


@QUICK
@given(st.lists(st.tuples(st.integers(0, 1), st.booleans(), LIMITS), min_size=1, max_size=6), st.data())
def test_all_changes_that_no_admin_has_replaced_apply_in_any_order_of_delivery(steps, data):
    known, in_force, batches = [set(), set()], {}, [NODE.documents(), MESH.renewed(NODE).documents(2)]
    for index, has_synced, restriction in steps:
        if has_synced:
            known[index] |= known[1 - index]
        number = 1 + max((number for _, number in known[index]), default=0)
        batches.append(signed(restriction, number=number, admin=ADMINS[index], seen=dict(sorted(known[index]))))
        in_force = {change: each for change, each in in_force.items() if change not in known[index]}
        in_force[ADMINS[index].admin.hash, number] = restriction
        known[index].add((ADMINS[index].admin.hash, number))
    roster = store_with(*data.draw(st.permutations(batches))).roster
    end = min((each.ends for each in in_force.values() if each.ends), default=None)
    member = (roster.past_end if end and end <= WALL else roster.members)[NODE.key]
    assert member.restriction.ends == end
    assert member.certified.grant.exit == all(each.exit for each in in_force.values())
    expected = set.intersection(*(allowed(each.prefixes) for each in in_force.values()))
    assert allowed(member.certified.prefixes) == expected


def test_no_later_certificate_lifts_a_restriction():
    store = store_with(NODE.documents(), signed(Restriction((), False, WALL + DAY)))
    again = MESH.joined("node", INVITE, FOUNDER, serial=WALL + 9 * DAY, given=WIDE)
    for counter, node in enumerate((MESH.renewed(NODE, at=WALL + 9 * DAY), MESH.rekeyed(NODE), again), 2):
        store.take(node.documents(counter))
        member = store.members[NODE.key]
        assert member.record.counter == counter
        assert (member.certified.grant.exit, member.certified.prefixes, member.restriction.ends) == (
            False,
            (),
            WALL + DAY,
        )


def test_a_restriction_gives_nothing_and_does_not_apply_to_a_new_invitation():
    narrow = MESH.joined("node", INVITE, FOUNDER)
    assert store_with(narrow.documents(), signed(Restriction())).members[NODE.key].certified.grant == narrow.given
    invited_again = MESH.joined("node", MESH.invite("other"), FOUNDER, serial=2)
    store = store_with(NODE.documents(), signed(NO_ACCESS), invited_again.documents(2))
    assert (store.members[NODE.key].restriction, dict(store.roster.past_end)) == (NO_RESTRICTION, {})


def test_the_end_of_an_invitation_applies_until_a_member_gets_its_own():
    other = MESH.renewed(MESH.joined("other", INVITE, FOUNDER))
    store = store_with(NODE.documents(), other.documents(), signed(Restriction(ends=WALL), OF_INVITE))
    assert set(store.roster.past_end) == store.roster.expired == {NODE.key, other.key}
    store.take(signed(Restriction()))
    assert set(store.members) == {FOUNDER.key, NODE.key}


def test_the_verdict_follows_the_clock_in_both_directions():
    roster = store_with(NODE.documents(), signed(Restriction(ends=WALL + 5))).fork().roster
    for seconds, verdict in ((4, Verdict.MEMBER), (5, Verdict.EXPIRED), (0, Verdict.MEMBER), (6, Verdict.EXPIRED)):
        roster.expire(WALL + seconds)
        assert roster.verdict(NODE.key, WALL + seconds) is verdict
        assert (NODE.key in roster.members) == (verdict is Verdict.MEMBER) == (NODE.key not in roster.past_end)


def test_extensions_do_not_accumulate():
    store, sizes = store_with(NODE.documents()), []
    for day in range(1, 60):
        store.take(
            signed(Restriction(ends=WALL + day * DAY), number=day, seen={MESH.admin.hash: day - 1} if day > 1 else {})
        )
        sizes.append(len(store.everything()))
    assert store.members[NODE.key].restriction.ends == WALL + 59 * DAY
    assert set(sizes[1:]) == {sizes[0] + 1}


@pytest.mark.parametrize("holder", [OF_NODE, OF_INVITE], ids=["member", "invitation"])
def test_a_member_whose_restriction_was_lost_is_left_out_until_the_restriction_is_back(holder):
    restriction = signed(Restriction(exit=False), holder)
    before = Recovery(store_with(NODE.documents(), restriction).store, "home")
    before.request_manifest_save()
    (saved,) = before.update()
    store = store_with(NODE.documents())
    recovery = Recovery(store.store, "home", saved.manifest)
    assert set(recovery.without_lost_restrictions(store.members, FOUNDER.key)) == {FOUNDER.key}
    store.take(restriction)
    assert set(recovery.without_lost_restrictions(store.members, FOUNDER.key)) == {FOUNDER.key, NODE.key}


@pytest.mark.parametrize("change", [(b"{", b""), (b"::/0", b"x"), (b"true", b"1"), (b"null", b"9" * 15), (b"e", b"E")])
def test_a_malformed_restriction_allows_nothing(change):
    assert read_restriction(write_restriction(NO_RESTRICTION)) == NO_RESTRICTION
    assert read_restriction(write_restriction(NO_RESTRICTION).replace(*change)) == NO_ACCESS


def test_each_holder_has_exactly_one_name():
    for holder in (OF_NODE, OF_INVITE, Holder(b"", NODE.key)):
        assert holder_in(holder.setting) == holder
    assert not any(map(holder_in, ("limit::", OF_NODE.setting[:-1] + "b", OF_NODE.setting.upper(), "rules")))
