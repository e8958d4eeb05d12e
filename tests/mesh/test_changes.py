"""Changes on their way to the disk: what is undone, what is repeated, and in which order commands take effect."""

import pytest

from actors.mesh.behaviours import Behaviours
from actors.mesh.changes import RETRY_AFTER, Change, Committer
from actors.mesh.command_queue import CommandQueue
from actors.mesh.lifecycle import State
from smeg import messages as m
from smeg.documents.keys import node_key
from smeg.errors import LocalError, Problem
from smeg.model.devices.device_list import Device
from smeg.model.membership.record_settings import MeshSettings, RoleSetting
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.helpers.builders import MadeMesh
from tests.mesh.worlds import context_of, quick_mesh

MESH = MadeMesh("kept")
OWN, OTHER = MESH.founder("own"), MESH.founder("other", serial=2)
STORED = StoredMesh(MESH.id, "kept", node_key(MESH.root), "smeg-kept", 51820, OWN.wireguard, ())
PHONE = Device("phone", OTHER.wireguard_key, 2**40)
FULL = Problem("store-failed", "the disk is full")


def test_a_change_that_cannot_be_written_is_undone() -> None:
    committer = Committer(STORED)
    committer.commit(Change(files=replace(STORED, devices=(PHONE,)), response={}), request_id=7)
    assert committer.is_writing_files
    assert committer.failed(1, FULL, 0.0) == [m.Reply(7, problem=FULL)]
    assert committer.stored == STORED
    assert not committer.is_writing_files


def test_an_unanswered_change_is_repeated_and_its_documents_are_published_once() -> None:
    committer = Committer(STORED)
    committer.commit(Change(documents=(b"record",)))
    (sent,) = committer.act(Schedule(0.0))
    assert committer.has_unpublished_documents
    assert committer.act(Schedule(RETRY_AFTER - 0.1)) == []
    assert committer.act(Schedule(RETRY_AFTER)) == [sent]
    assert committer.saved(1, RETRY_AFTER) == [m.Publish(MESH.id, (b"record",), number=1)]
    assert committer.saved(1, RETRY_AFTER) == []
    assert not committer.has_unpublished_documents


def test_a_repeated_change_does_not_overwrite_a_later_one() -> None:
    committer = Committer(STORED)
    committer.commit(Change(files=replace(STORED, restored=5), retry=True))
    committer.act(Schedule(0.0))
    committer.failed(1, FULL, 0.0)
    committer.commit(Change(files=replace(committer.stored, devices=(PHONE,))))
    committer.act(Schedule(1.0))
    committer.saved(2, 1.0)
    assert committer.act(Schedule(RETRY_AFTER)) == [m.SaveMesh(replace(STORED, restored=5, devices=(PHONE,)), 1)]


def test_a_command_that_waits_behind_a_failed_change_has_it_repeated_immediately() -> None:
    committer = Committer(STORED)
    committer.commit(Change(response={}, waits_for_annexes=True), request_id=7)
    committer.commit_annexes((b"annex",))
    (sent,) = committer.act(Schedule(0.0))
    (refused,) = committer.failed(1, FULL, 0.0)
    assert (refused.request_id, refused.problem.code) == (7, FULL.code)
    with pytest.raises(LocalError, match="full"):
        committer.raise_if_write_failed()
    committer.commit(Change(response={}, waits_for_annexes=True), request_id=8)
    assert committer.act(Schedule(1.0)) == [sent]
    assert committer.saved(1, 1.0) == [m.Publish(MESH.id, (b"annex",), number=1)], "the first command has its answer"
    committer.raise_if_write_failed()


@pytest.mark.parametrize("may_fail", [False, True])
def test_a_saved_change_is_reported_as_failed_only_if_it_needs_its_annexes(may_fail: bool) -> None:
    committer, files = Committer(STORED), replace(STORED, devices=(PHONE,))
    committer.commit(Change(files=files, response={}, waits_for_annexes=True, annexes_may_fail=may_fail), request_id=7)
    assert committer.saved(1, 0.0) == []
    committer.commit_annexes((b"annex",))
    (reply,) = committer.failed(2, FULL, 0.0)
    assert (reply.request_id, reply.problem is None) == (7, may_fail)
    assert committer.has_failed_changes


def test_a_command_waits_for_the_change_before_it_and_sees_whether_that_was_undone() -> None:
    context = context_of(MESH, OWN, root_seed=MESH.root)
    context.lifecycle.state = State.ACTIVE
    requests, committer = (
        CommandQueue(Behaviours(context, MeshSettings("own", RoleSetting.PEER, ()))),
        context.committer,
    )
    for request_id in (7, 8):
        requests.add(m.Request(request_id, "root-forget", {}))
    requests.run_next(0.0)
    assert [type(message) for message in committer.act(Schedule(0.0))] == [m.SaveMesh]
    assert not requests.poll_next_due(Schedule(0.0))
    assert committer.failed(1, FULL, 0.0) == [m.Reply(7, problem=FULL)]
    assert requests.poll_next_due(Schedule(0.0))
    requests.run_next(0.0)
    (second,) = committer.act(Schedule(0.0))
    assert second.forget_root
    assert committer.saved(2, 0.0) == [m.Reply(8, {"mesh": "home", "changed": True})]


def test_simultaneous_commands_all_take_effect_and_failed_ones_leave_no_trace() -> None:
    world = quick_mesh(1, 2)
    admin, other = world.hosts

    def send_together(*commands: tuple[str, dict[str, object]]) -> None:
        for number, (command, arguments) in enumerate(commands):
            admin.console.tell(m.Request(1000 + number, command, {"mesh": "demo", **arguments}))
        world.run(2.0)

    admin.disk.is_full = True
    send_together(("put-alias", {"alias": "lost"}), ("put-description", {"description": "lost"}))
    admin.disk.is_full = False
    world.run(RETRY_AFTER)
    send_together(
        ("put-description", {"description": "in the attic"}),
        ("set-service", {"service": {"name": "web", "port": 80}}),
        ("grant", {"node": "host2", "exit": True}),
        ("grant", {"node": "host2", "role": "client"}),
    )
    members = other.dashboard.find("demo").table
    profile, grant = members[admin.key].record.profile, members[other.key].certified.grant
    assert (profile.alias, profile.description, len(profile.services)) == ("", "in the attic", 1)
    assert (grant.exit, grant.role.value) == (True, "client")


def test_simultaneous_commands_that_cancel_each_other_are_answered() -> None:
    world = quick_mesh(1, 2)
    admin, other = world.hosts
    other.kill()
    assert world.run(60.0, lambda: admin.members("demo")["host2"] != "alive")
    # Both grants wait behind the description. Together they leave the annexes as they are.
    commands: dict[int, tuple[str, dict[str, object]]] = {
        1000: ("put-description", {"description": "in the attic"}),
        1001: ("grant", {"node": "host2", "exit": True}),
        1002: ("grant", {"node": "host2", "exit": True, "revoke": True}),
    }
    for request_id, (command, arguments) in commands.items():
        admin.console.tell(m.Request(request_id, command, {"mesh": "demo", **arguments}))
    assert world.run(10.0, lambda: commands.keys() <= admin.replies.keys())
    assert [admin.replies[request_id].problem for request_id in commands] == [None] * 3
