"""A member from before 2.0.0 is reported. Only a running one holds anything back."""

from types import SimpleNamespace

import pytest

from actors.control.reports.status.unsupported_members import unsupported_members
from smeg import messages as m
from smeg.sso.settings import Folders
from smeg.sso.setup import find_warnings
from smeg.util.replacing import replace
from tests.access.company import Company
from tests.mesh.admins_world import MESH

pytestmark = pytest.mark.slow

GOSSIP_OF_1_9 = 12
INVITE_GUEST = "invite", "--member", "--owner", "priya", "--reach", "laptop:ssh"


@pytest.fixture
def world():
    """An admin, the unsupported member `old`, and `laptop`."""
    world = Company(3)
    admin, old, laptop = world.hosts
    old.configured_name = "old"
    old.kill()
    old.start(protocol=GOSSIP_OF_1_9)
    laptop.reset("laptop")
    world.hire(old)
    world.hire(laptop)
    admin.do("rules-remove")
    world.run(2)
    return world


def reported(host):
    """What `status` says about versions, by its list and the code."""
    status = host.dashboard.status(None, host.runtime.now())
    rows = ((kind, row) for kind in ("problems", "notes") for row in status[kind])
    return {(kind, row["code"]): row for kind, row in rows if row["code"].startswith(("unsupported-", "older-"))}


def switch_off(world):
    admin, old, _ = world.hosts
    old.crash()
    assert world.run(120, lambda: old.key in admin.view.pruned)


def test_a_running_one_is_a_problem_until_it_is_upgraded(world):
    admin, old, _ = world.hosts
    ((place, problem),) = reported(admin).items()
    assert place == ("problems", "unsupported-version")
    assert problem["message"].endswith("may ignore rules, expiries and evictions, and let guests in: old")
    old.restart()
    assert world.run(30, lambda: not reported(admin))


def test_an_offline_one_is_a_note_until_it_is_forgotten(world):
    admin = world.hosts[0]
    switch_off(world)
    ((place, note),) = reported(admin).items()
    assert place == ("notes", "unsupported-offline")
    assert "smeg-cli forget demo" in note["hint"]
    assert "admin remove" not in note["hint"]
    admin.does("forget", "old")
    assert not reported(admin)


def test_an_offline_admin_has_to_be_removed_first(world):
    admin = world.hosts[0]
    admin.does("admin", "add", "old")
    switch_off(world)
    (note,) = reported(admin).values()
    assert note["hint"].endswith("for old, run `smeg-cli admin remove demo NAME` first")


def test_an_offline_one_is_no_problem_just_after_a_start(world):
    admin = world.hosts[0]
    switch_off(world)
    admin.kill()
    admin.start()
    seen = set()
    for _ in range(100):
        world.run(0.1)
        seen.update(reported(admin))
    assert seen == {("notes", "unsupported-offline")}


def test_a_running_one_is_a_problem_again_soon_after_a_start(world):
    admin = world.hosts[0]
    admin.restart()
    assert world.run(10, lambda: ("problems", "unsupported-version") in reported(admin))


def test_a_hidden_one_and_one_whose_daemon_is_down_are_offline(world):
    admin, old, _ = world.hosts
    view = admin.view
    members = m.MembersChanged(view.id, view.table.change({old.key: None}), all_members=view.table)
    is_down = replace(view.liveness, down=frozenset({old.key}))
    for changed in (replace(view, members=members), replace(view, liveness=is_down)):
        (note,) = unsupported_members(changed, admin.key, admin.runtime.now())
        assert (note.code, note.message.endswith(": old")) == ("unsupported-offline", True)


def test_rules_status_lists_it_as_unable(world):
    admin = world.hosts[0]
    admin.do("rules-apply", text="allow: [{from: all}]")
    world.run(2)
    (row,) = (row for row in admin.rules()["members"] if row["state"] != "enforced")
    assert (row["name"], row["state"], "before 2.0.0" in row["problem"]) == ("old", "cannot", True)


def test_nobody_becomes_a_guest_while_it_runs(world):
    admin = world.hosts[0]
    tablet = admin.add_device("tablet")
    makers = ("invite",), ("device", "add", "phone"), ("device", "add", "phone", "--peer", "old"), ("grant", "laptop")
    commands = [INVITE_GUEST, *((*maker, "--tag", "guest") for maker in (*makers, ("grant", tablet)))]
    for command in commands:
        error = admin.refuses(*command)
        assert (error["code"], error["message"].endswith("before 2.0.0: old")) == ("old-version", True), command
    assert admin.shows("list-tokens")["tokens"] == []
    assert [(row["name"], row["tags"]) for row in admin.shows("device", "list")["devices"]] == [("tablet", [])]


def test_an_offline_one_holds_back_no_guest(world):
    admin = world.hosts[0]
    switch_off(world)
    assert admin.does(*INVITE_GUEST)["token"]


def test_expiries_and_revocations_warn_of_it(world):
    admin = world.hosts[0]
    admin.do("grant", node="laptop", exit=True)
    world.run(5)
    answers = (
        admin.do("grant", node="laptop", exit=True, revoke=True),
        admin.do("grant", node="laptop", lasts=3600),
        admin.do("invite", lasts=3600),
    )
    for answer in answers:
        (warning,) = (row for row in answer["warnings"] if row["code"] == "old-version")
        assert warning["message"].endswith(": old")


def test_the_sign_on_service_warns_of_it(world, tmp_path):
    admin = world.hosts[0]
    folders = Folders(tmp_path, tmp_path)
    folders.policy.write_text("allow: {groups: [staff]}")
    warnings = find_warnings(lambda call: admin._send(None, call, None), SimpleNamespace(mesh=MESH), folders)
    assert any(each.endswith("upgrade or forget old") for each in warnings)
