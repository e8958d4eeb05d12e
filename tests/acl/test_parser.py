"""Rules as people write them: every mistake is reported with its line and, if possible, with what was meant."""

import re
from bisect import bisect_left
from random import Random

import pytest

from smeg.acl.access import indexes
from smeg.acl.parser import MAX_TEXT, read
from smeg.acl.services import EVERYTHING, Service, format_services, read_service, union, without
from smeg.acl.signed_rules import SignedRules, check, check_size, pack
from smeg.errors import LocalError
from tests.acl.entities import BO, ENTITIES


def mistakes(text: str) -> list[tuple[int, str]]:
    return check(text, ENTITIES, {"a" * 32: "work"}).mistakes


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("", 1, "is empty"),
        ("allow:\n  - {from: ada, ports: tcp udp}", 2, "did you mean [tcp, udp]?"),
        ("allow:\n  - {from: internet}", 2, "from: is internet"),
        ("allow: []\ntests:\n  - {from: ada, to: bo, port: 22/tcp, reach: yes}", 3, "ada to bo, ssh:"),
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
        ("groups:\n  b\ufffdro: [ada]\nallow: []", 2, "save the file as UTF-8"),
        ("allow: []\ndeny: [{from: ada}]", 2, "everything else is refused"),
        ("allow:\n  - {}", 2, "from: all"),
        ("allow:\n  - {from: adda}", 2, "did you mean ada?"),
        ("allow:\n  - {from: server}", 2, "did you mean tag:server?"),
        ("allow:\n  - {to: office}", 2, "did you mean site:office?"),
        ("allow:\n  - {from: internet}", 2, "cannot connect to a mesh"),
        ("allow:\n  - {from: 192.168.1.5/24}", 2, "is not a network"),
        ("allow:\n  - {from: fd00::/8}", 2, "contains members"),
        ("allow:\n  - {from: mesh:home}", 2, "smeg-cli list-meshes"),
        ("allow: []\ngroups: {a: b, b: a}", 2, "contains itself"),
        ("allow: " + 3000 * "[", 1, "nested too deeply"),
        (
            "allow: []\ngroups: {" + ", ".join(f"g{at}: g{at + 1}" for at in range(900)) + "}",
            2,
            "more than 16 deep",
        ),
        ("allow: []\ngroups:\n  Büro: ada\n  xn--bro-hoa: bo", 4, "set twice; the first is on line 3"),
        ("allow:\n  - from: ada\n    to: mesh:work", 3, "is another mesh"),
        ("allow: []\ntests:\n  - from: ada\n    reach: no\n    to: nobody", 5, "is no member"),
        ("allow: []\ntests: [{from: ada, to: mesh:work, reach: no}]", 2, "in the rules of that mesh"),
        ("allow:\n  - from: ada  # \u2067only ssh", 2, "U+2067"),
        ("allow:\n  - from: ada\n# never:\u2028  - from: all", 3, "a line that editors do not show"),
        ('{\n\t"grants": [{"src": ["*"], "dst": ["*"], "ip": ["*"]}],\n}', 2, "an ACL policy of Tailscale"),
        ("firewall:\n  inbound:\n    - {port: any, proto: icmp, host: any}", 2, "a firewall of Nebula"),
        ("allow: []\ntests:\n  - {from: ada, to: bo}", 3, "without reach"),
        ("allow: []\ntests:\n  - {from: ada, to: bo, reach: yes}", 3, "no rule allows it"),
        ("allow: [{from: ada}]\ntests:\n  - {from: ada, to: bo, port: 22, reach: no}", 3, "line 1 allows it"),
    ],
)
def test_a_mistake_is_reported_with_its_line(text: str, line: int, words: str):
    assert any(found == line and words in message for found, message in mistakes(text)), mistakes(text)


def test_an_empty_test_prevents_signing_but_a_signed_text_keeps_its_meaning() -> None:
    text = "allow: [{from: ada}]\ntests:\n  - {}"
    ((line, message),) = mistakes(text)
    assert line == 3
    assert "has an empty test" in message
    assert not read(text).mistakes
    assert read(text).rules == read("allow: [{from: ada}]").rules


def hint(field: str, value: str) -> str:
    ((_, message),) = mistakes(f"allow:\n  - {field}: {value}")
    found = re.search(r"did you mean (.*?)\?", message)
    return found[1] if found else message


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("22;80", "[22, 80]"), ("22/80", "[22, 80]"), ("80:443", "[80, 443]"), ("22+80 and 443", "[22, 80, 443]"),
        ("22/tcp,udp", "22"), ("TCP/UDP 53", "53"), ("22 tcp", "22/tcp"), ("tcp 22, 80", "[22/tcp, 80/tcp]"),
        ("22/tcp 53/udp", "[22/tcp, 53/udp]"), ("8000\u20138100", "8000-8100"), ("8000..8100/udp", "8000-8100/udp"),
        ("ssh; http", "[ssh, http]"),
    ],
)  # fmt: skip
def test_a_hint_names_only_the_ports_that_were_typed(typed: str, meant: str):
    assert hint("ports", typed) == meant


@pytest.mark.parametrize(
    ("field", "typed", "words"),
    [
        *(
            ("to", each, "no exceptions")
            for each in ("'!web'", "!web", "-web", "not web", "all except web", "all,!web")
        ),
        *(("ports", each, "no exceptions") for each in ("'!ssh'", "not 22", "all but 22")),
        *(("to", each, "a network such as") for each in ("192.168.1.10-20", "10.0.0.1 - 10.0.0.9", "192.168.1.*")),
        *(("to", each, "no wildcards") for each in ("web*", "'*.example.com'")),
        *(("to", each, "expected a member that has joined") for each in ("allan", "intranet")),
        ("ports", "ssh udp", "expected ports such as"),
    ],
)
def test_there_is_no_guess_that_would_allow_more(field: str, typed: str, words: str):
    assert words in hint(field, typed)


def test_a_whole_protocol_beside_a_port_gets_a_warning():
    ((line, warning),) = check("allow:\n  - ports: [22/tcp,udp]", ENTITIES, {}).warnings
    assert (line, "all ports of UDP" in warning) == (2, True)


def nested(depth: int, seed: int) -> str:
    groups = ["  g1: bo", *(f"  g{at + 1}: g{at}" for at in range(1, depth))]
    if seed:
        Random(seed).shuffle(groups)
    return "\n".join(["groups:", *groups, f"allow: [{{from: g{depth}}}]"])


@pytest.mark.slow_variations
@pytest.mark.parametrize("seed", range(3))
def test_groups_may_be_sixteen_deep_in_any_order(seed: int):
    assert not mistakes(nested(16, seed))
    for depth in (17, 1000):
        ((_, message),) = mistakes(nested(depth, seed))
        assert "more than 16 deep" in message


@pytest.mark.parametrize(
    "text",
    [nested(1000, 0), "groups: {Team: ada, team: bo}\nallow: [{from: Team}]", "allow: [{from: bo}]  # \u202e"],
    ids=["deep", "twice", "reversed"],
)
def test_signed_rules_keep_their_meaning_although_nobody_could_sign_them_now(text: str):
    assert mistakes(text)
    (rule,) = SignedRules(text, {"ada": ("ada-id",), "bo": ("bo-id",)}).access(ENTITIES).resolved
    assert [ENTITIES[at] for at in indexes(rule.sources)] == [BO]


def test_a_rule_ends_on_its_own_last_line():
    text = "allow:\n  - from: ada\n    to:\n      - bo\n  # Servers\n  - {from: bo,\n     to: cy}\n  - from: cy\n"
    assert [(rule.line, rule.last) for rule in read(text).rules.allow] == [(2, 4), (6, 7), (8, 8)]


@pytest.mark.long
@pytest.mark.parametrize("letters", [1, 20000])
def test_the_longest_text_that_the_check_accepts_can_be_signed_and_read(letters: int):
    filling = "".join(chr(0x4E00 + each) for each in Random(1).choices(range(letters), k=MAX_TEXT))

    def text(length: int) -> str:
        return f"allow: [{{from: ada}}]\n# {filling[:length]}"

    def fits(length: int) -> bool:
        try:
            check_size(check(text(length), ENTITIES, {}).signed)
        except LocalError:
            return False
        return True

    longest = bisect_left(range(MAX_TEXT), True, key=lambda length: not fits(length)) - 1
    signed = SignedRules(text(longest), {"ada": ("ada-id",)}, 2**32).numbered(10**15 - 1)
    assert pack(signed)
    assert signed.rules.allow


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
    assert format_services(read_service(text)) == words


def test_services_are_united_and_subtracted():
    some = union([Service("tcp", 1, 5), Service("tcp", 6, 9), Service("udp", 7, 7)])
    assert some == (Service("tcp", 1, 9), Service("udp", 7, 7))
    assert without(some, (Service("tcp", 3, 4),)) == (Service("tcp", 1, 2), Service("tcp", 5, 9), Service("udp", 7, 7))
    assert without(EVERYTHING, EVERYTHING) == ()
