"""Which members and devices have the tag `guest`, and what the admin who adds them is told."""

import json
from unittest.mock import patch

import pytest

from actors.mesh.setting_signer import SettingSigner
from tests.access.company import Company

pytestmark = pytest.mark.slow

GUEST = "--owner", "priya", "--tag", "guest"


def newest_token(admin, *options):
    before = admin.shows("list-tokens")["tokens"]
    admin.does("invite", *options)
    (token,) = (each for each in admin.shows("list-tokens")["tokens"] if each not in before)
    return token


def tags(host, name):
    listed = host.shows("members")
    (row,) = (row for row in (*listed["members"], *listed["statics"]) if row["name"] == name)
    return row["tags"]


def is_guest(host, name):
    return "guest" in tags(host, name)


def add_phone(admin, *options, name="phone"):
    """Returns what the command says. No time passes after it."""
    done = admin.cli("device", "add", name, "--public-key", admin.new_key(), *options)
    assert done.exit_code == 0, done.output
    return " ".join(done.stderr.split())


def warnings(admin, **arguments):
    return [each["code"] for each in admin.do("invite", **arguments)["warnings"]]


def test_the_certificates_alone_keep_a_guest_one_until_the_tag_is_revoked():
    world = Company(3)
    admin, laptop, latecomer = world.hosts
    with patch.object(SettingSigner, "sign_for_token", return_value=()):  # The invitation's settings never arrive.
        laptop.join(admin.do("invite", tags=["guest"], member=True, lasts=86400)["token"])
    assert [tags(host, laptop.name) for host in (admin, laptop)] == [["guest"]] * 2

    admin.does("grant", laptop.name, "--exit", "--lasts", "never")
    assert world.run(30, lambda: admin.view.table[laptop.key].certified.invite is None), "its certificate is renewed"
    world.hire(latecomer)
    admin.restart()
    laptop.restore(laptop.disk)
    assert [tags(host, laptop.name) for host in world.hosts] == [["guest"]] * 3

    admin.does("revoke", laptop.name, "--tag", "guest")
    assert [tags(host, laptop.name) for host in world.hosts] == [[]] * 3


def test_an_owner_is_a_guest_while_all_her_machines_and_open_invitations_are():
    world = Company(3)
    admin, laptop, desktop = world.hosts
    first = admin.do("invite", owner="priya", tags=["guest"], member=True)
    assert (first["warnings"], warnings(admin, owner="ada"), warnings(admin)) == ([], [], [])
    second = admin.do("invite", owner="priya")
    assert [each["code"] for each in second["warnings"]] == ["guest-inherited"]
    laptop.join(first["token"])
    desktop.join(second["token"])
    assert "is a guest" in add_phone(admin, "--owner", "priya")
    world.run(3)
    assert [is_guest(laptop, name) for name in (desktop.name, "phone")] == [True, True]

    admin.does("revoke", desktop.name, "--tag", "guest")
    assert warnings(admin, owner="priya") == []


def test_a_warning_names_an_owner_who_was_given_by_her_id():
    admin = Company(1).hosts[0]
    add_phone(admin, *GUEST)
    (warning,) = admin.do("invite", owner="user--priya", member=True)["warnings"]
    assert warning["message"].startswith("like the other machines of priya, ")


def test_a_guest_who_has_replaced_her_only_machine_stays_one():
    admin = Company(1).hosts[0]
    add_phone(admin, *GUEST)
    admin.does("device", "remove", "phone")
    assert warnings(admin, owner="priya", member=True) == ["guest-inherited"]


def test_the_device_of_a_guest_counts_as_a_guest_without_the_tag():
    world = Company(2)
    admin, laptop = world.hosts
    world.hire(laptop, "--member", *GUEST)
    admin.does("grant", laptop.add_device("phone"), "--owner", "priya")
    assert warnings(admin, owner="priya") == ["guest-inherited"]


def test_her_next_machine_is_a_guest_whatever_the_rules_say():
    admin = Company(1).hosts[0]
    add_phone(admin, *GUEST)
    admin.world.run(2)
    admin.do("rules-apply", text=json.dumps({"allow": [{"from": "tag:guest"}]}))
    add_phone(admin, "--owner", "priya", name="tablet")
    admin.world.run(2)
    assert is_guest(admin, "tablet")


def test_her_next_machine_is_a_client_with_her_latest_expiry_unless_the_command_says_otherwise():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    admin.does("invite", "--member", *GUEST, "--lasts", "1d")
    latest = newest_token(admin, "--owner", "priya", "--lasts", "2d")["ends"]
    token = newest_token(admin, "--owner", "priya")
    assert (token["role"], token["ends"]) == ("client", latest)
    assert "the new one is a guest, and expires on" in add_phone(admin, "--owner", "priya")
    add_phone(admin, "--owner", "priya", "--peer", peer.name, name="tablet")
    world.run(2)
    assert [row["ends"] for row in peer.shows("device", "list")["devices"]] == [latest] * 2

    token = newest_token(admin, "--owner", "priya", "--lasts", "never", "--role", "peer")
    assert (token["role"], token["ends"], "guest" in token["tags"]) == ("peer", None, True)
    assert newest_token(admin, "--owner", "priya")["ends"] is None


def test_after_her_expiry_the_next_machine_needs_its_own_until_she_is_evicted():
    world = Company(2)
    admin, laptop = world.hosts
    world.hire(laptop, "--member", *GUEST, "--lasts", "1m")
    add_phone(admin, "--owner", "priya")
    admin.does("device", "remove", "phone")
    world.run(70)
    for command in (("invite",), ("device", "add", "tablet")):
        assert admin.refuses(*command, "--owner", "priya")["code"] == "lasts-needed"
    assert "is a guest" in add_phone(admin, "--owner", "priya", "--lasts", "never", name="tablet")
    admin.does("evict-owner", "priya", "--yes")
    assert warnings(admin, owner="priya") == []


def test_only_without_rules_does_a_temporary_non_guest_get_a_warning():
    admin = Company(1).hosts[0]
    assert warnings(admin, lasts=60) == []
    assert "--reach" not in add_phone(admin, "--lasts", "1d", name="limited")
    admin.do("rules-remove")
    admin.world.run(2)
    assert [warnings(admin, lasts=60), warnings(admin, tags=["guest"], member=True)] == [["no-rules"], []]
    assert "--reach" in add_phone(admin, "--lasts", "1d", name="temporary")
    assert "--reach" not in add_phone(admin, *GUEST, name="visitor")
    assert warnings(admin) == []
    assert "--reach" not in add_phone(admin)


def test_another_peer_has_the_tag_before_a_guests_file_is_shown():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    admin.does("invite", "--member", *GUEST)
    assert "is a guest" in add_phone(admin, "--owner", "priya", "--peer", peer.name)
    assert is_guest(peer, "phone")
    admin.shows("device", "renew", "phone", "--public-key", admin.new_key())
    assert is_guest(peer, "phone")


def test_a_guests_device_is_removed_if_its_peer_does_not_get_the_tag(monkeypatch):
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    monkeypatch.setattr("actors.mesh.devices.device_identity.change_tags", lambda *_: ((), []))
    monkeypatch.setattr("smeg.client.devices.GUEST_TAG_SECONDS", 0)
    error = admin.refuses("device", "add", "phone", "--public-key", admin.new_key(), "--peer", peer.name, *GUEST)
    assert "withheld" in error["message"]
    world.run(2)
    assert peer.shows("device", "list")["devices"] == []


def test_an_undo_makes_no_guest_a_non_guest_unnoticed():
    world = Company(4)
    admin, stolen, laptop, desktop = world.hosts
    world.hire(stolen)
    world.hire(laptop)
    world.hire(desktop, "--member", "--tag", "guest")
    admin.does("admin", "add", stolen.name)
    world.run(60)
    stolen.does("grant", laptop.name, "--tag", "guest")
    stolen.does("revoke", desktop.name, "--tag", "guest")
    for tag in ("loot", "more"):  # Without the journal, the undo then cannot tell which tags were right.
        stolen.does("grant", desktop.name, "--tag", tag)
    admin.disk.lose_journal()
    answer = admin.does("admin", "remove", stolen.name, "--undo", "30s")
    assert any(laptop.name in each["message"] and "non-guest" in each["message"] for each in answer["warnings"])
    assert [row["name"] for row in answer["kept_out"]] == [desktop.name]
    assert [row["tags"] for row in admin.shows("members")["expired"]] == [["guest"]]
