"""The members that an evicted node had admitted: which of them stay, and which are removed with it."""

from actors.mesh.admin.evicting import admitted_transitively, effects_of_evicting
from tests.helpers.builders import MadeMesh, NodeStore

MESH = MadeMesh("evicting")
FOUNDER = MESH.founder()
ADMITTER = MESH.joined("host", MESH.invite("host"), FOUNDER)


def store_with(*nodes):
    store = NodeStore(MESH.id)
    for node in (FOUNDER, ADMITTER, *nodes):
        store.take(node.documents())
    return store


def effects_of(store, node):
    quarantined = store.roster.quarantined
    members = {**store.members, **quarantined}
    return effects_of_evicting(members[node.key], members, quarantined)


def keys(members):
    return {member.key for member in members}


def test_members_admitted_by_other_invitations_stay_and_those_by_the_same_one_go():
    own = MESH.invite("shared", uses=9)
    host, fellow = MESH.joined("sharer", own, FOUNDER), MESH.joined("fellow", own, FOUNDER)
    admitted, double = MESH.joined("admitted", MESH.invite("other"), host), MESH.joined("double", own, host)
    below = MESH.joined("below", own, double)
    effects = effects_of(store_with(host, fellow, admitted, double, below), host)

    assert keys(effects.staying) == effects.exempt_keys == {admitted.key}
    assert keys(effects.removed) == {double.key}
    assert effects.other_invite_users == {fellow.key}, "who came by the same invitation through others stays"


def test_an_eviction_releases_no_admitted_member_from_quarantine():
    once = MESH.invite("once")
    one, two = MESH.joined("one", once, FOUNDER), MESH.joined("two", once, ADMITTER)
    effects = effects_of(store_with(one, two), ADMITTER)
    assert (keys(effects.staying), keys(effects.removed)) == (set(), {two.key})


def test_an_eviction_in_quarantine_makes_room_for_the_others_there():
    once = MESH.invite("once")
    one, two = MESH.joined("one", once, FOUNDER), MESH.joined("two", once, ADMITTER)
    assert effects_of(store_with(one, two), one).other_invite_users == {two.key}


def test_all_members_below_a_node_are_found_except_the_asking_node_and_those_below_it():
    many = MESH.invite("many", uses=9)
    admitted = MESH.joined("admitted", many, ADMITTER)
    below, own = MESH.joined("below", many, admitted), MESH.joined("own", many, admitted)
    store = store_with(admitted, below, own, MESH.joined("mine", many, own))
    assert keys(admitted_transitively(store.members, ADMITTER.key, own.key)) == {admitted.key, below.key}
