"""Evaluates whether the access rules allow one connection, for `smeg-cli why` and the tests in a rules file.

The packet filter sees addresses, not names. `Evaluator` adds the consequences to the name-based `Access`:

- An address belongs to one member, device or shared subnet (`ownership.py`). Other public addresses are the internet.
- A source has the access of its owner, and of every named part of the owner that contains its address.
- A host always reaches itself, its devices and the subnets that it shares. A device always reaches its peer's DNS.

A tag, a site or a private network that nobody has yet is evaluated as a *placeholder* entity with only that attribute.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cached_property
from ipaddress import IPv6Network

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.public_addresses import has_public
from smeg.replacing import replace
from smeg.rules.access import DNS, Access, indexes
from smeg.rules.entities import Entity, Kind, Network, as_network, contains
from smeg.rules.network_index import NetworkIndex
from smeg.rules.parser import ALL, INTERNET, Rule
from smeg.rules.services import EVERYTHING, Services, intersection, union


class Side(Struct, frozen=True):
    """The source or the destination of a connection."""

    entity: Entity
    index: int | None
    """The index into `Access.entities`. None for a source outside the mesh."""
    address: Network | None = None
    """The address that was asked about. None stands for any address of the entity."""


class Verdict(Struct, frozen=True):
    allowed: bool
    reached: Services
    """All services that the source reaches there."""
    rule: Rule | None = None
    """The first rule that allows the connection."""
    reason: str = ""
    """Why the verdict does not depend on the rules. Empty if it does."""
    note: str = ""


class Evaluator:
    """`asked` are the canonical names that will be evaluated."""

    def __init__(self, access: Access, asked: Iterable[str]) -> None:
        self._real_access = access
        placeholders = [each for name in dict.fromkeys(access.leaves(asked)) for each in self._placeholder(name)]
        self._access = access.with_entities(placeholders) if placeholders else access
        self._entities = self._access.entities
        self._real_mask = (1 << len(access.entities)) - 1

    def _placeholder(self, name: str) -> Iterator[Entity]:
        kind, _, value = name.partition(":")
        if kind == "tag" and not self._real_access.bitmap(name):
            yield Entity(Kind.MEMBER, name, f"a member with {name}", tags=frozenset([value]), both_ways=True)
        elif kind == "site" and not self._real_access.bitmap(name):
            yield Entity(Kind.NETWORK, name, f"a network at {name}", site=value, both_ways=True)
        elif (network := as_network(name)) is not None and not has_public(network) and not self._sides_in(network):
            yield Entity(Kind.NETWORK, name, name, (network,), both_ways=True)

    # From names to sides.

    def sides(self, name: str, is_source: bool) -> list[Side]:
        """The sources or the destinations that a name stands for."""
        found: list[Side] = []
        for leaf in self._access.leaves([name]):
            if (network := as_network(leaf)) is not None:
                found += self.at(network, is_source)
            elif leaf.startswith("mesh:"):
                meshes = (each for each in self._access.networks_of(leaf) if is_source)
                found += (Side(Entity(Kind.OUTSIDE, str(each), leaf, (each,)), None) for each in meshes)
            else:
                found += map(self.side, indexes(self._access.bitmap(leaf) & (self._real_mask if leaf == ALL else -1)))
        return list(dict.fromkeys(found))

    def side(self, index: int) -> Side:
        return Side(self._entities[index], index)

    def is_placeholder(self, side: Side) -> bool:
        return side.index is not None and not self._real_mask >> side.index & 1

    def at(self, network: Network, is_source: bool) -> list[Side]:
        """The sides with addresses in a network. If one of them contains all of it, that is the first."""
        found = self._sides_in(network)
        if found and found[0].address == network:
            return found
        if is_source and isinstance(network, IPv6Network):
            return [Side(Entity(Kind.OUTSIDE, str(network), str(network), (network,)), None), *found]
        if has_public(network):
            internet = replace(self.side(self._access.bitmap(INTERNET).bit_length() - 1), address=network)
            return found if is_source else [internet, *found]
        placeholders = (self.side(i) for i in indexes(self._access.bitmap(str(network)) & ~self._real_mask))
        return found or [each for each in placeholders if each.entity.networks == (network,)]

    def _sides_in(self, network: Network) -> list[Side]:
        """The entity that contains a network, and the shared subnets in it."""
        entities = self._real_access.entities
        around = [Side(entities[i], i, network) for i in self._owner(network)]
        inner = ((i, each) for i, each in self._routed.inside(network) if each != network)
        found = [Side(entities[i], i, each) for i, each in inner if entities[i].kind is Kind.NETWORK]
        if around:
            # A shared subnet does not stand for other sites because their mapped subnets lie in it.
            site = around[0].entity.site
            found = [each for each in found if each.entity.site == site or each.address == each.entity.networks[0]]
        return around + found

    def _owner(self, network: Network) -> list[int]:
        """The entity whose rules apply to packets for a network, if any. Longest-prefix routing selects a member, and
        that member applies the most specific of its own entities."""
        entities = self._real_access.entities
        routed = [i for i, _ in self._routed.around(network) if not entities[i].is_part]
        if not routed or not self._real_access.ownership.owns(entities[routed[0]], network, ()):
            return []
        via = entities[routed[0]].via
        own = [(i, each) for i, each in self._addresses.around(network) if entities[i].via & via]
        first = min(own, key=lambda pair: (-pair[1].prefixlen, entities[pair[0]].id), default=(routed[0], network))
        return [first[0]]

    @cached_property
    def _addresses(self) -> NetworkIndex[tuple[int, Network]]:
        entities = enumerate(self._real_access.entities)
        return NetworkIndex((each, (i, each)) for i, entity in entities for each in entity.networks)

    @cached_property
    def _routed(self) -> NetworkIndex[tuple[int, Network]]:
        """The addresses by which members reach entities."""
        return NetworkIndex(
            (each, (i, each))
            for i, entity in enumerate(self._real_access.entities)
            if entity.kind is not Kind.OUTSIDE
            for each in entity.networks[entity.is_shadowed :]
        )

    # From sides to verdicts.

    def verdict(self, source: Side, destination: Side, services: Services) -> Verdict:
        """Whether the source reaches any of these services."""
        destination = self._destination_for(source.entity, destination)
        one, other = source.entity, destination.entity
        if reason := _exemption(one, other):
            return Verdict(True, EVERYTHING, reason=reason)
        if not one.can_initiate:
            return Verdict(False, (), reason="machines there cannot open connections to members")
        found = self._by_rules(source, destination, services)
        if one.kind is Kind.DEVICE and other.kind is Kind.INTERNET and found.allowed and not one.has_default_route:
            return replace(found, note="the file of this device has no route to the internet; that needs --exit")
        if one.kind is Kind.DEVICE and other.kind is Kind.MEMBER and one.via & other.via:
            found = replace(found, reached=union((*found.reached, *DNS)))
            if not found.allowed and services != EVERYTHING and intersection(services, DNS):
                return replace(found, allowed=True, reason="a phone may always send DNS queries to its peer")
        return found

    def _destination_for(self, source: Entity, destination: Side) -> Side:
        """Redirect to the source's own site, if that has the same addresses as the destination's site."""
        address, entities = destination.address, self._real_access.entities
        if address is None or destination.entity.kind is not Kind.NETWORK or source.via & destination.entity.via:
            return destination
        around = self._addresses.around(address)
        candidates = ((entities[i], each) for i, each in around)
        shares = [(entity, each) for entity, each in candidates if entity.kind is Kind.NETWORK and not entity.is_part]
        if not any(share.via & source.via and each == shares[0][1] for share, each in shares):
            return destination
        own = next(i for i, _ in around if entities[i].via & source.via)
        return Side(entities[own], own, address)

    def _by_rules(self, source: Side, destination: Side, services: Services) -> Verdict:
        assert destination.index is not None
        sources = self._matched_as(source, destination.entity)
        rules = [each.rule for each in self._access.rules_to(destination.index) if each.sources & sources]
        if self._access.rules is None:
            return Verdict(True, EVERYTHING, self._access.resolved[0].rule)
        first = next((rule for rule in rules if intersection(rule.services, services)), None)
        return Verdict(first is not None, union(service for rule in rules for service in rule.services), first)

    def _matched_as(self, source: Side, destination: Entity) -> int:
        """The bitmap of the entities that a source's addresses match in the filter of the destination's member."""
        ownership, viewers = self._real_access.ownership, destination.via
        if source.address is not None and not self.is_placeholder(source):
            found, addresses = 0, [source.address]
        else:
            found = 0 if source.index is None else 1 << source.index
            addresses = [each for each in source.entity.networks if ownership.owns(source.entity, each, viewers)]
        for address in addresses:
            for index, _ in self._addresses.around(address):
                if ownership.owns(self._entities[index], address, viewers):
                    found |= 1 << index
        return found

    @cached_property
    def _members(self) -> dict[NodeKey, int]:
        """The bitmap of each member."""
        members = ((i, entity) for i, entity in enumerate(self._entities) if entity.kind is Kind.MEMBER)
        return {key: 1 << i for i, entity in members for key in entity.via}

    def pairs(
        self, sources: Iterable[Side], destinations: Iterable[Side], services: Services, allowed: bool
    ) -> Iterator[tuple[Side, Side, Verdict]]:
        """The pairs that are allowed, or those that are refused. Most members are evaluated together, as a bitmap."""
        batched, others = 0, []
        for source in sources:
            if source.index is not None and self._can_be_batched(source.entity):
                batched |= 1 << source.index
            else:
                others.append(source)
        for destination in destinations:
            assert destination.index is not None
            permitted = 0
            for each in self._access.rules_to(destination.index):
                permitted |= each.sources if intersection(each.rule.services, services) else 0
            for key in destination.entity.via:
                permitted |= self._members.get(key, 0) if allowed else 0
            for source in (*map(self.side, indexes(batched & (permitted if allowed else ~permitted))), *others):
                verdict = self.verdict(source, destination, services)
                if verdict.allowed == allowed:
                    yield source, destination, verdict

    def _can_be_batched(self, entity: Entity) -> bool:
        """Whether this is a member that shares no subnet whose addresses the mesh routes to another site."""
        return entity.kind is Kind.MEMBER and not entity.via & self._at_shadowed_sites

    @cached_property
    def _at_shadowed_sites(self) -> set[NodeKey]:
        return {key for entity in self._entities if entity.is_shadowed for key in entity.via}


def is_same_location(one: Entity, other: Entity) -> bool:
    """Whether packets between two entities never enter a tunnel, because one is the other or a part of it."""
    if not one.via or (one.kind, one.via, one.site) != (other.kind, other.via, other.site):
        return False
    pairs = zip(one.networks[:1], other.networks[:1], strict=False)
    return any(contains(first, second) or contains(second, first) for first, second in pairs)


def _exemption(source: Entity, destination: Entity) -> str:
    """Why the packets are allowed regardless of the rules. Empty if they are not."""
    if is_same_location(source, destination):
        return "it is the same network" if source.kind is Kind.NETWORK else "a machine always reaches itself"
    if source.kind is Kind.MEMBER and source.via & destination.via:
        if destination.kind is Kind.DEVICE:
            return "a host always reaches its own phones"
        if destination.kind is Kind.NETWORK:
            return "a host always reaches the subnets that it shares"
    return ""
