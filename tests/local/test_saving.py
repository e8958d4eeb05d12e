"""Changes on their way to the disk: only a change that cannot be written is undone, and contacts are written rarely."""

from __future__ import annotations

from dataclasses import replace

import pytest

from smeg import messages as m
from smeg.documents.card import Card
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import node_key
from smeg.documents.records import OwnRecord
from smeg.documents.tokens import Contact
from smeg.errors import LocalError, Problem
from smeg.local.contacts import CONTACTS_AFTER, CONTACTS_EVERY, StoredContacts
from smeg.local.neighbours import Neighbours
from smeg.local.saving import SAVE_AGAIN, Purpose, Saving
from smeg.model.static_clients import StaticClient
from smeg.model.stored import StoredMesh
from smeg.schedule import Schedule
from tests.builders import Desk, MadeMesh

MESH = MadeMesh("kept")
OWN, OTHER = MESH.founder("own"), MESH.founder("other", serial=2)
STORED = StoredMesh(MESH.id, "kept", node_key(MESH.root), "smeg-kept", 51820, OWN.wireguard, ())
PHONE = StaticClient("phone", OTHER.wireguard_key, 2**40)
FULL = Problem("store-failed", "the disk is full")


def test_a_change_that_cannot_be_written_is_undone_and_others_stay() -> None:
    saving = Saving(STORED)
    saving.save_files(Purpose.CARD, replace(saving.stored, card=Card(alias="desk")), 0.0, reply=m.Reply(7, {}))
    saving.save_files(Purpose.STATIC_CLIENTS, replace(saving.stored, statics=(PHONE,)), 0.0)
    assert saving.failed(1, FULL, 0.0) == [m.Reply(7, problem=FULL)]
    assert saving.stored == replace(STORED, statics=(PHONE,))
    saving.failed(2, FULL, 0.0)
    assert saving.stored == STORED


def test_an_unanswered_save_is_repeated_and_its_documents_are_published_once() -> None:
    saving = Saving(STORED)
    asked = saving.save_documents(Purpose.RECORD, (b"record",), 0.0)
    assert saving.has_documents_to_publish()
    assert saving.retry(Schedule(SAVE_AGAIN - 0.1)) == []
    assert saving.retry(Schedule(SAVE_AGAIN)) == asked
    assert saving.saved(1, SAVE_AGAIN) == [m.Publish(MESH.id, (b"record",))]
    assert saving.saved(1, SAVE_AGAIN) == []
    assert not saving.has_documents_to_publish()


def test_contacts_are_written_some_time_after_members_changed_and_only_if_they_differ() -> None:
    desk = Desk(MESH.id)
    for node in (OWN, OTHER):
        desk.take([*node.certificates, node.record(1, OwnRecord(node.label, (Endpoint("192.0.2.1", 51800),), ())).raw])
    neighbours, saving = Neighbours(OWN.key), Saving(STORED)
    neighbours.update(m.MembersChanged(MESH.id, 1, desk.members))
    contacts = StoredContacts(neighbours, saving)
    contacts.members_changed(0.0)
    assert contacts.refresh(Schedule(CONTACTS_AFTER - 0.1), active=True) == []
    assert contacts.refresh(Schedule(CONTACTS_AFTER), active=False) == [], "not before the node takes part"
    (written,) = contacts.refresh(Schedule(2 * CONTACTS_AFTER), active=True)
    assert isinstance(written, m.SaveMesh)
    assert [contact.curve for contact in written.mesh.contacts] == [desk.members[OTHER.key].standing.curve]
    contacts.members_changed(2 * CONTACTS_AFTER)
    later = Schedule(2 * CONTACTS_AFTER)
    assert contacts.refresh(later, active=True) == []
    assert later.deadline == 2 * CONTACTS_AFTER + CONTACTS_EVERY
    assert contacts.refresh(Schedule(2 * CONTACTS_AFTER + CONTACTS_EVERY), active=True) == []


def test_where_a_code_was_answered_is_kept_as_long_as_its_maker_is_a_member() -> None:
    typed, inner = Endpoint("home.example.net", 51820), Endpoint("10.0.0.5", 51800)
    desk = Desk(MESH.id)
    for node in (OWN, OTHER):
        desk.take([*node.certificates, node.record(1, OwnRecord(node.label, (inner,), ())).raw])
    curve = desk.members[OTHER.key].standing.curve
    neighbours, saving = Neighbours(OWN.key), Saving(STORED)
    contacts = StoredContacts(neighbours, saving)
    told, saved = contacts.add(Contact(curve, (inner,), typed), 0.0)
    assert told == m.MembersFoundAt(MESH.id, 1, {curve: typed})
    assert isinstance(saved, m.SaveMesh)
    neighbours.update(m.MembersChanged(MESH.id, 1, desk.members))
    contacts.members_changed(0.0)
    assert contacts.refresh(Schedule(CONTACTS_AFTER), active=True) == [], "nothing has changed"
    assert saving.stored.contacts == (Contact(curve, (inner,), typed),)
    # An inner address that the member publishes need not be stored, and may belong to another host tomorrow.
    contacts.add(Contact(curve, (inner,), replace(inner, port=51820)), 10.0)
    contacts.members_changed(10.0)
    told, saved = contacts.refresh(Schedule(CONTACTS_EVERY + CONTACTS_AFTER), active=True)
    assert told == m.MembersFoundAt(MESH.id, 3, {})


def test_a_request_that_waits_behind_a_failed_save_has_it_repeated_at_once() -> None:
    saving = Saving(STORED)
    saving.reply_after_annexes(m.Reply(7, {}), 0.0)
    asked = saving.save_annexes((b"annex",), 0.0)
    saving.save_files(Purpose.CARD, replace(saving.stored, card=Card(alias="desk")), 0.0)
    (refusal,) = saving.failed(1, FULL, 0.0)
    assert (refusal.ticket, refusal.problem.code) == (7, FULL.code)
    saving.saved(2, 0.0)
    with pytest.raises(LocalError, match="full"):
        saving.check_written()
    saving.reply_after_annexes(m.Reply(8, {}), 1.0)
    assert saving.retry(Schedule(1.0)) == asked
    assert saving.saved(1, 1.0) == [m.Publish(MESH.id, (b"annex",))], "the first request has its answer already"
    saving.check_written()
