"""`user:NAME` and `user:self` in the rules, and the tags that stand for owners."""

import pytest

from smeg.acl.access import indexes
from smeg.acl.signed_rules import check, pack, unpack
from smeg.errors import LocalError
from smeg.model.settings.tags import apply_change, requested_tags
from tests.acl.entities import EXIT, member

ADA = ("sso--aaaa", "sso-name--ada")
IMPOSTOR = member("fake", 20, "sso--bbbb", "sso-name--ada")
MACHINES = (
    member("a1", 10, *ADA), member("a2", 11, *ADA), member("j1", 12, *requested_tags({"owner": "Jürgen"})),
    member("j2", 13, *requested_tags({"owner": "user:jürgen"})), member("db", 14), member("web", 15), EXIT,
)  # fmt: skip


def allowed(signed, entities=MACHINES):
    rules = unpack(pack(signed)).access(entities).resolved
    pairs = ((one, to) for rule in rules for one in indexes(rule.sources) for to in indexes(rule.destinations))
    return {f"{entities[one].name}>{entities[to].name}" for one, to in pairs if one != to}


@pytest.mark.parametrize(
    ("text", "pairs"),
    [
        ("allow: [{from: user:ada, to: db}]", "a1>db a2>db"),
        ('groups: {two: ["User:Jürgen"]}\r\nallow:\r\n- {from: db, to: two}', "db>j1 db>j2"),
        ("allow: [{to: user:self}]", "a1>a2 a2>a1 j1>j2 j2>j1"),
        ("groups: {mine: [user:self, db]}\nallow: [{from: a1, to: mine}]", "a1>a2 a1>db"),
    ],
)
def test_users_name_their_machines_in_a_text_without_that_word(text, pairs):
    checked = check(text, MACHINES, {}, rebind=["user:ada"])
    assert checked.mistakes == []
    assert all("user:ada: now means sso--" in warning for _, warning in checked.warnings)
    assert "user:" not in checked.signed.text.lower()
    assert allowed(checked.signed) == set(pairs.split())
    shown = unpack(pack(checked.signed)).as_written
    assert "tag:" not in shown
    assert check(shown, MACHINES, {}, checked.signed).signed == checked.signed


def test_taking_a_persons_name_gives_no_access():
    text, both = "allow: [{from: user:ada, to: db}]", (*MACHINES, IMPOSTOR)
    signed = check(text, MACHINES, {}, rebind=["user:ada"]).signed
    assert allowed(signed, both) == allowed(check(text, both, {}, signed).signed, both) == {"a1>db", "a2>db"}
    assert "user:sso--aaaa or user:sso--bbbb" in check(text, both, {}, rebind=["user:ada"]).mistakes[0][1]
    assert check(text, both[2:], {}, signed).signed == signed
    assert check(text, both[2:], {}, signed, rebind=["user:ada"]).rebound == ("user:ada",)


def test_an_unused_name_waits_for_an_admins_owner_and_not_for_an_account_that_has_chosen_it():
    text = "allow: [{from: user:ada, to: db}]"
    early = check(text, MACHINES[2:], {})
    assert "user:ada: nobody has it" in early.warnings[0][1]
    for again in (check(text, MACHINES, {}, early.signed), check(text, MACHINES, {})):
        assert not allowed(again.signed)
        assert [each.endswith("add --rebind user:ada") for _, each in again.warnings] == [True]
    assert allowed(early.signed, (*MACHINES, member("new", 21, "user--ada"))) == {"new>db"}


@pytest.mark.parametrize(("owner", "proposed"), [("ada.lee@example.org", "ada-lee"), ("ada@example.org", "ada")])
def test_for_an_address_the_error_proposes_a_name(owner, proposed):
    with pytest.raises(LocalError, match=rf"did you mean {proposed}\?"):
        requested_tags({"owner": owner})


@pytest.mark.parametrize("rule", ["{from: user:self}", "{from: mine}", '{from: "user: ada"}', '{to: "user:\\x61da"}'])
def test_a_user_that_cannot_be_translated_is_a_mistake(rule):
    assert [line for line, _ in check(f"groups: {{mine: user:self}}\nallow: [{rule}]", MACHINES, {}).mistakes] == [2]


def test_a_machine_that_changes_hands_loses_the_tags_of_its_former_owners_groups():
    before = {*ADA, "dev", "sso-tag--dev", "printer"}
    assert apply_change(before, requested_tags({"owner": "bo"}), revoke=False) == {"user--bo", "printer"}
    assert apply_change(before, frozenset(ADA), revoke=False) == before
    assert apply_change(before, frozenset(ADA[:1]), revoke=True) == {"printer"}


@pytest.mark.parametrize("arguments", [{"owner": "self"}, {"owner": "a b"}, {"owner": "a", "tags": ["user--b"]}])
def test_other_owners_are_refused(arguments):
    with pytest.raises(LocalError, match="owner"):
        requested_tags(arguments)


@pytest.mark.parametrize(
    ("name", "suggestion"), [("user:carl", ""), ("user:adda", "; did you mean user:ada?"), ("tag:users", "")]
)
def test_only_a_similar_name_is_suggested_and_never_the_tag_of_an_owner(name, suggestion):
    machines = [member("laptop", 10, "user--ada")]
    warnings = check(f"allow: [{{from: {name}}}]", machines, {}).warnings
    assert warnings == [(1, f"{name}: nobody has it now{suggestion}")]
