"""Changes on their way to the disk: only a change that cannot be written is undone."""

from __future__ import annotations

from dataclasses import replace

import pytest

from smeg import messages as m
from smeg.documents.keys import node_key
from smeg.documents.profile import NodeProfile
from smeg.errors import LocalError, Problem
from smeg.local.saving import SAVE_AGAIN, Purpose, Saving
from smeg.model.static_clients import StaticClient
from smeg.model.stored import StoredMesh
from smeg.schedule import Schedule
from tests.builders import MadeMesh

MESH = MadeMesh("kept")
OWN, OTHER = MESH.founder("own"), MESH.founder("other", serial=2)
STORED = StoredMesh(MESH.id, "kept", node_key(MESH.root), "smeg-kept", 51820, OWN.wireguard, ())
PHONE = StaticClient("phone", OTHER.wireguard_key, 2**40)
FULL = Problem("store-failed", "the disk is full")


def test_a_change_that_cannot_be_written_is_undone_and_others_stay() -> None:
    saving = Saving(STORED)
    saving.save_files(
        Purpose.PROFILE, replace(saving.stored, profile=NodeProfile(alias="desk")), 0.0, reply=m.Reply(7, {})
    )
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


def test_a_request_that_waits_behind_a_failed_save_has_it_repeated_at_once() -> None:
    saving = Saving(STORED)
    saving.reply_after_annexes(m.Reply(7, {}), 0.0)
    asked = saving.save_annexes((b"annex",), 0.0)
    saving.save_files(Purpose.PROFILE, replace(saving.stored, profile=NodeProfile(alias="desk")), 0.0)
    (refusal,) = saving.failed(1, FULL, 0.0)
    assert (refusal.ticket, refusal.problem.code) == (7, FULL.code)
    saving.saved(2, 0.0)
    with pytest.raises(LocalError, match="full"):
        saving.check_written()
    saving.reply_after_annexes(m.Reply(8, {}), 1.0)
    assert saving.retry(Schedule(1.0)) == asked
    assert saving.saved(1, 1.0) == [m.Publish(MESH.id, (b"annex",))], "the first request has its answer already"
    saving.check_written()
