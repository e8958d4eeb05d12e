"""`why`, the tests in a rules file, and the targets that the kernel gets give the same verdict on a packet."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, ip_network
from itertools import product
from random import Random
from time import process_time
from typing import Any

import pytest

from smeg.answers.allowed import Question
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.replacing import replace
from smeg.rules.access import targets
from smeg.rules.differences import differences
from smeg.rules.entities import INTERNET_ENTITY, Entity, Kind, Network, contains
from smeg.rules.senders import senders
from smeg.rules.services import Service, read_service
from smeg.rules.signed_rules import Checked, SignedRules, check
from tests.helpers.variations import long_cases
from tests.rules.entities import BO, ENTITIES, MESH, OFFICE, SHARED, key, member

HOME, WORK = "b" * 32, "a" * 32
MESHES = {HOME: "home", WORK: "work"}
NETWORKS = (MESH, ip_network("10.77.0.0/16"), ip_network("10.78.0.0/24"))
PORTS = ("22/tcp", "80/tcp", "53/udp", "icmp")


def why(signed: SignedRules, source: str, to: str, port: str = "", entities: Sequence[Entity] = ENTITIES) -> Any:
    return Question(signed, entities, HOME, MESHES).answer(source, to, port)


def checked(allow: object, *tests: object, entities: Sequence[Entity] = ENTITIES) -> Checked:
    text = json.dumps({"groups": {"team": ["ada", "tag:later"]}, "allow": allow, "tests": tests})
    return check(text, entities, MESHES)


def random_mesh(random: Random) -> list[Entity]:
    """Members, some with a former address, phones, and shares that may contain or hide each other."""
    names = ["ada", "bo", "cy", "web"]
    found = []
    for number, name in enumerate(names, 1):
        entity = member(name, number, *random.sample(["red", "blue"], random.randint(0, 2)))
        addresses = [f"fd53::f{number}"] * random.randint(0, 1) + [f"10.77.0.{number}"]
        found.append(replace(entity, networks=(*entity.networks, *map(ip_network, addresses))))
    for number in range(1, random.randint(1, 3)):
        addresses = ip_network(f"fd53::a{number}"), ip_network(f"10.78.0.{number}")
        phone = Entity(Kind.PHONE, f"key{number}", f"phone{number}", addresses, frozenset([key(random.choice(names))]))
        tags = frozenset(random.sample(["red", "blue"], random.randint(0, 1)))
        found.append(replace(phone, tags=tags, is_translated=random.random() < 0.5))
    shares = [
        ("east", "192.168.1.0/24", "10.77.129.0/24"),
        ("west", "192.168.1.0/24", "10.77.130.0/24"),
        ("wide", "192.168.0.0/16"),
        ("", "fd99::/64"),
    ]
    for (site, *texts), name in zip(shares, random.sample(names, 4), strict=True):
        if site == "east" or random.random() < 0.6:
            network = Entity(Kind.NETWORK, texts[0], texts[0], tuple(map(ip_network, texts)), frozenset([key(name)]))
            found.append(replace(network, site=site, both_ways=random.random() < 0.6, is_hidden=site == "west"))
    return [*found, replace(INTERNET_ENTITY, via=frozenset([key(random.choice(names))]))]


def random_rules(random: Random, entities: Sequence[Entity]) -> list[dict[str, list[str]]]:
    names = [
        *(each.name for each in entities if each.kind is not Kind.INTERNET),
        *("all", "team", "tag:red", "tag:blue", "tag:later", "site:east", "site:west", "site:wide", "10.77.0.2"),
        *("192.168.1.20", "192.168.1.16/28", "192.168.0.0/20", "10.77.129.0/24", "10.77.130.20", "0.0.0.0/0"),
        *("fd99::20", "fd98::/15", "2001:db8::/32"),
    ]
    return [
        {
            "from": random.sample([*names, "mesh:work"], random.randint(1, 3)),
            "to": random.sample([*names, "internet", "internet", "9.9.9.9"], random.randint(1, 4)),
            **({"ports": random.sample([*PORTS, "20-90"], 2)} if random.random() < 0.6 else {}),
        }
        for _ in range(random.randint(0, 10))
    ]


@dataclass(frozen=True)
class Machine:
    """An address, and the entity of the mesh that has it. None for a machine in another mesh."""

    address: Network
    entity: Entity | None


def machines(entities: Sequence[Entity]) -> list[Machine]:
    """The addresses to which routes lead."""
    found = [Machine(ip_network(text), None) for text in (overlay_prefix(WORK)[1], "2001:db8::1", "fd98::1")]
    for entity in entities:
        if entity.kind is Kind.NETWORK:
            routed = entity.networks[entity.is_hidden :]
            found += (Machine(ip_network(each[at]), entity) for each, at in product(routed, (20, 21, 99)))
        elif entity.kind is Kind.INTERNET:
            found += (Machine(ip_network(text), entity) for text in ("9.9.9.9", "2620:fe::fe"))
        else:
            found += (Machine(each, entity) for each in entity.networks)
    return found


def is_packet(one: Machine, other: Machine, entities: Sequence[Entity]) -> bool:
    """Whether a packet can be on its way between two addresses, whatever the rules say."""
    source, to = one.entity, other.entity
    if to is None or source is to or one.address.version != other.address.version:
        return False
    if source is not None and source.kind is Kind.INTERNET:
        return False
    if source is not None and any(
        each.is_hidden and each.via == source.via and contains(each.networks[0], other.address) for each in entities
    ):
        return False
    is_local = source is not None and source.kind is not Kind.NETWORK and source.via == to.via
    if to.is_translated and other.address.version == 4:
        return is_local
    return to.kind is not Kind.INTERNET or source is None or (source.kind is not Kind.PHONE and not is_local)


class Kernels:
    """The tables of all members."""

    def __init__(self, signed: SignedRules, entities: Sequence[Entity]) -> None:
        access = signed.access(entities)
        members = {min(each.via): each for each in entities if each.kind is Kind.MEMBER}
        self._ipv4 = {node: each.networks[-1] for node, each in members.items()}
        self._targets = {node: targets(access, node, NETWORKS) for node in members}
        self._senders = {node: senders(access, node, NETWORKS) for node in members}

    def pass_on(self, one: Machine, other: Machine, service: Service) -> bool:
        source, address, node = one.entity, one.address, min(other.entity.via)
        if source is not None and not source.can_initiate:
            return False
        if source is not None and source.kind is not Kind.NETWORK:
            if source.kind is Kind.MEMBER and node in source.via:
                return True
            if isinstance(address, IPv4Network) and node not in source.via:
                if not self._lets_out(min(source.via), address, other.address, service):
                    return False
                if source.kind is Kind.MEMBER or source.is_translated:
                    address = self._ipv4[min(source.via)]
        own = self._targets[node]
        first = next((each for each in own if any(contains(net, other.address) for net in each.networks)), own[-1])
        return first.allows(address, service)

    def _lets_out(self, node: NodeKey, source: Network, to: Network, service: Service) -> bool:
        """A peer judges the IPv4 packets of its phones, and so its own, before they get the same address."""
        found = self._senders[node]
        if found.own is None or not any(contains(each, to) for each in found.judged):
            return True
        return next(each for each in (*found.phones, found.own) if source in each.networks).allows(to, service)


def spelt(random: Random, machine: Machine) -> str:
    """An address, or the name of its owner."""
    is_host = machine.entity is not None and machine.entity.kind in (Kind.MEMBER, Kind.PHONE)
    return machine.entity.name.upper() if is_host and random.random() < 0.5 else str(machine.address[0])


@pytest.mark.slow_variations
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
    question = Question(tested.signed, entities, HOME, MESHES)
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
    assert any("web to 192.168.1.0/24" in each and "networks that it shares" in each for _, each in found.warnings)


def test_of_two_sites_with_the_same_addresses_each_member_there_reaches_its_own() -> None:
    twin = replace(SHARED, site="twin", via=BO.via, networks=(OFFICE, ip_network("10.77.130.0/24")), is_hidden=True)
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
        assert differences(SignedRules("allow: []"), checked(allow, *tests, entities=entities).signed, entities)
        return process_time() - began

    assert seconds(1000) < 25 * seconds(100)
