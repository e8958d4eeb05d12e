"""The members that an evicted node had admitted: which of them stay, and which are removed with it."""

from smeg.local.evicting import admitted_below, effects_of_evicting
from tests.builders import MadeMesh, NodeLedger

MESH = MadeMesh("guests")
FOUNDER = MESH.founder()
HOST = MESH.joined("host", MESH.invite("host"), FOUNDER)


def known(*nodes):
    ledger = NodeLedger(MESH.id)
    for node in (FOUNDER, HOST, *nodes):
        ledger.take(node.documents())
    return ledger


def effects_of(ledger, node):
    members, quarantined = ledger.members, ledger.roster.quarantined
    return effects_of_evicting({**members, **quarantined}[node.key], members, quarantined)


def evict(ledger, node):
    its = effects_of(ledger, node)
    ledger.take([MESH.evict(node, closed=True).raw])
    return its


def keys(members):
    return {member.key for member in members}


def test_members_admitted_by_other_invitations_stay_and_those_by_the_same_one_go():
    own = MESH.invite("shared", uses=9)
    host, fellow = MESH.joined("sharer", own, FOUNDER), MESH.joined("fellow", own, FOUNDER)
    guest, double = MESH.joined("guest", MESH.invite("other"), host), MESH.joined("double", own, host)
    below = MESH.joined("below", own, double)
    its = effects_of(known(host, fellow, guest, double, below), host)

    assert keys(its.staying) == its.kept == {guest.key}
    assert keys(its.removed) == {double.key}
    assert its.same_invite == {fellow.key}, "who came by the same invitation through others stays"


def test_an_eviction_releases_no_admitted_member_from_quarantine():
    once = MESH.invite("once")
    one, two = MESH.joined("one", once, FOUNDER), MESH.joined("two", once, HOST)
    its = effects_of(known(one, two), HOST)
    assert (keys(its.staying), keys(its.removed)) == (set(), {two.key})


def test_an_eviction_in_quarantine_makes_room_for_the_others_there():
    once = MESH.invite("once")
    one, two = MESH.joined("one", once, FOUNDER), MESH.joined("two", once, HOST)
    assert effects_of(known(one, two), one).same_invite == {two.key}


def test_all_members_below_a_node_are_found_except_the_asking_node_and_those_below_it():
    many = MESH.invite("many", uses=9)
    guest = MESH.joined("guest", many, HOST)
    below, own = MESH.joined("below", many, guest), MESH.joined("own", many, guest)
    ledger = known(guest, below, own, MESH.joined("mine", many, own))
    assert keys(admitted_below(ledger.members, HOST.key, own.key)) == {guest.key, below.key}
