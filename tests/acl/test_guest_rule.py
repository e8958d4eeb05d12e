"""A guest's rule gives her what was asked, and changes nobody else's access."""

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from smeg.acl.guest_rule import Reach, draft_guest_rule, first_rules, lines_naming, read_reach
from smeg.acl.services import union
from smeg.acl.signed_rules import NO_RULES, check
from smeg.errors import LocalError
from tests.acl.entities import ENTITIES, member

PRIYA = member("laptop", 9, "guest", "user--priya")
EVERYBODY = (*ENTITIES, PRIYA)
NAMES = ["user:priya", "tag:user--priya"]
GROUPS = {"everyone": ["all"], "nested": ["everyone", "ada"], "staff": ["ada", "bo"]}
HOSTS = ["ada", "web", "phone", "tag:server", "192.168.1.0/24", "all", *GROUPS]
PORTS = ["ssh", "53/udp", "20-30", "icmp"]


def one_or_more(values):
    return st.sampled_from(values) | st.lists(st.sampled_from(values), min_size=1, max_size=3)


FIELDS = {"from": one_or_more(HOSTS), "to": one_or_more([*HOSTS, "internet"]), "ports": one_or_more(PORTS)}
RULES = st.lists(st.fixed_dictionaries({}, optional=FIELDS).filter(bool), max_size=4)
PORT_LISTS = st.lists(st.sampled_from(PORTS), max_size=2).map(tuple)
REACH = st.lists(st.builds(Reach, st.sampled_from([*HOSTS, "internet"]), PORT_LISTS), min_size=1, max_size=3)


def draft(text, *reach):
    return draft_guest_rule(text, NAMES, ["guest"], [read_reach(each) for each in reach])


def access_under(text):
    checked = check(text, EVERYBODY, {})
    assert not checked.mistakes
    return checked.signed.access(EVERYBODY)


def reached(access, source):
    grants = access.grants_from(EVERYBODY.index(source))
    return [union(each for to, services in grants if to >> i & 1 for each in services) for i in range(len(EVERYBODY))]


@settings(max_examples=100, deadline=None, derandomize=True)
@given(RULES, REACH, st.sampled_from([True, False, None]))
def test_she_reaches_exactly_what_was_asked_and_the_others_what_they_did(rules, reach, flow_style):
    text = yaml.safe_dump({"groups": GROUPS, "allow": rules}, default_flow_style=flow_style)
    changed = draft_guest_rule(text, NAMES, ["guest"], reach).text
    before = access_under(text)
    after = access_under(changed)
    assert [reached(after, each) for each in ENTITIES] == [reached(before, each) for each in ENTITIES]
    asked = [{"to": each.destination} | ({"ports": list(each.ports)} if each.ports else {}) for each in reach]
    assert reached(after, PRIYA) == reached(access_under(yaml.safe_dump({"groups": GROUPS, "allow": asked})), PRIYA)
    assert draft_guest_rule(changed, NAMES, ["guest"], reach) == (changed, [], [])


def test_the_first_rules_keep_the_access_of_a_mesh_without_rules():
    after = access_under(first_rules(["fd12::/64"]))
    before = NO_RULES.access(EVERYBODY)
    assert [reached(after, each) for each in ENTITIES] == [reached(before, each) for each in ENTITIES]
    assert not any(reached(after, PRIYA))


def test_only_the_wide_lines_change():
    text = """allow:
  - {from: all, to: web, ports: ssh}  # Asked for.
  - {from: [ada, ALL], to: web}  # Wide.
  - to: bo
    ports: dns
  - {from: tag:guest, to: cy}
  - {from: all, to: user:self}
"""
    result = draft(text, "web:ssh")
    expected = text.replace("ALL", "non-guests").replace("- to: bo", "- from: non-guests\n    to: bo")
    assert result.text == expected + "  - {from: user:priya, to: web, ports: ssh}\n"
    assert [line.number for line in result.wide] == [3, 4]
    assert [line.number for line in result.further] == [6, 7]


@pytest.mark.parametrize(
    "text",
    ["allow: [{from: &a all, to: *a}]", "groups: {non-guests: ada}\nallow: [{from: all}]", "allow: [{to: bo}, 1]"],
)
def test_a_text_that_would_change_its_meaning_is_refused(text):
    with pytest.raises(LocalError, match=r"unusual layout|hides the built-in name"):
        draft(text, "web")


def test_a_persons_lines_are_found_on_both_sides_and_through_groups():
    text = "groups: {temps: user:priya}\nallow:\n- {from: temps}\n- {from: all}\n- {from: ada, to: user:priya}\n"
    assert lines_naming(text, NAMES) == [(3, "{from: temps}"), (5, "{from: ada, to: user:priya}")]


@pytest.mark.parametrize(
    ("text", "destination", "ports"),
    [
        ("NAS", "nas", ()),
        ("db:22", "db", ("22",)),
        ("tag:ssh", "tag:ssh", ()),
        ("tag:web:80, 443", "tag:web", ("80", "443")),
        ("10.0.0.0/24:53/udp", "10.0.0.0/24", ("53/udp",)),
        ("10.0.0.5:22", "10.0.0.5/32", ("22",)),
        ("fd00::/64:22", "fd00::/64", ("22",)),
        ("[fd00::1]:22", "fd00::1/128", ("22",)),
    ],
)
def test_a_destination_may_contain_colons(text, destination, ports):
    assert read_reach(text) == (destination, ports)


@pytest.mark.parametrize("text", ["", "nas:", ":ssh", "nas:shh", "nas:22,", "nas:0", "a b", "nas}, {from: all"])
def test_a_mistyped_destination_is_refused(text):
    with pytest.raises(LocalError, match="cannot read"):
        read_reach(text)
