"""Rules as people write them: every mistake is reported with its line and, if possible, with what was meant."""

from __future__ import annotations

import pytest

from smeg.rules.reading import read
from smeg.rules.services import EVERYTHING, Service, listed, read_service, united, without
from smeg.rules.signed_rules import check
from tests.rules.entities import ENTITIES


def mistakes(text: str) -> list[tuple[int, str]]:
    return check(text, ENTITIES, {"a" * 32: "work"}).mistakes


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("", 1, "is empty"),
        ("groups: {a: ada}", 1, "allow: is missing"),
        ("allow:\n  - {from: ada, port: 22}", 2, "did you mean ports?"),
        ("allow:\n  - {from: ada, ports: htttp}", 2, "did you mean http?"),
        ("allow:\n  - {from: ada, ports: tcp/22}", 2, "did you mean 22/tcp?"),
        ("allow:\n  - {from: ada, ports: 70000}", 2, "1 to 65535"),
        ("allow:\n  - ports: 80, 443", 2, "did you mean [80, 443]?"),
        ("allow:\n  - ports: 8000:8100", 2, "did you mean 8000-8100?"),
        ("allow:\n  - ports: any", 2, "leave this field out"),
        ("allow:\n  - to: '*'", 2, "did you mean all?"),
        ("allow:\n  - to: everyone", 2, "did you mean all?"),
        ("allow:\n  - to: group:team", 2, "did you mean team?"),
        ("allow:\n  - to: web:80", 2, "did you mean web, with `ports: 80`?"),
        ("allow:\n  - to: web.home.smeg", 2, "did you mean web?"),
        ("allow:\n  - to: web.", 2, "did you mean web?"),
        ("allow:\n  - to:", 2, "to: is empty"),
        ("allow:\n  - to: b\ufffdro", 2, "save the file as UTF-8"),
        ("allow: []\ndeny: [{from: ada}]", 2, "everything else is refused"),
        ("allow:\n  - {}", 2, "from: all"),
        ("allow:\n  - {from: adda}", 2, "did you mean ada?"),
        ("allow:\n  - {from: server}", 2, "did you mean tag:server?"),
        ("allow:\n  - {from: internet}", 2, "nobody there reaches a mesh"),
        ("allow:\n  - {from: 192.168.1.5/24}", 2, "is no network"),
        ("allow:\n  - {from: fd00::/8}", 2, "contains members"),
        ("allow:\n  - {from: mesh:home}", 2, "smeg-cli list-meshes"),
        ("allow: []\ngroups: {a: b, b: a}", 2, "contains itself"),
        ("allow: " + 3000 * "[", 1, "nested too deeply"),
        (
            "allow: []\ngroups: {" + ", ".join(f"g{at}: g{at + 1}" for at in range(900)) + "}",
            2,
            "inside 17 other groups",
        ),
        ("allow: []\ngroups: {ada: bo}", 1, "also the name of a member"),
        ("allow: []\ntests:\n  - {from: ada, to: bo}", 3, "without reach"),
        ("allow: []\ntests:\n  - {from: ada, to: bo, reach: yes}", 3, "no rule allows it"),
        ("allow: [{from: ada}]\ntests:\n  - {from: ada, to: bo, port: 22, reach: no}", 3, "line 1 allows it"),
    ],
)
def test_a_mistake_is_reported_with_its_line(text: str, line: int, words: str):
    assert any(found == line and words in message for found, message in mistakes(text)), mistakes(text)


def test_a_file_may_name_everything_that_there_is():
    assert not mistakes(
        "groups: {a: [ada, bo-id, phone.web], b: [a, tag:later, site:office, mesh:work]}\n"
        "allow:\n  - {from: b, to: [192.168.1.20, 192.168.1.0/24, internet], ports: [ssh, 8000-8100, 53/udp, icmp]}\n"
    )


def test_a_rule_that_is_not_understood_allows_nothing():
    """It may come from a later version, and say when it holds."""
    assert read("allow:\n  - {from: ada, days: monday}\n  - {from: bo}").rules.allow[0].sources == ("bo",)


@pytest.mark.parametrize(
    ("text", "words"),
    [("22", "22"), ("22/tcp", "ssh"), ("443", "https"), ("443/tcp", "443/tcp"), ("1-5/udp", "1-5/udp")],
)
def test_services_are_named_as_people_know_them(text: str, words: str):
    assert listed(read_service(text)) == words


def test_services_are_united_and_subtracted():
    some = united([Service("tcp", 1, 5), Service("tcp", 6, 9), Service("udp", 7, 7)])
    assert some == (Service("tcp", 1, 9), Service("udp", 7, 7))
    assert without(some, (Service("tcp", 3, 4),)) == (Service("tcp", 1, 2), Service("tcp", 5, 9), Service("udp", 7, 7))
    assert without(EVERYTHING, EVERYTHING) == ()
