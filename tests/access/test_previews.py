"""A preview says who gains and loses what, also of those who have no machine yet."""

import pytest

from smeg.acl.signed_rules import SignedRules, check
from tests.access.company import Company
from tests.acl.entities import ENTITIES

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def admin():
    world = Company(2)
    admin, other = world.hosts
    world.hire(other)
    admin.does("rules", "apply", "-", "--yes", input="allow: [{from: tag:ci, to: host2, ports: [http, https]}]")
    return admin


def diff(admin, *rules):
    kept = "{from: tag:ci, to: host2, ports: [http, https]}"
    return admin.cli("rules", "diff", "-", input=f"allow: [{', '.join([kept, *rules])}]").stdout.splitlines()


@pytest.mark.parametrize(
    ("rule", "gain"),
    [
        ("from: tag:ci, to: host2", "tag:ci (no machine yet): everything but http, https on host2"),
        ("from: tag:ci, to: host2, ports: tcp", "tag:ci (no machine yet): tcp, except http, 443/tcp on host2"),
        ("from: tag:ci, to: tag:ci, ports: ssh", "tag:ci (no machine yet): ssh on tag:ci (no machine yet)"),
        ("from: host2, to: user:bo, ports: ssh", "host2: ssh on user:bo (no machine yet)"),
    ],
)
def test_tags_and_people_without_a_machine_gain_before_the_warnings(admin, rule, gain):
    first, *others = diff(admin, f"{{{rule}}}")
    assert first == f"gain  {gain}"
    assert {line.split()[0] for line in others} == {"warning:"}


def test_a_new_service_names_them_too(admin):
    text = "services: {git: {servedBy: host2, ports: ssh}}\nrules: {allow: [{from: tag:ci, to: git}]}"
    gains = [row for row in admin.shows("setup", "diff", "-", input=text)["access"] if row["gained"]]
    assert [(row["from"], row["to"]) for row in gains] == [("tag:ci (no machine yet)", "git")]


def test_a_shortened_list_comes_whole_with_real_machines_first(admin):
    text = "allow: [{from: [tag:a, tag:b, tag:c, tag:d, tag:e, host2], to: host1}]"
    (gain,) = (row for row in admin.shows("rules", "diff", "-", input=text)["changes"] if row["gained"])
    assert gain["from"].endswith("and 2 others")
    assert gain["from_names"] == ["host2", *(f"tag:{each} (no machine yet)" for each in "abcde")]


@pytest.mark.parametrize(
    ("allowed", "port", "holds"),
    [
        ("22/udp", "22", []),
        ("22/udp", "22/udp", ["yes"]),
        ("22/udp", "ssh", ["no"]),
        ("22/tcp", "22", ["yes"]),
        ("53/udp", "53", ["yes"]),
        ("53/tcp", "dns", []),
    ],
)
def test_a_port_is_reached_by_its_usual_protocol_and_closed_by_both(allowed, port, holds):
    text = "allow: [{from: ada, to: bo, ports: %s}]\ntests: [{from: ada, to: bo, port: %s, reach: %s}]"
    assert [each for each in ("yes", "no") if not check(text % (allowed, port, each), ENTITIES, {}).mistakes] == holds


def test_rules_in_force_whose_test_passed_by_udp_stay_valid_until_they_change():
    text = "allow: [{from: ada, to: bo, ports: 22/udp}]\ntests: [{from: ada, to: bo, port: 22, reach: yes}]"
    current = SignedRules(text, check(text, ENTITIES, {}).signed.names).numbered(3)
    unchanged = check(text, ENTITIES, {}, current)
    assert not unchanged.mistakes
    assert "only UDP is allowed; to test that, write `port: 22/udp`" in unchanged.warnings[0][1]
    assert check(f"# changed\n{text}", ENTITIES, {}, current).mistakes
