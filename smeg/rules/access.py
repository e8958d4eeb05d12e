"""Answers who reaches what by the rules of a mesh. Without rules, everybody reaches everything.

Sets of entities are bitmaps: bit number N stands for `entities[N]`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import product, starmap

from smeg.rules.entities import Entity, Kind, Network, as_network, contains
from smeg.rules.reading import ALL, INTERNET, Rule, Rules
from smeg.rules.services import Services, overlap, united

Names = Mapping[str, Sequence[str]]
"""The ids that each name of a member, phone or mesh stood for when the rules were signed. A node
can take another name, but not another id."""
IN_MESH = (Kind.MEMBER, Kind.PHONE, Kind.NETWORK)
"""The kinds of entities that `all` stands for."""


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
