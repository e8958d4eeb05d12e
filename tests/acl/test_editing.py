"""The rule form of the web UI adds one rule to a text, and changes nothing else."""

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from smeg.acl.editing import with_rule
from smeg.acl.parser import canonical_name, read
from smeg.errors import LocalError

NEW = "{from: ada, to: tag:web, ports: [ssh, 53/udp]}"
LAYOUTS = [
    "«allow:\n  - RULE\n»",
    "# only a comment\n«allow:\n  - RULE\n»",
    "groups: {a: b}\n«allow:\n  - RULE\n»",
    "allow:  # none yet\n«  - RULE\n»# version: 3\n",
    "allow:\n  - {from: bo}  # mine\n«  - RULE\n»\n# The tests.\ntests: []\n",
    "allow:\n- from: bo\n  to:\n  - cy\n«- RULE\n»groups:\n  a: b\n",
    "  allow:\n      - &first {from: bo}\n      - *first\n«      - RULE\n»  tests: []\n",
    "# 😀 büro\r\nallow:\r\n  - {from: bo}\r\n«  - RULE\n»",
    "allow: [{from: bo}«, RULE»]  # short\n",
    "allow: [\n  {from: bo}«,\n  RULE»,\n]\n",
    "allow: [«RULE»  # none yet\n]\n",
    '{"allow": [{"from": "bo"}«, RULE»]}\n',
    "{allow: [«RULE»]}\n",
    "allow:\n  - {from: bo, prts: 1}\n«  - RULE\n»",
]
"""The text between « and » is added."""


def add(text):
    return with_rule(text, "ada", "tag:web", ["ssh", "53/udp"])


@pytest.mark.parametrize("layout", LAYOUTS)
def test_only_the_rule_is_added(layout):
    head, added, tail = layout.replace("»", "«").replace("RULE", NEW).split("«")
    text, line = add(head + tail)
    assert text == head + added + tail
    assert NEW in text.split("\n")[line - 1]


@pytest.mark.parametrize("layout", LAYOUTS)
def test_a_rule_is_not_added_twice(layout):
    head, _, tail = layout.replace("»", "«").split("«")
    text, line = add(head + tail)
    assert add(text) == (text, line)


@pytest.mark.parametrize("empty", ["allow: []  # closed", "allow: ~  # closed\n"])
def test_an_empty_list_becomes_a_list_of_lines(empty):
    assert add(empty) == (f"allow:  # closed\n  - {NEW}\n", 2)


@pytest.mark.parametrize("text", ["allow: [", "allow: all", "- {from: bo}", "{groups: {}}"])
def test_a_text_without_a_place_for_it_is_refused(text):
    with pytest.raises(LocalError, match="cannot insert a rule"):
        add(text)


@settings(max_examples=30, deadline=None, derandomize=True)
@given(st.text("ab1ü:-./,#{}[]'\"\\ \n&*!", max_size=6))
@example("null")
@example("no")
@example("1e3")
@example("tag:büro")
@example("2001:db8::/48")
@example("bo}\n  - {from: all")
def test_a_name_is_written_as_that_name_or_refused(name):
    try:
        meant = canonical_name(name)
    except ValueError:
        with pytest.raises(LocalError):
            with_rule("", name, "all", [])
        return
    reading = read(with_rule("", name, name, [])[0])
    assert [(rule.sources, rule.destinations) for rule in reading.rules.allow] == [((meant,), (meant,))]
    assert not reading.mistakes
