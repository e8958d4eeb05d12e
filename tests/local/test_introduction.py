"""A node that knows no member introduces itself to its contacts: to a few at a time, and to all of them in the end."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.documents.records import read_record
from smeg.documents.tokens import Contact
from smeg.local.contacts import AGAIN, Introduction
from smeg.model.members import Members
from smeg.model.stored import StoredMesh
from smeg.schedule import Schedule
from tests.builders import Desk, MadeMesh

MESH = MadeMesh("introduction")
OWN = MESH.founder("own")
RECORD = read_record(OWN.record(1))
OTHERS = [MESH.founder(f"other {number}") for number in range(8)]
DESK = Desk(MESH.id)
for each in (OWN, *OTHERS):
    DESK.take(each.documents())
CONTACTS = tuple(Contact(DESK.members[each.key].standing.curve, ()) for each in OTHERS)


def known(count: int) -> Members:
    """This node, and this many of its contacts."""
    return Members.of({each.key: DESK.members[each.key] for each in (OWN, *OTHERS[:count])})


def stored(contacts: tuple[Contact, ...]) -> StoredMesh:
    return StoredMesh(MESH.id, "home", OWN.key, "smeg0", 51820, OWN.wireguard, tuple(OWN.certificates), contacts)


def next_at(introduction: Introduction) -> float | None:
    schedule = Schedule(0.0)
    assert introduction.poll(stored(CONTACTS), RECORD, schedule) == []
    return schedule.deadline


def asked(introduction: Introduction, contacts: tuple[Contact, ...], attempts: int) -> list[list[bytes]]:
    """The contacts that each attempt asks. Each of them is dialled first."""
    mesh, found = stored(contacts), []
    for _ in range(attempts):
        at = next_at(introduction)
        assert at is not None
        out = introduction.poll(mesh, RECORD, Schedule(at))
        found.append([message.to for message in out if isinstance(message, m.SendGuest)])
        assert [message.curve for message in out if isinstance(message, m.Dial)] == found[-1]
        assert next_at(introduction) == at + AGAIN
    return found


@given(st.binary(min_size=32, max_size=32), st.integers(0, 8))
def test_one_is_asked_then_two_then_four_and_none_twice_before_all_were(own: bytes, count: int) -> None:
    introduction = Introduction(NodeKey(own))
    introduction.begin(10.0, just_joined=False)
    rounds = asked(introduction, CONTACTS[:count], 6)
    assert [len(each) for each in rounds] == [min(2**attempt, count) for attempt in range(6)]
    said = [curve for each in rounds for curve in each][:count]
    assert len(set(said)) == count


def test_who_was_just_let_in_asks_first_who_did_it_and_others_spread() -> None:
    def first(own: bytes, just_joined: bool) -> bytes:
        introduction = Introduction(NodeKey(own))
        introduction.begin(10.0, just_joined)
        return asked(introduction, CONTACTS, 1)[0][0]

    keys = [bytes([number]) * 32 for number in range(64)]
    assert {first(key, just_joined=True) for key in keys} == {CONTACTS[0].curve}
    assert {first(key, just_joined=False) for key in keys} == {contact.curve for contact in CONTACTS}


def begun(just_joined: bool) -> Introduction:
    introduction = Introduction(OWN.key)
    introduction.begin(10.0, just_joined)
    return introduction


def over(introduction: Introduction) -> bool:
    return next_at(introduction) is None


def test_who_knows_half_of_its_contacts_asks_nobody_more() -> None:
    introduction = begun(just_joined=False)
    introduction.members_changed(known(3), CONTACTS)
    assert not over(introduction)
    introduction.members_changed(known(4), CONTACTS)
    assert over(introduction)


def test_who_was_let_in_asks_nobody_more_as_soon_as_anybody_is_known() -> None:
    introduction = begun(just_joined=True)
    introduction.members_changed(known(1), CONTACTS)
    assert over(introduction)


def test_who_knows_few_of_its_contacts_asks_each_of_them_at_most_once_more() -> None:
    introduction = begun(just_joined=False)
    for _ in range(4):
        introduction.members_changed(known(1), CONTACTS)
        asked(introduction, CONTACTS, 1)
    introduction.members_changed(known(1), CONTACTS)
    assert over(introduction)
