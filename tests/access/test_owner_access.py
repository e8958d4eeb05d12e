"""What a person may reach, and previews that count her before she has joined."""

import pytest

from smeg.commands.owners import OWNER_ACCESS
from smeg.commands.rules import RULES_CHECK
from tests.access.company import Company
from tests.mesh.admins_world import MESH

pytestmark = pytest.mark.slow


@pytest.fixture
def admin(monkeypatch):
    """There are no rules. Ada has a laptop with the tag `staff`."""
    world = Company(3)
    admin, nas, laptop = world.hosts
    monkeypatch.setattr("time.time", admin.runtime.wall)
    nas.reset("nas")
    world.hire(nas)
    laptop.reset("laptop")
    world.hire(laptop, "--owner", "ada", "--tag", "staff")
    admin.does("rules", "remove")
    return admin


def ask(admin, call):
    return admin._send(None, call, None)


def apply(admin, *rules):
    admin.do("rules-apply", text=f"allow: [{', '.join(rules)}]")
    admin.world.run(2)


def reached(admin, name):
    admin.world.run(2)
    rows = ask(admin, OWNER_ACCESS({"mesh": MESH}))["access"]
    return [(row["from"], row["services"], row["to"]) for row in rows if row["owner_id"] == f"user--{name}"]


def test_a_preview_names_an_invited_person_until_her_invitation_is_cancelled(admin):
    def changes():
        text = "allow: [{from: user:priya, to: nas, ports: http}]"
        admin.world.run(2)
        found = ask(admin, RULES_CHECK({"mesh": MESH, "text": text}))["changes"]
        return [(row["gained"], row["from"], row["services"], row["to"]) for row in found]

    apply(admin, "{from: 'user:priya', to: nas, ports: ssh}")
    admin.does("invite", "--member", "--owner", "priya", "--tag", "guest")
    assert changes() == [(False, "priya (invited)", "ssh", "nas"), (True, "priya (invited)", "http", "nas")]
    assert not ask(admin, RULES_CHECK({"mesh": MESH, "text": "allow: [{from: user:priya}]"}))["warnings"]
    admin.does("evict-owner", "priya")
    assert changes() == []


def test_her_access_follows_the_rules_and_her_reach(admin):
    admin.does("invite", "--member", "--owner", "priya", "--reach", "nas:ssh")
    assert reached(admin, "priya") == [("", "ssh", "nas")]
    assert reached(admin, "ada") == [("", "everything", "all")], "without an exit node, nobody reaches the internet"

    admin.does("grant", admin.add_device("phone"), "--owner", "ada")
    apply(admin, "{from: 'tag:staff', to: nas, ports: http}", "{from: 'user:priya', to: nas, ports: https}")
    assert reached(admin, "ada") == [("laptop", "http", "nas")]
    assert reached(admin, "priya") == [("", "ssh, https", "nas")]


def test_a_disabled_device_reaches_nothing(admin):
    admin.does("grant", admin.add_device("phone"), "--owner", "bo")
    assert reached(admin, "bo")
    admin.does("device", "disable", "phone")
    assert reached(admin, "bo") == []


def test_her_tags_are_those_of_her_machines_and_only_common_ones_suit_the_next(admin):
    def tags():
        (row,) = admin.does("owners")["owners"]
        return row["tags"], row["common_tags"]

    admin.does("invite", "--member", "--owner", "ada", "--reach", "nas:ssh")
    assert tags() == (["staff"], ["staff"])
    admin.does("grant", admin.add_device("phone"), "--owner", "ada", "--tag", "staff", "--tag", "mobile")
    assert tags() == (["mobile", "staff"], ["staff"])
