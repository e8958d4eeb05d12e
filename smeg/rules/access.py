"""Computes which entities reach which others by the rules of a mesh. Without rules, everybody reaches everything.

`Access` answers this for the whole mesh. Its sets of entities are bitmaps: bit number N stands for `entities[N]`.

`targets` computes the part that one node enforces: the access to itself, to its phones and networks, and to the
internet. So a member cannot reach more by changing its own software.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from ipaddress import IPv4Network
from itertools import product, starmap

from smeg.documents.keys import NodeKey
from smeg.model.ipv4 import MESH_LENGTH
from smeg.model.shares import without_ranges
from smeg.rules.entities import Entity, Kind, Network, as_network, contains
from smeg.rules.reading import ALL, INTERNET, Rule, Rules
from smeg.rules.services import EVERYTHING, Service, Services, overlap, read_service, united

Names = Mapping[str, Sequence[str]]
"""The ids that each name of a member, phone or mesh stood for when the rules were signed. A node
can take another name, but not another id."""
IN_MESH = (Kind.MEMBER, Kind.PHONE, Kind.NETWORK)
"""The kinds of entities that `all` stands for."""
DNS = read_service("dns")
"""Phones may always query the member that serves them."""
Sources = frozenset[Network]


@dataclass(frozen=True, slots=True)
class ResolvedRule:
    """A rule, with the bitmaps of its sources and destinations."""

    rule: Rule
    sources: int
    destinations: int


class Access:
    """`rules` is None if the mesh has none."""

    def __init__(self, rules: Rules | None, names: Names, entities: Sequence[Entity]) -> None:
        self.rules = rules
        self.entities = entities
        self._names = names
        self._bitmaps: dict[str, int] = {}

    @cached_property
    def resolved(self) -> tuple[ResolvedRule, ...]:
        if self.rules is None:
            return (ResolvedRule(Rule(0, 0, (ALL,), (ALL,)), self.initiators, (1 << len(self.entities)) - 1),)
        return tuple(
            ResolvedRule(rule, self.bitmap(*rule.sources) & self.initiators, self.bitmap(*rule.destinations))
            for rule in self.rules.allow
        )

    @cached_property
    def initiators(self) -> int:
        """The entities that can begin connections."""
        return self.where(lambda entity: entity.can_initiate)

    def bitmap(self, *names: str) -> int:
        """The entities that these names in the rules stand for."""
        found = 0
        for name in names:
            if name not in self._bitmaps:
                groups = self.rules.groups if self.rules is not None else {}
                self._bitmaps[name] = 0  # A group that contains itself adds nothing.
                self._bitmaps[name] = self.bitmap(*groups[name]) if name in groups else self._matching(name)
            found |= self._bitmaps[name]
        return found

    def _matching(self, name: str) -> int:
        kind, _, value = name.partition(":")
        if name == ALL:
            return self.where(lambda entity: entity.kind in IN_MESH)
        if name == INTERNET:
            return self.where(lambda entity: entity.kind is Kind.INTERNET)
        if kind == "tag":
            return self.where(lambda entity: value in entity.tags)
        if kind == "site":
            return self.where(lambda entity: entity.site == value)
        ids = self._names.get(name, (name,))
        found = sum(1 << at for each in dict.fromkeys(ids) for at in self._by_id.get(each, ()))
        if networks := [network for each in ids if (network := as_network(each)) is not None]:
            found |= self.where(lambda entity: any(_is_named(entity, network) for network in networks))
        return found

    @cached_property
    def _by_id(self) -> Mapping[str, Sequence[int]]:
        """The indexes of the entities with each id. Two sites can share the same network."""
        found: dict[str, list[int]] = {}
        for at, entity in enumerate(self.entities):
            found.setdefault(entity.id, []).append(at)
        return found

    def where(self, holds: Callable[[Entity], bool]) -> int:
        """The entities for which `holds` is true."""
        return sum(1 << at for at, entity in enumerate(self.entities) if holds(entity))

    def rules_to(self, destination: int) -> Iterator[ResolvedRule]:
        """The rules that let anybody reach the entity with this index."""
        return (each for each in self.resolved if each.destinations >> destination & 1)

    def services(self, source: int, destination: int) -> Services:
        """The services at one entity that another one reaches. Both are indexes of entities."""
        allowed = (each for each in self.rules_to(destination) if each.sources >> source & 1)
        return united(service for each in allowed for service in each.rule.services)

    def allowing(self, source: int, destination: int, services: Services) -> Rule | None:
        """The first rule that lets an entity reach any of these services at another."""
        for each in self.rules_to(destination):
            if each.sources >> source & 1 and any(starmap(overlap, product(each.rule.services, services))):
                return each.rule
        return None


def indexes(bitmap: int) -> Iterator[int]:
    """The indexes of the entities in a bitmap, the lowest first."""
    while bitmap:
        lowest = bitmap & -bitmap
        yield lowest.bit_length() - 1
        bitmap ^= lowest


def _is_named(entity: Entity, network: Network) -> bool:
    """Whether a network in the rules stands for an entity. A wide one stands for the networks in it, but not for
    members that have an address there."""
    is_around = entity.kind in (Kind.NETWORK, Kind.OUTSIDE) and contains(network, entity.networks[0])
    return is_around or network in entity.networks


@dataclass(frozen=True, slots=True)
class Target:
    """A destination that this node protects, and the sources that may reach it."""

    networks: tuple[Network, ...]
    """Empty for the internet."""
    is_self: bool = False
    everything: Sources = frozenset()
    """The sources that reach all protocols and ports."""
    services: Mapping[Service, Sources] = field(default_factory=dict)
    """Further sources for each service. The services are sorted, and may overlap."""

    def allows(self, source: Network, service: Service) -> bool:
        allowed = (self.everything, *(sources for own, sources in self.services.items() if overlap(own, service)))
        return any(contains(network, source) for sources in allowed for network in sources)


Targets = tuple[Target, ...]


def targets(access: Access, own: NodeKey, mesh_networks: Iterable[Network]) -> Targets:
    """The destinations that the node `own` protects: the narrowest first, the internet last. `mesh_networks` contain
    the addresses of all members and phones."""
    hosts = access.where(lambda entity: entity.kind in (Kind.MEMBER, Kind.PHONE))
    phones = access.where(lambda entity: entity.kind is Kind.PHONE and own in entity.via)
    of_all_hosts = frozenset(part for network in mesh_networks for part in _of_hosts(network))

    @cache
    def addresses(bitmap: int) -> Sources:
        """If all members and phones are among the entities, the networks of the mesh replace their addresses."""
        networks: Sources = frozenset()
        if bitmap & hosts == hosts:
            networks = of_all_hosts
            bitmap &= ~hosts
        return networks.union(*(access.entities[index].sources_at(own) for index in indexes(bitmap)))

    protected = [(index, entity) for index, entity in enumerate(access.entities) if own in entity.via]
    protected.sort(key=lambda each: (-_longest_prefix(each[1]), each[1].id))
    found = tuple(_target(access, index, phones, addresses) for index, _ in protected)
    is_exit = any(entity.kind is Kind.INTERNET for _, entity in protected)
    return found if is_exit else (*found, Target(()))


def _of_hosts(network: Network) -> tuple[Network, ...]:
    """A network of the mesh without the ranges of sites: a rule for all members does not let their machines in."""
    has_ranges = isinstance(network, IPv4Network) and network.prefixlen == MESH_LENGTH
    return without_ranges(IPv4Network(network)) if has_ranges else (network,)


def _longest_prefix(entity: Entity) -> int:
    """The length of an entity's narrowest network, as if IPv4 were mapped into IPv6. -1 for the internet."""
    return max((128 - network.max_prefixlen + network.prefixlen for network in entity.networks), default=-1)


def _target(access: Access, index: int, phones: int, addresses: Callable[[int], Sources]) -> Target:
    """`phones` is the bitmap of the phones that this node serves."""
    entity = access.entities[index]
    is_self = entity.kind is Kind.MEMBER
    everything = 0
    sources: defaultdict[Service, int] = defaultdict(int)
    if is_self:
        sources.update(dict.fromkeys(DNS, phones))
    for each in access.rules_to(index):
        if each.rule.services == EVERYTHING:
            everything |= each.sources
        else:
            for service in each.rule.services:
                sources[service] |= each.sources
    services = {service: addresses(bitmap) for service, bitmap in sorted(sources.items()) if bitmap & ~everything}
    return Target(entity.networks, is_self, addresses(everything), services)
