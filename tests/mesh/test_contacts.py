"""Contacts are saved rarely. A node that knows no member introduces itself to them, a few at a time."""

from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.contacts import (
    INTRODUCTION_INTERVAL,
    MIN_REFRESH_INTERVAL,
    REFRESH_DELAY,
    Introduction,
    StoredContacts,
)
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord, read_record
from smeg.documents.tokens import Contact
from smeg.model.membership.members import Members
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.helpers.builders import MadeMesh, NodeStore
from tests.mesh.worlds import context_of

MESH = MadeMesh("introduction")
OWN = MESH.founder("own")
RECORD = read_record(OWN.record(1))
OTHERS = [MESH.founder(f"other {number}") for number in range(8)]
STORE = NodeStore(MESH.id)
for each in (OWN, *OTHERS):
    STORE.take(each.documents())
CONTACTS = tuple(Contact(STORE.members[each.key].certified.curve, ()) for each in OTHERS)


def members_with(count: int) -> Members:
    """This node, and this many of its contacts."""
    return Members.of({each.key: STORE.members[each.key] for each in (OWN, *OTHERS[:count])})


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
        found.append([message.to for message in out if isinstance(message, m.SendNonMember)])
        assert [message.curve for message in out if isinstance(message, m.Dial)] == found[-1]
        assert next_at(introduction) == at + INTRODUCTION_INTERVAL
    return found


def test_a_contact_that_was_slow_to_admit_a_node_gets_more_time_for_its_documents() -> None:
    for join_seconds, interval in (0.1, INTRODUCTION_INTERVAL), (3.0, 6.0), (40.0, 8.0):
        introduction = Introduction(OWN.key)
        introduction.begin(100.0, True, join_seconds)
        assert introduction.poll(stored(CONTACTS), RECORD, Schedule(100.0))
        assert next_at(introduction) == 100.0 + interval


@given(st.binary(min_size=32, max_size=32), st.integers(0, 8))
def test_one_is_asked_then_two_then_four_and_none_twice_before_all_were(own: bytes, count: int) -> None:
    introduction = Introduction(NodeKey(own))
    introduction.begin(10.0, just_joined=False)
    rounds = asked(introduction, CONTACTS[:count], 6)
    assert [len(each) for each in rounds] == [min(2**attempt, count) for attempt in range(6)]
    order = [curve for each in rounds for curve in each][:count]
    assert len(set(order)) == count


def test_a_joiner_first_asks_the_peer_that_admitted_it_and_other_nodes_spread() -> None:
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


def test_introductions_stop_once_half_of_the_contacts_are_known() -> None:
    introduction = begun(just_joined=False)
    introduction.members_changed(members_with(3), CONTACTS)
    assert not over(introduction)
    introduction.members_changed(members_with(4), CONTACTS)
    assert over(introduction)


def test_a_joiner_stops_its_introductions_once_any_member_is_known() -> None:
    introduction = begun(just_joined=True)
    introduction.members_changed(members_with(1), CONTACTS)
    assert over(introduction)


def test_a_node_that_knows_few_contacts_asks_each_at_most_once_more() -> None:
    introduction = begun(just_joined=False)
    for _ in range(4):
        introduction.members_changed(members_with(1), CONTACTS)
        asked(introduction, CONTACTS, 1)
    introduction.members_changed(members_with(1), CONTACTS)
    assert over(introduction)


class Node:
    """The stored contacts of this node, in a mesh with one other peer that publishes `endpoint`."""

    def __init__(self, endpoint: Endpoint) -> None:
        store = NodeStore(MESH.id)
        for node in (OWN, OTHERS[0]):
            store.take([*node.certificates, node.record(1, OwnRecord(node.label, (endpoint,), ())).raw])
        self._members = m.MembersChanged(MESH.id, store.members)
        context = context_of(MESH, OWN)
        context.directory.update(self._members)
        self.contacts = StoredContacts(context)
        self.committer = context.committer

    def members_change(self, now: float) -> None:
        self.contacts.update(self._members, now)

    def written(self, now: float) -> list[tuple[Contact, ...]]:
        """The contacts that go to the disk at this time."""
        self.schedule = Schedule(now)
        self.contacts.act(self.schedule)
        saves = self.committer.act(self.schedule)
        for save in saves:
            self.committer.saved(save.request_id, now)
        return [save.mesh.contacts for save in saves]


def test_contacts_are_written_some_time_after_members_changed_and_only_if_they_differ() -> None:
    endpoint = Endpoint("192.0.2.1", 51800)
    node = Node(endpoint)
    node.members_change(0.0)
    assert node.written(REFRESH_DELAY - 0.1) == []
    assert node.written(REFRESH_DELAY) == [(Contact(CONTACTS[0].curve, (endpoint,)),)]
    node.members_change(REFRESH_DELAY)
    assert node.written(REFRESH_DELAY) == []
    assert node.schedule.deadline == REFRESH_DELAY + MIN_REFRESH_INTERVAL
    assert node.written(REFRESH_DELAY + MIN_REFRESH_INTERVAL) == []


def test_the_endpoint_of_a_short_code_is_kept_while_its_inviter_is_a_member() -> None:
    typed, inner = Endpoint("home.example.net", 51820), Endpoint("10.0.0.5", 51800)
    node, contact = Node(inner), Contact(CONTACTS[0].curve, (inner,), typed)
    assert node.contacts.add(contact) == [m.MembersFoundAt(MESH.id, {contact.curve: typed})]
    assert node.written(0.0) == [(contact,)]
    node.members_change(0.0)
    assert node.written(REFRESH_DELAY) == []
    # An inner address that the member publishes need not be stored, and may belong to another host tomorrow.
    node.contacts.add(replace(contact, found=replace(inner, port=51820)))
    node.written(10.0)
    node.members_change(10.0)
    assert node.contacts.act(Schedule(MIN_REFRESH_INTERVAL + REFRESH_DELAY)) == [m.MembersFoundAt(MESH.id, {})]
