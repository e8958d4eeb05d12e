"""`why`, the tests in a rules file, and the targets that the kernel gets give the same verdict on a packet."""

from collections.abc import Sequence
from ipaddress import ip_network
from itertools import product
from random import Random
from time import process_time
from typing import Any

import pytest

from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import Entity, Kind
from smeg.acl.services import read_service
from smeg.acl.signed_rules import SignedRules, check
from smeg.util.replacing import replace
from tests.acl.entities import BO, ENTITIES, OFFICE, SHARED, key
from tests.acl.questions import connection_check
from tests.acl.random_meshes import (
    HOME,
    MESHES,
    PORTS,
    Kernels,
    Machine,
    acl_differences,
    checked,
    is_packet,
    machines,
    random_mesh,
    random_rules,
)
from tests.helpers.variations import long_cases


def why(signed: SignedRules, source: str, to: str, port: str = "", entities: Sequence[Entity] = ENTITIES) -> Any:
    return connection_check(EffectiveRules(signed), entities, HOME, MESHES).answer(source, to, port)


def spelt(random: Random, machine: Machine) -> str:
    """An address, or the name of its owner."""
    is_host = machine.entity is not None and machine.entity.kind in (Kind.MEMBER, Kind.DEVICE)
    return machine.entity.name.upper() if is_host and random.random() < 0.5 else str(machine.address[0])


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*range(5), *long_cases(*range(5, 150))])
def test_why_and_the_tests_of_a_file_say_what_the_kernels_do(seed: int) -> None:
    random = Random(seed)
    entities = random_mesh(random)
    allow = random_rules(random, entities)
    pairs = [pair for pair in product(machines(entities), repeat=2) if is_packet(*pair, entities)]
    packets = [(*pair, random.choice(PORTS)) for pair in random.choices(pairs, k=150)]
    asked = [{"from": spelt(random, one), "to": spelt(random, other), "port": port} for one, other, port in packets]
    tested = checked(allow, *({**each, "reach": True} for each in asked[:40]), entities=entities)
    kernels, untested = Kernels(tested.signed, entities), Kernels(checked(allow, entities=entities).signed, entities)
    question = connection_check(EffectiveRules(tested.signed), entities, HOME, MESHES)
    tests = []
    for (one, other, port), names in zip(packets, asked, strict=True):
        passes = kernels.pass_on(one, other, *read_service(port))
        assert question.answer(*names.values())["allowed"] == passes, (names, allow)
        if one.entity is not None:
            assert untested.pass_on(one, other, *read_service(port)) == passes, "a test changes nothing in the mesh"
        tests.append({**names, "reach": passes})
    assert not checked(allow, *tests[:40], entities=entities).mistakes
    opposites = [{**test, "reach": not test["reach"]} for test in tests[:40]]
    assert len(checked(allow, *opposites, entities=entities).mistakes) == len(opposites)


@pytest.mark.parametrize(
    ("rule", "source", "to", "reaches"),
    [
        ({"from": "bo", "to": "internet"}, "bo", "2620:fe::/48", True),
        ({"from": "bo", "to": "9.9.9.9"}, "bo", "9.9.9.9", False),
        ({"from": "bo", "to": "0.0.0.0/0"}, "bo", "9.9.9.9", False),
        ({"from": "all", "to": "web"}, "tag:contractor", "web", True),
        ({"from": "bo", "to": "all"}, "bo", "tag:database", True),
        ({"from": "bo", "to": "all"}, "bo", "site:later", True),
        ({"from": "team", "to": "tag:later"}, "tag:later", "tag:later", True),
        ({"from": "tag:staff"}, "tag:contractor", "web", False),
        ({"from": "ada"}, "web", "phone", True),
        ({"from": "ada"}, "web", "192.168.1.20", True),
        ({"from": "web"}, "phone", "bo", False),
    ],
)
def test_a_test_and_why_agree_also_on_what_nobody_has_yet(rule: object, source: str, to: str, reaches: bool) -> None:
    holding = checked([rule], {"from": source, "to": to, "reach": reaches})
    assert not holding.mistakes
    assert checked([rule], {"from": source, "to": to, "reach": not reaches}).mistakes
    assert why(holding.signed, source, to)["allowed"] is reaches


def test_a_tag_that_nobody_has_counts_in_its_groups_but_not_in_other_tests() -> None:
    by_name = [{"from": ["ada", "bo", "cy", "web", "phone"], "to": "cy"}]
    assert not checked(
        by_name, {"from": "all", "to": "cy", "reach": True}, {"from": "tag:later", "to": "cy", "reach": False}
    ).mistakes
    ((_, message),) = checked(by_name, {"from": "team", "to": "cy", "reach": True}).mistakes
    assert "a member with tag:later to cy" in message


def test_a_private_network_that_nobody_shares_is_tested_as_if_somebody_did() -> None:
    test = {"from": "bo", "to": "172.16.0.5", "reach": False}
    assert checked([{"from": "bo", "to": "all"}], test).mistakes
    assert not checked([{"from": "bo", "to": "internet"}], test).mistakes


def test_a_test_about_everybody_warns_of_a_pair_that_no_rule_can_part() -> None:
    found = checked([], {"from": "all", "to": "site:office", "reach": False})
    assert not found.mistakes
    assert any("web to 192.168.1.0/24" in each and "subnets that it shares" in each for _, each in found.warnings)


def test_of_two_sites_with_the_same_addresses_each_member_there_reaches_its_own() -> None:
    twin = replace(SHARED, site="twin", via=BO.via, networks=(OFFICE, ip_network("10.77.130.0/24")), is_shadowed=True)
    entities = (*ENTITIES, twin)
    signed = checked([{"from": "ada", "to": "site:twin"}], entities=entities).signed
    asked = (("bo", "192.168.1.20"), ("bo", "10.77.129.20"), ("ada", "192.168.1.20"), ("ada", "10.77.130.20"))
    assert [why(signed, *each, entities=entities)["allowed"] for each in asked] == [True, False, False, True]


def test_a_line_keeps_its_number_when_the_rules_are_signed() -> None:
    text = "# Home\n# version: 4\nallow:\n# version: 3\n  - from: ada\n  - from: bo\n"
    answer = why(check(text, ENTITIES, {}).signed.numbered(5), "ada", "bo")
    assert (answer["line"], answer["rule"]) == (5, "- from: ada")


@pytest.mark.parametrize("name", ["ADA", " Ada ", "ada.HOME.smeg.", "ADA-ID", "FD53::1"])
def test_why_knows_every_spelling_of_a_name(name: str) -> None:
    assert why(checked([{"from": "ada"}]).signed, name, "Site:Office")["allowed"]


@pytest.mark.long
def test_the_time_of_a_check_grows_in_proportion_to_the_addresses() -> None:
    shared = Entity(
        Kind.NETWORK, "172.16.0.0/16", "172.16.0.0/16", (ip_network("172.16.0.0/16"),), frozenset([key("web")])
    )
    entities = (*ENTITIES, shared)

    def seconds(count: int) -> float:
        addresses = [str(shared.networks[0][at + 1]) for at in range(count)]
        allow = [{"from": "ada", "to": each} for each in addresses]
        tests = [{"from": "bo", "to": each, "reach": False} for each in addresses[::4]]
        began = process_time()
        assert acl_differences(SignedRules("allow: []"), checked(allow, *tests, entities=entities).signed, entities)
        return process_time() - began

    assert seconds(1000) < 25 * seconds(100)


@pytest.mark.parametrize(
    ("source", "port", "is_allowed", "reason"),
    [("phone", "53/udp", True, "may always send DNS queries"), ("192.168.1.5", "22", False, "cannot open connections")],
)
def test_a_verdict_that_no_rule_decides_has_a_reason(source: str, port: str, is_allowed: bool, reason: str) -> None:
    answer = why(checked([], entities=ENTITIES).signed, source, "web" if is_allowed else "bo", port)
    assert answer["allowed"] == is_allowed
    assert reason in answer["reason"]
