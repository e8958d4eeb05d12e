"""A removal says beforehand what it breaks, and then removes only what the user has seen."""

from types import SimpleNamespace

import pytest

from actors.mesh.remote.protocol import read_response
from smeg.api.devices import device_renew, disable_device, enable_device
from smeg.api.members import evict_owner
from smeg.client.owners import access_of, end_access
from smeg.commands.devices import DELETE_DEVICE
from smeg.commands.protocol import encode_reply
from smeg.errors import LocalError
from tests.access.company import Company
from tests.mesh.admins_world import MESH

pytestmark = pytest.mark.slow


def daemon_of(host):
    return SimpleNamespace(ask=lambda call: host._send(None, call, None))


def messages(rows):
    return [row["message"] for row in rows]


def owned(host):
    return [row["name"] for row in host.do("owned-machines")["machines"]]


@pytest.fixture
def admin_of_eve():
    """Eve has `phone`. `web` has no owner."""
    (admin,) = Company(1).hosts
    for name in ("phone", "web"):
        admin.add_device(name)
    admin.does("grant", "phone", "--owner", "eve")
    return admin


def test_evict_owner_changes_nothing_if_the_person_gets_a_machine_during_the_prompt(admin_of_eve, monkeypatch):
    admin = admin_of_eve

    def answer_late(*_, **__):
        admin.do("grant", node="web", owner="eve")
        admin.world.run(2)

    monkeypatch.setattr("smeg.cli.membership.evict.sys", SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: True)))
    monkeypatch.setattr("smeg.cli.membership.evict.confirm", answer_late)
    done = admin.cli("evict-owner", "eve")
    assert (done.exit_code, owned(admin)) == (1, ["phone", "web"])
    assert "now also has web" in done.output


def test_the_api_removes_a_person_only_with_what_was_shown_and_names_her_without_an_id(admin_of_eve):
    daemon = daemon_of(admin_of_eve)
    request = {"mesh": MESH, "owner": "user--eve"}
    with pytest.raises(LocalError, match="now also has phone"):
        evict_owner(daemon, {**request, "shown": []})
    phone = access_of(daemon.ask, MESH, "eve").machines[0]["id"]
    assert [each["evicted"] for each in evict_owner(daemon, {**request, "shown": [phone]})["evictions"]] == ["phone"]
    admin_of_eve.world.run(2)
    with pytest.raises(LocalError, match="belongs to 'eve'"):
        evict_owner(daemon, request)


def test_a_machine_that_a_person_gets_during_her_confirmed_removal_stays_and_is_reported(admin_of_eve):
    ask = daemon_of(admin_of_eve).ask
    access = access_of(ask, MESH, "eve")
    admin_of_eve.does("grant", "web", "--owner", "eve")
    result = end_access(ask, MESH, access, "", shown=access.descriptions())
    assert [each["evicted"] for each in result["evictions"]] == ["phone"]
    assert messages(result["failures"]) == ["web stays, because it was not in the confirmed list"]


def test_a_change_for_an_earlier_device_of_that_name_is_refused():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    peer.add_device("ph")
    (old,) = peer.does("device", "list")["devices"]
    peer.does("device", "remove", "ph")
    peer.add_device("ph")
    before = peer.does("device", "list")["devices"]

    stale = {"mesh": MESH, "name": "ph", "peer": peer.id}
    for host in (peer, admin):
        for switch in (disable_device, enable_device):
            with pytest.raises(LocalError, match="ph has another key"):
                switch(daemon_of(host), {**stale, "wireguard": old["wireguard"]})
    for more in ({}, {"new_peer": admin.id}):
        with pytest.raises(LocalError, match="ph has another key"):
            device_renew(daemon_of(admin), {**stale, **more, "replaces": old["wireguard"]})
    assert peer.does("device", "list")["devices"] == before
    assert disable_device(daemon_of(admin), {**stale, "wireguard": before[0]["wireguard"]})["changed"]


def test_the_removal_of_a_device_names_its_rules_before_and_afterwards():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    devices = {name: peer.add_device(name) for name in ("phone", "tablet")}
    admin.do("rules-apply", text="allow: [{from: [phone, tablet]}]")
    world.run(3)
    for host, name in ((peer, "phone"), (admin, "tablet")):
        warning = f"the access rules refer to {name}, and do not apply to a replacement"
        assert messages(host.do("parting", node=devices[name])["stale"]) == [warning]
        assert warning in host.cli("device", "remove", name).output


def test_an_admin_accepts_the_answer_of_a_peer_with_2_0_to_a_removal():
    answer = read_response(DELETE_DEVICE, encode_reply({"name": "phone", "changed": True}))
    assert answer == {"name": "phone", "warnings": [], "changed": True}


def test_the_preview_of_an_eviction_names_the_admitted_members_that_go_and_calls_no_member_old():
    world = Company(3)
    admin, peer, laptop = world.hosts
    world.hire(peer)
    laptop.join(admin.do("invite")["token"], via=peer)
    admin.does("name", "add", "wiki", "host2")
    alone = admin.do("parting", node="host2")
    assert alone["losses"] == []
    assert messages(alone["stale"]) == ["the DNS record wiki points to host2, and does not pass to a replacement"]
    losses = admin.do("parting", node="host2", with_guests=True)["losses"]
    assert messages(losses) == ["this also evicts the members that host2 admitted: host3"]


def test_the_preview_of_an_undo_has_its_warnings_and_changes_nothing():
    world = Company(3)
    admin, deputy, laptop = world.hosts
    world.hire(deputy)
    admin.does("admin", "add", deputy.name)
    world.run(120)
    laptop.join(deputy.do("invite")["token"], via=deputy)
    explanation, *warnings = admin.do("parting", node=deputy.id, undo=60)["losses"]
    assert explanation["message"].startswith("this undoes what host2 has signed in the last 60 seconds")
    assert messages(warnings)[0].endswith("in that time: host3")
    world.run(2)
    assert "host3" in admin.members(MESH)
    assert admin.does("admin", "remove", deputy.id, "--undo", "60s")["warnings"] == warnings


def test_errors_name_a_member_that_was_given_by_its_id():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    assert admin.refuses("admin", "remove", admin.id)["message"] == "host1 is the only admin"
    assert admin.refuses("admin", "remove", peer.id)["message"] == "host2 is not an admin"
