"""`smeg-cli recover` and `admin remove --undo` with the journal, in the simulator."""

from base64 import b64encode
from datetime import UTC, datetime, timedelta

import pytest
from click import BadParameter

from smeg.cli.expiry_parameters import Ago
from smeg.commands.argument_limits import JOURNAL_SECONDS
from smeg.documents.recovery_codes import read_code, write_code
from smeg.edges.disk import journal_table
from smeg.errors import LocalError
from tests.access.company import rules_text
from tests.helpers.variations import long_cases
from tests.recovery.home import Home

pytestmark = pytest.mark.slow


def apply_rules(host, *ports):
    for port in ports:
        host.do("rules-apply", text=rules_text({"": port}), replace=True)
        host.world.run(2)


def wreck(world):
    laptop, nas = world.laptop, world.nas
    apply_rules(laptop, 22, 23, 24)
    for name in ("bank", "mail", "news"):
        laptop.do("add-name", name=name, target=laptop.name)
    laptop.does("revoke", nas.name, "--tag", "storage")
    for tag in ("open", "loot"):
        laptop.does("grant", nas.name, "--tag", tag)
    for host in (nas, world.web):
        laptop.does("grant", host.name, "--exit")
    laptop.does("device", "add", "spy", "--peer", world.web.name, "--public-key", laptop.new_key())
    laptop.does("device", "remove", "phone")
    world.hire(world.others[0])


def test_a_recovery_brings_the_mesh_back_as_it_was():
    world = Home()
    laptop, web = world.laptop, world.web
    laptop.do("add-name", name="printer", target=web.name)
    laptop.do("add-service-address", name="wiki", providers=[web.name], ports=["80"])
    world.steal()
    wreck(world)
    web.restart()
    world.run(20)

    preview = world.preview()
    assert [row["name"] for row in preview["returning"]] == ["phone.host2"]
    assert [name.split()[0] for name in preview["removed"]] == ["host4", "spy.host2"]
    assert {"rules-changed", "names-changed", "tags-changed", "device-evicted"} <= {
        row["what"] for row in preview["undone"]
    }

    assert world.recover("--readmit", "phone")["delivered"]
    world.assert_restored()
    assert web.ports_for(world.phone) is not None
    assert [row["name"] for row in web.shows("admin", "list")["admins"]] == [web.name]
    assert web.disk.load().meshes[0].root_seed is None
    apply_rules(web, 25)
    assert world.nas.ports_for(web.view.address, [25]) == {25}


def test_keep_changes_undoes_nothing():
    world = Home()
    apply_rules(world.laptop, 22)
    world.steal()
    world.laptop.kill()
    answer = world.web.does("recover", world.laptop.name, "--keep-changes", input=world.code)
    assert (answer["undone"], answer["returning"], answer["removed"]) == ([], [], [])
    world.assert_restored()
    world.others[0].join(world.web.does("invite")["token"], via=world.web)


@pytest.mark.long
def test_the_thiefs_clock_does_not_matter():
    world = Home()
    world.run(500)
    world.steal()
    world.laptop.kill()
    for host in (world.laptop, *world.others):
        host.runtime.wall_error -= 400
    world.laptop.start()
    world.run(5)
    wreck(world)
    world.recover("--readmit", "all")
    world.assert_restored()


@pytest.mark.long
def test_a_token_from_before_the_theft_lets_nobody_in():
    world = Home(6)
    rightful, early, late = world.others
    token = world.laptop.does("invite", "--uses", "3")["token"]
    rightful.join(token)
    world.steal()
    early.join(token, via=world.web)
    world.recover()
    world.assert_restored()
    with pytest.raises(LocalError, match="cancelled"):
        late.join(token, via=world.web)


def test_what_was_rightly_removed_stays_out():
    world = Home(6)
    laptop, web = world.laptop, world.web
    deputy, contractor, newcomer = world.others
    for host in (deputy, contractor):
        world.hire(host)
    world.add_admin(deputy)
    devices = {name: web.add_device(name) for name in ("lost", "paused", "renewed")}
    token = deputy.does("invite", "--tag", "dev")
    world.steal()
    laptop.does("device", "remove", "lost")
    laptop.does("device", "disable", "paused")
    laptop.renew_device("renewed")
    laptop.does("device", "disable", "phone")
    laptop.does("grant", contractor.name, "--lasts", "1s")
    laptop.does("cancel-token", *(row["id"] for row in deputy.shows("list-tokens")["tokens"]))
    laptop.does("admin", "remove", deputy.name)

    returning = {row["name"]: row["kind"] for row in world.preview()["returning"]}
    expected = {f"{name}.host2": "device" for name in (*devices, "phone")}
    assert returning == {**expected, contractor.name: "member", deputy.name: "admin"}
    assert "admin-removed" in [row["what"] for row in world.preview()["undone"]]
    assert world.refusal()["code"] == "readmit-needed"
    world.recover("--readmit", "phone")
    removals = (row for row in web.shows("history")["entries"] if row["what"] == "admin-removed")
    assert [row["detail"] for row in removals if row["by"] == laptop.name] == ["void"]

    assert [name for name, address in devices.items() if web.ports_for(address) is not None] == []
    assert web.ports_for(world.phone) is not None
    assert web.ports_for(contractor.view.address) is None
    assert [row["name"] for row in web.shows("admin", "list")["admins"]] == [web.name]
    with pytest.raises(LocalError, match="cancelled"):
        newcomer.join(token["token"], via=web)


@pytest.mark.long
def test_a_removal_after_the_preview_is_not_decided_silently():
    world = Home()
    world.steal()
    world.laptop.does("device", "remove", "phone")
    root = b64encode(read_code(world.code)).decode()
    with pytest.raises(LocalError, match="since the preview: phone"):
        world.web.do("recover", node=world.laptop.name, since=10, root=root)


def test_the_preview_tells_whether_the_root_key_was_used():
    world = Home(3)
    world.steal()
    apply_rules(world.laptop, 22)
    assert not world.preview()["warnings"]
    world.add_admin(world.nas)
    assert [each["code"] for each in world.preview()["warnings"]] == ["root-used"]


@pytest.mark.parametrize(("seconds", "complaint"), [(60, "is in the future"), (-31 * 86400, "is too long ago")])
def test_since_takes_a_local_time(seconds, complaint):
    since = Ago(JOURNAL_SECONDS)
    assert 7200 <= since.convert(f"{datetime.now(UTC) - timedelta(hours=2)}", None, None) < 7260
    with pytest.raises((BadParameter, LocalError), match=complaint):
        since.convert(f"{datetime.now(UTC) + timedelta(seconds=seconds)}", None, None)


def test_the_refusals_change_nothing():
    world = Home()
    world.steal()
    apply_rules(world.laptop, 22)
    assert world.refusal(code=write_code(bytes(32)))["code"] == "wrong-root"
    assert world.refusal(on=world.laptop)["code"] == "evict-self"
    assert world.web.refuses("recover", "host3", "--keep-changes")["code"] == "not-an-admin"
    assert world.web.refuses("recover", "host1", "--since", "1d")["code"] == "journal-too-short"
    world.hire(late := world.others[0])
    world.run(20)
    assert world.refusal(on=late)["code"] == "journal-too-short"
    assert [row["name"] for row in world.web.shows("admin", "list")["admins"]] == [world.laptop.name]


@pytest.mark.parametrize("fault", ["partition", *long_cases("off")])
def test_a_member_that_was_cut_off_needs_force(fault):
    world = Home()
    world.run(30)
    world.cut_off(world.nas) if fault == "partition" else world.nas.kill()
    world.run(120)
    apply_rules(world.laptop, 22)
    world.steal()
    world.cut_off() if fault == "partition" else world.nas.start()
    world.run(60)
    assert world.refusal(on=world.nas)["code"] == "was-cut-off"
    assert world.preview()["undone"] == []
    assert [row["what"] for row in world.recover("--force", on=world.nas)["undone"]] == ["rules-changed"]


@pytest.mark.long
def test_the_only_other_peer_needs_no_force_although_it_was_alone():
    world = Home()
    world.nas.leave()
    world.laptop.kill()
    world.run(120)
    world.steal()
    world.recover()
    world.assert_restored(world.web)


@pytest.mark.long
@pytest.mark.parametrize("order", ["earlier first", "later first", "concurrent"])
def test_of_two_recoveries_the_earlier_time_wins(order):
    world = Home()
    laptop, web, nas = world.laptop, world.web, world.nas
    token = laptop.does("invite", "--uses", "2")["token"]
    world.steal()
    apply_rules(laptop, 22, 23)
    world.others[0].join(token)
    world.run(20)
    later = world.runtime.time
    world.run(3)
    apply_rules(laptop, 24, 25)
    laptop.kill()

    def recover_later():
        nas.does("recover", laptop.name, "--since", f"{round(world.runtime.time - later)}s", input=world.code)

    if order == "concurrent":
        world.cut_off(nas)
    for step in (world.recover, recover_later) if order == "earlier first" else (recover_later, world.recover):
        step()
    world.cut_off()
    world.run(120)
    world.assert_restored()
    assert {row["name"] for row in web.shows("admin", "list")["admins"]} == {web.name, nas.name}


@pytest.mark.long
def test_a_recovery_works_after_another_admins_evict():
    world = Home(5)
    deputy = world.others[1]
    world.hire(deputy)
    world.add_admin(deputy)
    world.steal()
    wreck(world)
    deputy.does("evict", world.laptop.name)
    world.recover("--readmit", "all")
    world.assert_restored(world.web, world.nas, deputy)


@pytest.mark.long
def test_another_admins_later_changes_stay():
    world = Home(5)
    deputy = world.others[1]
    world.hire(deputy)
    world.add_admin(deputy)
    world.steal()
    world.laptop.do("add-name", name="bank", target=world.laptop.name)
    world.run(3)
    deputy.do("add-name", name="printer", target=world.web.name)
    deputy.does("device", "disable", "phone")
    answer = world.recover()
    assert [row["code"] for row in answer["warnings"]] == ["change-inherited"]
    assert "printer" in world.state()["names"]
    assert world.state()["machines"]["phone"]["disabled"]


def with_deputy(hosts=4):
    world = Home(hosts)
    world.add_admin(world.nas)
    return world


@pytest.mark.parametrize("rescuer", ["evicted", *long_cases("connected", "off")])
def test_the_thiefs_machine_goes_although_another_admin_has_renewed_its_certificate(rescuer):
    world = with_deputy(5)
    web, (pc, rightful) = world.web, world.others
    world.hire(rightful)
    world.nas.does("grant", rightful.name, "--exit")
    world.steal()
    if rescuer == "evicted":
        world.laptop.does("evict", web.name)
    elif rescuer == "off":
        web.kill()
    world.hire(pc)
    world.laptop.kill()
    world.run(12)
    pc.do("rotate-key", overlap=1)
    world.run(5)
    if rescuer == "off":
        web.start()
        world.run(15)
    removed = [name.split()[0] for name in world.recover("--force")["removed"]]
    assert removed == ([] if rescuer == "evicted" else [pc.name])
    world.assert_restored()


@pytest.mark.long
def test_the_preview_warns_of_permissions_that_another_admin_has_signed_again():
    world = with_deputy(3)
    world.steal()
    world.laptop.does("grant", world.web.name, "--exit")
    assert world.preview()["warnings"] == []
    world.nas.does("grant", world.web.name, "--prefix", "192.168.7.0/24")
    (warning,) = world.preview()["warnings"]
    assert warning["message"].endswith("the permissions of host2")


@pytest.mark.long
@pytest.mark.parametrize("has_admitted", [False, True])
def test_a_member_gets_back_the_certificate_that_the_thiefs_undo_has_voided(has_admitted):
    """If it has admitted another one, its first certificate stays valid."""
    world = with_deputy()
    if has_admitted:
        world.others[0].join(world.laptop.does("invite")["token"], via=world.web)
    world.run(20)
    world.nas.does("grant", world.web.name, "--exit")
    world.steal()
    rights = world.web.shows("members")["members"][0]["rights"]
    world.laptop.does("admin", "remove", world.nas.name, "--undo", "40s")
    world.run(15)
    assert world.web.shows("members")["members"][0]["rights"] != rights
    assert world.recover("--readmit", "all", on=world.nas)["removed"] == []
    world.assert_restored()
    assert world.web.shows("members")["members"][0]["rights"] == rights


def test_the_preview_names_those_whose_extension_is_undone_and_the_devices_of_a_demoted_peer():
    world = Home(3)
    laptop, nas = world.laptop, world.nas
    nas.add_device("tablet")
    laptop.add_device("own")
    laptop.does("grant", nas.name, "--lasts", "45s")
    world.steal()
    laptop.does("grant", nas.name, "--lasts", "never")
    laptop.does("grant", world.web.name, "--role", "client")
    laptop.does("evict", "own")
    world.run(15)
    preview = world.preview()
    assert [name.split()[0] for name in preview["removed"]] == [nas.name, "tablet.host3"]
    assert [row["name"] for row in preview["returning"]] == ["phone.host2"]


def test_removed_devices_return_as_others_have_left_them():
    world = Home(3)
    laptop, web = world.laptop, world.web
    web.does("device", "disable", "phone")
    world.steal()
    for name in ("tablet", "watch"):
        web.add_device(name)
    world.before = world.state()
    laptop.does("device", "disable", "watch")
    for name in ("phone", "tablet"):
        laptop.does("device", "remove", name)
    returning = [row["name"] for row in world.recover("--readmit", "all")["returning"]]
    assert returning == ["phone.host2", "tablet.host2", "watch.host2"]
    world.assert_restored()


@pytest.mark.long
def test_an_evicted_peer_that_recovers_too_late_does_not_ban_a_rightful_key():
    world = Home(3)
    world.steal()
    world.laptop.renew_device("phone")
    too_late = world.runtime.time
    world.run(3)
    world.laptop.does("evict", world.web.name)
    since = f"{round(world.runtime.time - too_late)}s"
    world.web.does("recover", world.laptop.name, "--since", since, "--readmit", "all", input=world.code)
    world.recover("--readmit", "all")
    world.assert_restored()


@pytest.mark.long
def test_a_restored_device_stays_enabled_when_the_journal_has_forgotten_the_theft():
    world = Home(3)
    world.steal()
    for command in ("disable", "enable"):
        world.laptop.does("device", command, "phone")
    world.recover()
    world.web.kill()
    world.web.disk.lose_journal()
    world.web.start()
    world.run(20)
    world.assert_restored()


@pytest.mark.long
def test_a_recovery_with_a_later_time_previews_no_change_of_devices():
    world = Home(3)
    world.steal()
    world.laptop.renew_device("phone")
    later = world.runtime.time
    world.run(3)
    world.laptop.does("device", "disable", "phone")
    world.recover("--readmit", "all")
    world.stolen_at = later
    answer = world.recover()
    assert (answer["returning"], answer["removed"], answer["changed"]) == ([], [], False)


@pytest.mark.long
@pytest.mark.parametrize("has_expired_too", [False, True])
def test_a_client_follows_that_takes_its_peers_for_expired(has_expired_too):
    world = Home()
    (client,) = world.others
    world.hire(client, "--role", "client")
    world.steal()
    for host in (world.web, world.nas, *[client] * has_expired_too):
        world.laptop.does("grant", host.name, "--lasts", "10s")
    world.laptop.crash()
    client.crash()
    world.run(20)
    world.recover("--readmit", "all", "--force")
    client.start()
    world.run(40)
    world.assert_restored(client)


@pytest.mark.long
def test_members_that_were_offline_follow():
    world = Home()
    world.steal()
    wreck(world)
    world.nas.kill()
    world.recover("--readmit", "all")
    world.nas.start()
    world.run(120)
    world.assert_restored()


@pytest.mark.long
def test_a_peer_that_was_offline_restores_its_devices():
    world = Home()
    world.steal()
    wreck(world)
    world.web.kill()
    world.recover("--readmit", "all", on=world.nas)
    world.web.start()
    world.run(120)
    world.assert_restored()


@pytest.mark.long
def test_a_flood_costs_only_the_times_after_it(monkeypatch):
    monkeypatch.setattr(journal_table, "MAX_BYTES", 10_000)
    world = Home()
    world.steal()
    apply_rules(world.laptop, *range(20, 50))
    assert world.web.refuses("recover", "host1", "--since", "2s")["code"] == "journal-full"
    wreck(world)
    world.recover("--readmit", "all")
    world.assert_restored()


@pytest.mark.parametrize("has_journal", [True, *long_cases(False)])
def test_an_undo_restores_the_settings_or_names_them(has_journal):
    world = Home(5)
    laptop, deputy = world.laptop, world.others[1]
    world.hire(deputy)
    world.add_admin(deputy)
    laptop.do("add-name", name="printer", target=world.web.name)
    world.steal()
    for name in ("bank", "mail"):
        laptop.do("add-name", name=name, target=laptop.name)
    laptop.does("device", "remove", "phone")
    if not has_journal:
        deputy.disk.lose_journal()
    answer = deputy.does("admin", "remove", laptop.name, "--undo", world.since)
    world.run(10)
    lost = [row["message"] for row in answer["warnings"] if row["code"] == "value-lost"]
    assert answer["by_journal"] is has_journal
    assert world.state()["names"] == (["printer"] if has_journal else [])
    assert [each.endswith(": names") for each in lost] == ([] if has_journal else [True])
    assert world.web.ports_for(world.phone) is not None
