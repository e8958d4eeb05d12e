"""A YAML error names its cause, and the line that has to change."""

import pytest

from smeg.acl.parser import read
from smeg.acl.users import with_owner_tags, with_user_names
from smeg.config.yaml_nodes import compose
from smeg.util.dns_labels import label

A, B = "{from: a, to: b}", "{from: c, to: d}"


@pytest.mark.parametrize(
    ("text", "line", "cause"),
    [
        ("allow:\n  - from: a\n   to: b\n", 3, "indented by 3 spaces; 4, to line up with the key on line 2"),
        ("allow:\n  - from: a\n  to: b\n", 3, "indented by 2 spaces; 4,"),
        ("allow:\n  - from: a\n     to: b\n", 3, "indented by 5 spaces; 4,"),
        (f"allow:\n  - {A}\n - {B}\n", 3, "indented by 1 space; 2, to line up with the - on line 2"),
        (f"allow:\n  - {A}\n   - {B}\n", 3, "indented by 3 spaces; 2,"),
        (f"allow:\n - {A}\n  - {B}\n  - {B}\n", 2, "indented by 1 space; 2,"),
        ("name: ada\n role: peer\n", 2, "indented by 1 space; 0,"),
        (f"allow:\n  - {A[:-1]}\n\n  # web\n  - {B}\n", 2, "a { is not closed"),
        (f"allow:\n  - {A}\n  - {B[:-1]},\n  - {A}\n", 3, "a { is not closed"),
        (f"allow:\n  - {A[:-1]}\n", 2, "a { is not closed"),
        (f"allow:\n  - {{to: b, ports: [80, 443}}\n  - {B}\n", 2, "a [ is not closed"),
        ("tags: [a, b\nname: ada\nrole: peer\n", 1, "a [ is not closed"),
        (f"allow:\n  - {A}}}\n", 2, "a } has no opening bracket"),
        (f"allow:\n  - {A[1:]}\n", 2, "several keys without { }"),
        ("allow:\n  - {from: a to: b}\n", 2, "a comma is missing before to"),
        (f"allow\n  - {A}\n", 1, "allow has no colon"),
        ("name: ada\nrole peer\nport: 1\n", 2, "role has no colon; role: peer"),
    ],
)
def test_a_syntax_error_names_its_cause_and_line(text, line, cause):
    found = []
    compose(text, 1000, lambda line, mistake, expected: found.append((line, f"{mistake}; {expected}")))
    assert [each for each, _ in found] == [line]
    assert cause in found[0][1]


def test_values_without_brackets_are_not_called_keys():
    ((line, message),) = read("allow:\n  - {from: a, ports: 80, 443, ssh, to: b}\n").mistakes
    assert line == 2
    assert message.startswith("ports: is a list without brackets (did you mean [80, 443, ssh]?)")


@pytest.mark.parametrize("word", ["except", "not b", "other: b"])
def test_no_list_is_suggested_that_allows_more_than_was_meant(word):
    assert "unknown key" in read(f"allow:\n  - {{from: a, {word}}}\n").mistakes[0][1]


@pytest.mark.parametrize(("name", "shown"), [("zoë-müller", "zoë-müller"), ("प्रिया", label("प्रिया"))])
def test_a_person_is_shown_as_typed_if_that_can_be_read_back(name, shown):
    names = {f"user:{label(name)}": ("owner-1",)}
    typed = f"allow: [{{from: user:{shown}}}]"
    assert with_user_names(with_owner_tags(typed, names), names) == typed
