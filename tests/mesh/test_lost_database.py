"""A node that has lost documents denies what the rules denied and admits nobody, until they are back or given up."""

import pytest

from smeg.crdt.repair import Repair
from smeg.documents.removes import InviteRevocation, NodeEviction, SettingPart
from smeg.errors import LocalError
from tests.mesh.admins_world import EVERYTHING, MESH, AdminsWorld, Member, text_for
from tests.mesh.worlds import only_via, refusal

pytestmark = pytest.mark.slow

NOTHING = None


def open_port(host: Member) -> int | None:
    """The port that other members reach. These rules allow `all`, so it needs another member in the host's table."""
    if host.table._targets is None:
        return EVERYTHING
    try:
        return host.open_port()
    except IndexError, StopIteration:
        return NOTHING


def loss(host: Member) -> str:
    problems = host.dashboard.status(None, host.runtime.now())["problems"]
    return "".join(each["message"] for each in problems if each["code"] == "documents-lost")


def lose_database(*hosts: Member) -> None:
    for host in hosts:
        host.crash()
        host.disk.corrupt()
    for host in hosts:
        host.start()
    hosts[0].world.run(30.0)


def lose_rows(host: Member, is_lost) -> None:
    """The rows vanish without any sign of damage, as they do with the write-ahead log."""
    host.crash()
    (rows,) = host.disk._documents.values()
    lost = [key for key, raw in rows.items() if is_lost(host.world.verifier.read(raw))]
    assert lost
    for key in lost:
        del rows[key]
    host.start()
    host.world.run(30.0)


def is_version(setting: str, number: int):
    return lambda each: isinstance(each, SettingPart) and each.setting.startswith(setting) and each.serial == number


def cancelled_token(admin: Member) -> str:
    made = admin.do("invite")
    admin.do("cancel-token", token=made["id"])
    admin.world.run(5.0)
    return made["token"]


def admits(host: Member, token: str) -> bool:
    world = host.world
    guest = world.make_host(len(world.hosts) + 1)
    world.hosts.append(guest)
    guest.start()
    world.run(1.0)
    try:
        guest.ask("join-mesh", within=60.0, token=only_via(host, token))
    except LocalError:
        return False
    return True


@pytest.mark.parametrize("hosts", [2, pytest.param(20, marks=pytest.mark.long)], ids=["listed", "divided into ranges"])
def test_an_intact_member_ends_the_loss(hosts):
    world = AdminsWorld(1, hosts, admins=1, repair_interval=600.0)
    admin, other = world.hosts[:2]
    admin.apply(22)
    cancelled, valid = cancelled_token(admin), admin.do("invite")["token"]
    world.run(70.0)
    lose_database(other)
    assert (open_port(other), loss(other)) == (22, "")
    assert (admits(other, cancelled), admits(other, valid)) == (False, True)


@pytest.mark.parametrize("is_older_release", [False, True])
def test_two_members_that_lose_their_databases_together_stay_closed_until_a_third_is_back(
    is_older_release, monkeypatch
):
    world = AdminsWorld(2, 3, admins=1)
    admin, second, third = world.hosts
    admin.apply(22)
    cancelled, valid = cancelled_token(admin), admin.do("invite")["token"]
    world.run(70.0)
    if is_older_release:
        # An older release does not show in repairs that it has lost anything.
        monkeypatch.setattr(Repair, "is_intact", property(lambda _: True, lambda *_: None), raising=False)
    third.crash()
    lose_database(admin, second)
    for host in (admin, second):
        host.restart()
        world.run(30.0)
        assert len(host.members(MESH)) == 2
        assert open_port(host) is NOTHING
        assert "(rules, token cancellations)" in loss(host)
        assert (admits(host, cancelled), admits(host, valid)) == (False, False)
    third.start()
    world.run(60.0)
    assert {(open_port(host), loss(host)) for host in (admin, second)} == {(22, "")}
    assert (admits(second, cancelled), admits(second, valid)) == (False, True)


def test_a_mesh_without_rules_passes_traffic_but_two_damaged_members_do_not_vouch_for_each_other():
    world = AdminsWorld(3, 2, admins=1)
    valid = world.hosts[0].do("invite")["token"]
    world.run(70.0)
    lose_database(*world.hosts)
    for host in world.hosts[:2]:
        host.restart()
        assert (len(host.members(MESH)), open_port(host), admits(host, valid)) == (2, EVERYTHING, False)
        assert "denies" not in loss(host) != ""


def test_a_member_that_is_out_of_date_does_not_end_the_loss():
    world = AdminsWorld(4, 2, admins=1)
    admin, laptop = world.hosts
    admin.apply(22)
    world.run(70.0)
    laptop.crash()
    admin.apply(23)
    cancelled = cancelled_token(admin)
    lose_database(admin)
    laptop.start()
    world.run(60.0)
    assert admin.versions("rules"), "it has the first version again"
    assert (open_port(admin), admits(admin, cancelled)) == (NOTHING, False)


def test_an_earlier_version_does_not_stand_in_for_lost_rules_but_a_later_one_does():
    world = AdminsWorld(5, 2, admins=1)
    admin, other = world.hosts
    other.crash()
    admin.apply(22), admin.apply(23)
    lose_rows(admin, is_version("rules", 2))
    admin.restart()
    assert (open_port(admin), "(rules)" in loss(admin)) == (NOTHING, True)
    assert "none to restore" in refusal(admin, "rules-apply", text="allow: []", trial=60).message
    preview = admin.dashboard.rules_preview(MESH, admin.runtime.wall()).check(text_for(22))
    assert {each["gained"] for each in preview["changes"]} == {True}
    assert admin.apply(22) > 2
    world.run(5.0)
    assert (open_port(admin), loss(admin)) == (22, "")


def test_a_trial_does_not_end_in_an_open_mesh_if_the_rules_before_it_are_lost():
    world = AdminsWorld(6, 2, admins=1)
    admin, other = world.hosts
    other.crash()
    admin.apply(22), admin.apply(23, trial=60)
    lose_rows(admin, is_version("rules", 1))
    world.run(120.0)
    assert open_port(admin) is NOTHING


def test_a_tag_that_was_taken_away_does_not_count_again():
    world = AdminsWorld(7, 2, admins=1)
    admin, other = world.hosts
    other.crash()
    admin.tag(other, "staff")
    admin.do("rules-apply", text="allow: [{from: 'tag:staff', ports: 22}]")
    admin.tag(other, "staff", revoke=True)
    lose_rows(admin, is_version("tags:", 2))
    assert (open_port(admin), "(tags)" in loss(admin)) == (NOTHING, True)


def test_a_lost_cancellation_stops_admissions_and_leaves_the_rules_in_force():
    world = AdminsWorld(8, 2, admins=1)
    admin, other = world.hosts
    other.crash()
    admin.apply(22)
    cancelled = cancelled_token(admin)
    lose_rows(admin, lambda each: isinstance(each, InviteRevocation))
    assert (open_port(admin), admits(admin, cancelled)) == (22, False)


@pytest.mark.parametrize("whole", [False, True], ids=["rows", "database"])
def test_an_evicted_machine_returns_only_when_the_loss_is_accepted(whole):
    world = AdminsWorld(9, 2, admins=1)
    admin, stolen = world.hosts
    world.run(70.0)
    stolen.crash()
    admin.do("evict", node=stolen.name)
    world.run(5.0)
    lose_database(admin) if whole else lose_rows(admin, lambda each: isinstance(each, NodeEviction))
    stolen.start()
    world.run(120.0)
    assert (list(admin.members(MESH)), "(evictions)" in loss(admin)) == ([admin.name], True)
    admin.do("accept-loss")
    assert world.run(120.0, lambda: stolen.name in admin.members(MESH))


def test_accepting_the_loss_refuses_older_tokens_for_good_and_does_not_speak_for_another_member():
    world = AdminsWorld(10, 2, admins=1)
    admin, other = world.hosts
    admin.apply(22)
    cancelled = cancelled_token(admin)
    assert admin.do("accept-loss") == {"lost": "", "tokens_since": None, "has_rules": True, "changed": False}
    world.run(70.0)
    lose_database(admin, other)
    admin.disk.is_full = True
    assert refusal(admin, "accept-loss").code == "disk-full"
    admin.disk.is_full = False
    assert admin.do("accept-loss")["tokens_since"] > admin.runtime.wall() - 5
    admin.restart()
    world.run(30.0)
    assert (open_port(admin), loss(admin), admits(admin, cancelled)) == (EVERYTHING, "", False)
    assert (open_port(other), admits(other, cancelled)) == (NOTHING, False)
    assert admits(admin, admin.do("invite")["token"])
    assert admin.apply(23) == 2, "the other member waits for version 1 or a later one"
    world.run(10.0)
    assert (open_port(other), "(token cancellations)" in loss(other)) == (23, True)


def test_without_a_manifest_a_damaged_node_does_not_assume_that_there_were_no_rules():
    world = AdminsWorld(11, 2, admins=1)
    admin, other = world.hosts
    world.run(70.0)
    other.crash()
    admin.disk._manifests.clear()
    lose_database(admin)
    admin.restart()
    assert (open_port(admin), "any rules" in loss(admin)) == (NOTHING, True)
    other.start()
    assert world.run(60.0, lambda: (open_port(admin), loss(admin)) == (EVERYTHING, ""))


def test_the_only_peer_gets_its_documents_back_from_a_client():
    world = AdminsWorld(12, 1, admins=1, repair_interval=10.0)
    server, laptop = world.hosts[0], world.make_host(2)
    laptop.start(role="client")
    world.run(1.0)
    laptop.ask("join-mesh", token=server.do("invite")["token"])
    server.apply(22)
    world.run(300.0)
    lose_database(server)
    assert world.run(60.0, lambda: (open_port(server), loss(server)) == (22, ""))
