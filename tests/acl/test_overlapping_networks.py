"""A wide network does not stand for the members, devices and sites in it: not in the tables, nor in the preview."""

import re
from collections.abc import Sequence
from ipaddress import ip_network
from itertools import product
from random import Random

import pytest

from smeg.acl.differences import Change
from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import Entity, Kind
from smeg.acl.services import read_service
from smeg.errors import LocalError
from tests.acl.questions import connection_check
from tests.acl.random_meshes import (
    HOME,
    MESHES,
    Kernels,
    Machine,
    acl_differences,
    checked,
    is_packet,
    machines,
    random_mesh,
    random_rules,
)
from tests.acl.wide_networks import ENTITIES, PHONE
from tests.helpers.variations import long_cases

(SSH,) = read_service("22/tcp")
ADDRESSES = {
    "10.77.0.1": "ada", "fd53::1": "ada", "fd53::a": "phone", "10.21.0.5": "10.0.0.0/8", "10.77.0.99": None,
    "10.77.130.9": None, "10.77.129.20": "192.168.1.0/24", "10.5.0.20": "10.5.0.0/16", "10.200.0.20": "10.5.0.0/16",
    "fd99::1": "fd00::/8", "fd53::99": None,
}  # fmt: skip


def machine(address: str) -> Machine:
    return Machine(ip_network(address), next((each for each in ENTITIES if each.name == ADDRESSES[address]), None))


@pytest.mark.parametrize(
    ("source", "allowed"),
    [
        ("site:office", {"10.21.0.5"}),
        ("10.0.0.0/8", {"10.21.0.5", "10.5.0.20", "10.200.0.20"}),
        ("10.64.0.0/10", set()),
        ("10.77.0.0/16", set()),
        ("10.77.0.0/24", set()),
        ("10.77.0.99", set()),
        ("10.77.0.1", {"10.77.0.1", "fd53::1"}),
        ("192.168.0.0/16", {"10.77.129.20"}),
        ("10.77.129.0/24", {"10.77.129.20"}),
        ("10.5.0.20", {"10.5.0.20", "10.200.0.20"}),
        ("fd00::/8", {"fd99::1"}),
    ],
)
def test_a_network_lets_in_only_its_own_machines_and_the_subnets_that_it_covers(source: str, allowed: set[str]) -> None:
    kernels = Kernels(checked([{"from": source, "to": "web"}], entities=ENTITIES).signed, ENTITIES)
    web = {each.version: Machine(each, ENTITIES[3]) for each in ENTITIES[3].networks}
    sources = {address: machine(address) for address in ADDRESSES}
    assert {text for text, one in sources.items() if kernels.pass_on(one, web[one.address.version], SSH)} == allowed


def test_a_rule_for_every_host_does_not_let_in_the_office_around_the_address_of_a_device() -> None:
    allow = [{"from": ["ada", "bo", "cy", "web", "phone"], "to": "bo"}]
    kernels, bo = Kernels(checked(allow, entities=ENTITIES).signed, ENTITIES), ENTITIES[1]
    assert kernels.pass_on(Machine(PHONE.networks[1], ENTITIES[4]), Machine(bo.networks[1], bo), SSH)
    assert not kernels.pass_on(Machine(ip_network("10.78.0.9"), ENTITIES[5]), Machine(bo.networks[1], bo), SSH)


def test_a_wide_network_lets_no_member_in_after_its_share_has_ended() -> None:
    signed = checked([{"from": "fd00::/8", "to": "web"}], entities=ENTITIES).signed
    kernels = Kernels(signed, [each for each in ENTITIES if each.name != "fd00::/8"])
    assert not kernels.pass_on(machine("fd53::1"), Machine(ENTITIES[3].networks[0], ENTITIES[3]), SSH)


def test_a_device_that_may_reach_a_wide_network_does_not_get_the_rights_of_its_peer() -> None:
    allow = [{"from": "phone", "to": "site:office"}, {"from": "bo", "to": "ada"}]
    kernels = Kernels(checked(allow, entities=ENTITIES).signed, ENTITIES)
    assert not kernels.pass_on(Machine(PHONE.networks[1], ENTITIES[4]), machine("10.77.0.1"), SSH)


def test_free_addresses_of_the_mesh_are_no_part_of_a_wide_network() -> None:
    found = checked([{"from": "10.77.0.0/24"}], entities=ENTITIES)
    assert any("10.77.0.0/24: no member shares" in message for _, message in found.warnings)
    with pytest.raises(LocalError, match="neither in home nor shared"):
        connection_check(EffectiveRules(found.signed), ENTITIES, HOME, MESHES).answer("10.77.0.99", "web", "")


def test_a_test_about_a_wide_network_is_not_about_the_sites_that_are_mapped_into_it() -> None:
    rule = {"from": "10.0.0.0/8", "to": "web"}
    assert not checked([rule], {**rule, "reach": True}, entities=ENTITIES).mistakes


def listed_pairs(changes: Sequence[Change], gains: bool, entities: Sequence[Entity]) -> set[tuple[str, str]]:
    """The names of each source and destination for which the preview lists a gain, or a loss."""
    groups = {"all": [each.name for each in entities if each.kind is not Kind.INTERNET], "team": ["ada"]}

    def names(words: str) -> list[str]:
        return groups.get(words) or re.split(", | and ", words)

    listed = (each for each in changes if each.gains == gains)
    return {pair for each in listed for pair in product(names(each.sources), names(each.destinations))}


@pytest.mark.slow_variations
@pytest.mark.parametrize("seed", [*range(3), *long_cases(*range(3, 60))])
def test_the_preview_lists_what_changes_in_the_tables(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("smeg.acl.differences.MAX_SHOWN", 1000)
    random = Random(seed)
    entities = random_mesh(random)
    pool = [{**rule, "ports": ["22/tcp"]} for _ in range(8) for rule in random_rules(random, entities)]
    few = [{**rule, "from": rule["from"][:1], "to": rule["to"][:1]} for rule in pool]
    before, after = (checked(random.sample(few, len(few) * 2 // 3), entities=entities).signed for _ in range(2))
    changes = acl_differences(before, after, entities)
    assert [each.gains for each in changes] == sorted(each.gains for each in changes)
    lost, gained = (listed_pairs(changes, gains, entities) for gains in (False, True))
    old, new = Kernels(before, entities), Kernels(after, entities)
    hosts = [each for each in machines(entities) if each.entity and each.entity.kind in (Kind.MEMBER, Kind.DEVICE)]
    for one, other in product(hosts, repeat=2):
        if is_packet(one, other, entities) and (one.entity.kind is Kind.DEVICE or one.entity.via != other.entity.via):
            was, now = old.pass_on(one, other, SSH), new.pass_on(one, other, SSH)
            pair = one.entity.name, other.entity.name
            assert (pair in lost, pair in gained) == (was > now, was < now), (one, other)


def test_a_removed_rule_is_no_loss_if_another_allows_the_same() -> None:
    many = [{"from": "ada", "to": "web", "ports": port} for port in range(1, 41)]
    before = checked([*many, {"from": "bo", "to": "web"}], entities=ENTITIES).signed
    after = checked([*many[20:], *many[20:], {"from": "ada", "to": "web", "ports": "1-20"}], entities=ENTITIES).signed
    assert [str(each) for each in acl_differences(before, after, ENTITIES)] == ["lost by bo: everything on web"]


def test_a_part_of_a_subnet_loses_nothing_when_the_mapped_subnet_replaces_it() -> None:
    part, whole = (checked([{"from": "ada", "to": to}], entities=ENTITIES) for to in ("192.168.1.9", "10.77.129.0/24"))
    assert [each.gains for each in acl_differences(part.signed, whole.signed, ENTITIES)] == [True]


def test_a_change_that_is_too_large_to_compare_is_listed_rule_by_rule(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("smeg.acl.differences.MAX_STEPS", 1)
    before, after = (checked([{"from": name, "to": "web"}], entities=ENTITIES).signed for name in ("cy", "bo"))
    assert [(each.gains, each.sources) for each in acl_differences(before, after, ENTITIES)] == [
        (False, "cy"),
        (True, "bo"),
    ]
