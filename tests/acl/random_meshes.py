"""Random meshes with overlapping networks, random rules, and a model of the tables of all members."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, ip_network
from itertools import product
from random import Random

from smeg.acl.differences import Change, differences
from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import INTERNET_ENTITY, Entity, Kind, Network, contains
from smeg.acl.senders import senders
from smeg.acl.services import Service
from smeg.acl.signed_rules import CheckedRules, SignedRules, check
from smeg.acl.targets import targets
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.util.replacing import replace
from tests.acl.entities import ENTITIES, MESH, key, member

HOME, WORK = "b" * 32, "a" * 32
MESHES = {HOME: "home", WORK: "work"}
NETWORKS = (MESH, ip_network("10.77.0.0/16"), ip_network("10.78.0.0/24"))
PORTS = ("22/tcp", "80/tcp", "53/udp", "icmp")


def checked(allow: object, *tests: object, entities: Sequence[Entity] = ENTITIES) -> CheckedRules:
    text = json.dumps({"groups": {"team": ["ada", "tag:later"]}, "allow": allow, "tests": tests})
    return check(text, entities, MESHES)


def acl_differences(before: SignedRules, after: SignedRules, entities: Sequence[Entity]) -> list[Change]:
    return differences(EffectiveRules(before), EffectiveRules(after), entities)


def random_mesh(random: Random) -> list[Entity]:
    """Members, some with a former address, phones, and shares that may contain the mesh or each other, or hide
    each other."""
    names = ["ada", "bo", "cy", "web"]
    found = []
    for number, name in enumerate(names, 1):
        entity = member(name, number, *random.sample(["red", "blue"], random.randint(0, 2)))
        addresses = [f"fd53::f{number}"] * random.randint(0, 1) + [f"10.77.0.{number}"]
        found.append(
            replace(entity, networks=(*entity.networks, *map(ip_network, addresses)), mesh_networks=NETWORKS[:2])
        )
    for number in range(1, random.randint(1, 3)):
        addresses = ip_network(f"fd53::a{number}"), ip_network(f"10.78.0.{number}")
        phone = Entity(Kind.DEVICE, f"key{number}", f"phone{number}", addresses, frozenset([key(random.choice(names))]))
        tags = frozenset(random.sample(["red", "blue"], random.randint(0, 1)))
        found.append(replace(phone, tags=tags, is_masqueraded=random.random() < 0.5))
    shares = [
        ("east", "192.168.1.0/24", "10.77.129.0/24"),
        ("west", "192.168.1.0/24", "10.77.130.0/24"),
        ("wide", "192.168.0.0/16"),
        ("", "fd99::/64"),
        ("office", "10.0.0.0/8"),
        ("lab", "10.5.0.0/16", "10.200.0.0/16"),
        ("", "fd00::/8"),
    ]
    for (site, *texts), name in zip(shares, random.sample(names, 4) + random.sample(names, 3), strict=True):
        if site == "east" or random.random() < 0.6:
            network = Entity(Kind.NETWORK, texts[0], texts[0], tuple(map(ip_network, texts)), frozenset([key(name)]))
            found.append(replace(network, site=site, both_ways=random.random() < 0.6, is_shadowed=site == "west"))
    return [*found, replace(INTERNET_ENTITY, via=frozenset([key(random.choice(names))]))]


def random_rules(random: Random, entities: Sequence[Entity]) -> list[dict[str, list[str]]]:
    names = [
        *(each.name for each in entities if each.kind is not Kind.INTERNET),
        *("all", "team", "tag:red", "tag:blue", "tag:later", "site:east", "site:west", "site:wide", "10.77.0.2"),
        *("192.168.1.20", "192.168.1.16/28", "192.168.0.0/20", "10.77.129.0/24", "10.77.130.20", "0.0.0.0/0"),
        *("fd99::20", "fd98::/15", "2001:db8::/32"),
        *("site:office", "site:office", "site:lab", "10.64.0.0/10", "10.77.0.0/16", "10.77.0.0/24", "10.5.0.20"),
        *("10.0.0.0/8", "10.200.0.0/24", "10.0.0.20"),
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
            routed = entity.networks[entity.is_shadowed :]
            found += (Machine(ip_network(each[at]), entity) for each, at in product(routed, (20, 21, 99)))
        elif entity.kind is Kind.INTERNET:
            found += (Machine(ip_network(text), entity) for text in ("9.9.9.9", "2620:fe::fe"))
        else:
            found += (Machine(each, entity) for each in entity.networks)
    return found


def is_packet(one: Machine, other: Machine, entities: Sequence[Entity]) -> bool:
    """Whether a packet can be on its way between two addresses, whatever the rules say."""
    source, to = one.entity, other.entity
    if to is None or one.address.version != other.address.version:
        return False
    # The subnets of one site contain each other here, so packets between them enter no tunnel.
    site = [each for each in entities if each.kind is Kind.NETWORK and (each.via, each.site) == (to.via, to.site)]
    beside = site if to in site else [to]
    if source in beside:
        return False
    if source is None and any(contains(network, one.address) for each in beside for network in each.networks):
        return False
    if source is not None and source.kind is Kind.INTERNET:
        return False
    if source is not None and any(
        each.is_shadowed and each.via == source.via and contains(each.networks[0], other.address) for each in entities
    ):
        return False
    is_local = source is not None and source.kind is not Kind.NETWORK and source.via == to.via
    if to.is_masqueraded and other.address.version == 4:
        return is_local
    return to.kind is not Kind.INTERNET or source is None or (source.kind is not Kind.DEVICE and not is_local)


class Kernels:
    """The tables of all members."""

    def __init__(self, rules: SignedRules | EffectiveRules, entities: Sequence[Entity]) -> None:
        access = rules.access(entities)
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
                if source.kind is Kind.MEMBER or source.is_masqueraded:
                    address = self._ipv4[min(source.via)]
        own = self._targets[node]
        first = next((each for each in own if any(contains(net, other.address) for net in each.networks)), own[-1])
        return first.allows(address, service)

    def _lets_out(self, node: NodeKey, source: Network, to: Network, service: Service) -> bool:
        """A peer judges the IPv4 packets of its phones, and so its own, before they get the same address."""
        found = self._senders[node]
        if found.own is None or not any(contains(each, to) for each in found.filtered):
            return True
        return next(each for each in (*found.devices, found.own) if source in each.networks).allows(to, service)
