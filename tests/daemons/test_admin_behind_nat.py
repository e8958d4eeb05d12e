"""An admin that nobody can dial invites machines and manages devices through a peer. The tests build on each other."""

import re
from functools import partial

import pytest

from smeg.api.daemon import Daemon
from smeg.client.codes.long_code_client import fetch_boxes, redeem_long_code
from smeg.client.codes.short_codes import parse_code
from smeg.client.devices import new_device
from smeg.client.join_codes import new_join_code
from smeg.client.questions import ask_member
from smeg.commands.member_report import MEMBER_REPORT
from tests.daemons.admin_behind_nat import laptop_web_and_newcomer
from tests.helpers.nodes import all_at_once, wait_for


@pytest.fixture(scope="module")
def daemons(tmp_path_factory):
    with laptop_web_and_newcomer(tmp_path_factory.mktemp("mesh")) as made:
        yield made


def test_a_code_works_once_at_a_peer_that_has_neither_its_words_nor_its_token(daemons):
    laptop, web, second = daemons
    code = parse_code(laptop.does("invite", "--code", "--member", "--tag", "guest")["code"])
    assert code.endpoint.host == web.address
    token, (box,) = redeem_long_code(code), fetch_boxes(code)
    known = box + b"".join(path.read_bytes() for path in web.folder.rglob("*") if path.is_file())
    assert code.words.encode() not in known
    assert token[-40:].encode() not in known

    second.does("join-mesh", str(code))
    wait_for("it has the tag", lambda: laptop.members("home").get("second", {}).get("tags") == ["guest"], 20)
    wait_for("the box is withdrawn", lambda: not fetch_boxes(code), 20)
    assert second.refuses("join-mesh", str(code)).code == "code-over"


def test_a_code_comes_without_a_warning_about_versions(daemons):
    laptop, *_ = daemons
    made = new_join_code(Daemon(laptop.socket, timeout=60).ask, {"mesh": "home"}, None)
    laptop.ask("cancel-token", mesh="home", token=made.created["id"])
    assert made.note == "web serves this code at a private address"


def phone_at(daemon):
    return next(iter(daemon.ask("list-devices", mesh="home")["devices"]), {})


def test_a_device_is_added_at_the_peer_which_never_has_its_private_key(daemons):
    laptop, web, _ = daemons
    made = laptop.does("device", "add", "phone", "--tag", "family", "--peer", "web")
    assert made["endpoint"].startswith(f"{web.address}:")
    assert (phone_at(laptop)["first_peer"], phone_at(laptop)["tags"]) == ("web", ["family"])
    assert re.search(r"DNS = fd\S+, home.smeg\n", made["configuration"])
    key = re.search(r"PrivateKey = (\S+)", made["configuration"])[1].encode()
    assert not any(key in path.read_bytes() for path in web.folder.rglob("*") if path.is_file())
    assert laptop.ask("status")["node"] in next(line for line in web.log().splitlines() if "add-device" in line)


def test_a_renewed_device_keeps_its_address_tags_end_and_rules(daemons):
    laptop, *_ = daemons
    laptop.does("grant", "phone", "--lasts", "7d")
    laptop.ask("rules-apply", mesh="home", text="allow: [{from: phone, to: laptop}]")
    before = phone_at(laptop)
    laptop.does("device", "renew", "phone.home.smeg")
    changed = {field for field, value in phone_at(laptop).items() if before[field] != value}
    assert changed == {"wireguard", "address"}
    assert laptop.does("why", "phone", "laptop")["allowed"]


def test_a_renewal_that_could_not_keep_the_rules_changes_nothing(daemons):
    laptop, web, _ = daemons
    key = phone_at(web)["wireguard"]
    laptop.ask("rules-apply", mesh="home", text="allow: [{from: phone}]", trial=600)
    assert laptop.refuses("device", "renew", "phone").code == "rules-on-trial"
    assert phone_at(web)["wireguard"] == key


def test_a_device_is_disabled_and_enabled(daemons):
    laptop, web, _ = daemons
    for verb in ("disable", "enable"):
        assert laptop.does("device", verb, "phone")["changed"]
        assert phone_at(laptop)["disabled"] == phone_at(web)["disabled"] == (verb == "disable")


def test_an_admin_gets_neither_the_lan_nor_the_internet_of_the_peer(daemons):
    laptop, *_ = daemons
    host = laptop.ask("ask-peer", mesh="home", node="web", name="device-host", arguments={"mesh": "home"})["result"]
    assert host["routed"] == host["resolvers"] == host["search_domains"] == []
    assert laptop.refuses("device", "add", "tablet", "--exit").code == "device-needs-exit"


def test_a_member_that_is_no_admin_changes_no_device_elsewhere(daemons):
    *_, second = daemons
    assert second.refuses("device", "add", "tablet", "--peer", "web").code == "not-an-admin"
    assert second.refuses("device", "disable", "phone").code == "unknown-static"


def test_a_peer_whose_owner_has_switched_this_off_is_passed_over(daemons):
    laptop, web, second = daemons
    for refusing, other in ((second, web), (web, second)):
        for daemon in (refusing, other):
            daemon.configure(remoteDevices=daemon is other)
            daemon.ask("reload")
        assert laptop.does("device", "add", f"tablet-{other.name}")["via"] == other.name
    assert laptop.refuses("device", "disable", "phone").code == "remote-devices-off"
    assert laptop.does("device", "disable", "tablet-second.second")["changed"]


@pytest.mark.parametrize(
    ("keys", "refused"),
    [
        ({"remoteDevices": False}, True),
        ({"answerAdmins": False}, True),
        ({"meshes": {"home": {"answerAdmins": False}}}, True),
        ({"meshes": {"other": {"answerAdmins": False}}}, False),
        ({"remoteDevices": False, "answerAdmins": True}, False),
        ({}, False),
    ],
)
def test_an_owner_can_refuse_questions_and_sees_who_has_asked(daemons, keys, refused):
    laptop, _, second = daemons
    second.configure(**keys)
    second.ask("reload")
    answer = ask_member(Daemon(laptop.socket, timeout=60).ask, "second", MEMBER_REPORT({"mesh": "home"}))
    assert answer.outcome == ("refused" if refused else "answered")
    (asked,) = second.ask("status")["asked"]
    assert (asked["mesh"], asked["by"], asked["refused"]) == ("home", laptop.name, refused)


def test_a_member_that_is_no_admin_can_ask_only_itself(daemons):
    *_, second = daemons
    assert second.refuses("status", "--on", "web").code == "not-an-admin"
    assert ask_member(Daemon(second.socket, timeout=60).ask, "second", MEMBER_REPORT({"mesh": "home"})).result


def test_commands_at_once_all_take_effect(daemons):
    ask, codes = Daemon(daemons[0].socket, timeout=60).ask, []

    def add_and_invite(name):
        with new_device(ask, {"mesh": "home", "name": name, "tags": [name]}, None):
            codes.append(new_join_code(ask, {"mesh": "home"}, None).code)

    all_at_once(partial(add_and_invite, name) for name in ("one", "two"))
    tags = {row["name"]: row["tags"] for row in daemons[0].ask("list-devices", mesh="home")["devices"]}
    assert (tags["one"], tags["two"], len(fetch_boxes(codes[0]))) == (["one"], ["two"], 2)
