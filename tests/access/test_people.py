"""Lists, extends and explains the access of one person."""

import pytest

from smeg.client.owners import access_of
from smeg.client.people import extend_access
from tests.access.company import Company
from tests.mesh.admins_world import MESH

pytestmark = pytest.mark.slow


@pytest.fixture
def admin(monkeypatch):
    """Ada has a laptop for an hour, a phone for 90 days, a permanent tablet, and an open invitation."""
    world = Company(2)
    admin, laptop = world.hosts
    monkeypatch.setattr("time.time", admin.runtime.wall)
    laptop.reset("laptop")
    world.hire(laptop, "--owner", "ada", "--lasts", "1h", "--tag", "dev")
    admin.does("grant", admin.add_device("phone"), "--owner", "ada", "--lasts", "90d")
    admin.does("grant", admin.add_device("tablet"), "--owner", "ada")
    admin.does("invite", "--owner", "ada", "--lasts", "1d")
    return admin


@pytest.mark.also_quick
def test_an_extension_shortens_nothing_and_skips_permanent_machines(admin):
    (before,) = admin.does("owners")["owners"]
    assert (before["tags"], len(before["tokens"]), before["next_expiry"]) == (["dev"], 1, before["machines"][0]["ends"])
    done = admin.does("extend-owner", "ada", "--lasts", "7d")
    assert [each["name"] for each in done["extended"]] == ["laptop"]
    assert [each["code"] for each in done["warnings"]] == ["invitation-not-extended"]
    assert admin.does("owners")["owners"][0]["machines"][1:] == before["machines"][1:]
    assert not any(admin.do("grant", node=name, lasts=60, extend=True)["changed"] for name in ("phone", "tablet"))


def days_left(admin, ends):
    return ends and round((ends - admin.runtime.wall()) / 86400)


def test_an_invitations_expiry_is_shown_only_without_a_machine(admin):
    admin.does("invite", "--owner", "bob", "--lasts", "2d")
    admin.does("extend-owner", "ada", "--lasts", "7d")
    assert [days_left(admin, each["next_expiry"]) for each in admin.does("owners")["owners"]] == [7, 2]


def test_added_time_counts_from_each_machines_expiry(admin):
    def ask(call):
        return admin._send(None, call, None)

    extend_access(ask, MESH, access_of(ask, MESH, "ada"), 7 * 86400, from_expiry=True)
    machines = admin.does("owners")["owners"][0]["machines"]
    days = {each["name"]: days_left(admin, each["ends"]) for each in machines}
    assert days == {"laptop": 7, "phone": 97, "tablet": None}


def test_why_answers_for_each_machine(admin):
    admin.do("rules-apply", text="allow: [{from: user:ada}]")
    admin.does("grant", "laptop", "--lasts", "1s")
    answer = admin.does("why", "user:Ada", admin.name)
    assert {each["from"]: each["allowed"] for each in answer["machines"]} == {
        "laptop": False,
        "phone": True,
        "tablet": True,
    }
    assert not answer["allowed"]


def test_the_history_names_every_subject_also_after_the_removal(admin):
    admin.does("evict-owner", "ada")
    subjects = {each["subject"] for each in admin.does("history")["entries"]}
    assert subjects == {admin.name, "ada", "invitation for ada", "laptop (ada)", "phone (ada)", "tablet (ada)"}
    text = admin.cli("history").stdout + admin.cli("owners").stdout
    assert f"invited by {admin.name} until" in text
    assert "user--" not in text


def test_why_promises_a_future_machine_only_to_a_person_who_is_not_evicted(admin):
    admin.do("rules-apply", text="allow: [{from: [user:ada, user:bo]}]")
    admin.does("evict-owner", "ada")
    assert "belongs to user:ada" in admin.refuses("why", "user:ada", admin.name)["message"]
    said = admin.cli("why", "user:bo", admin.name).output
    assert "a future machine of user:bo" in said
    assert ("has no machine now" in said, "user--" in said) == (True, False)
