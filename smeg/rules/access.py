"""Computes which entities (members, devices, subnets, the internet) reach which others under a mesh's access rules.

`Access` answers this for the whole mesh. Its sets of entities are bitmaps: bit number N stands for `entities[N]`.
Without rules, everything is allowed.

`targets` computes the part that one node enforces: the access to itself, its devices, its shared subnets and the
internet. Filtering at the destination means that a member cannot gain access by changing its own software. The
IPv4 packets of a *masqueraded* device get the source address of its peer.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache, cached_property

from msgspec import Struct, field

from smeg.documents.keys import NodeKey
from smeg.rules.entities import Entity, Kind, Network, as_network, contains, without_mapped_subnets
from smeg.rules.network_index import NetworkIndex
from smeg.rules.ownership import Ownership
from smeg.rules.parser import ALL, INTERNET, Rule, Rules
from smeg.rules.services import EVERYTHING, Service, overlap, read_service

Names = Mapping[str, Sequence[str]]
"""The ids that each name of a member, device or mesh stood for when the rules were signed. A node can take another
name, but not another id."""
IN_MESH = (Kind.MEMBER, Kind.DEVICE, Kind.NETWORK)
"""The kinds of entities that `all` stands for."""
DNS = read_service("dns")
"""Devices may always send DNS queries to their peer."""
Sources = frozenset[Network]
_MAX_INDEXED = 16
"""A rule with more destinations than this is not indexed by destination, but scanned."""


class ResolvedRule(Struct, frozen=True):
    """`sources` and `destinations` are bitmaps."""

    rule: Rule
    sources: int
    destinations: int


class Access:
    """`rules` is None if the mesh has none."""

    def __init__(self, rules: Rules | None, names: Names, entities: Sequence[Entity]) -> None:
        self.rules = rules
        self.groups = rules.groups if rules is not None else {}
        self.entities = entities
        self.ownership = Ownership(entities)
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
        """The entities that can open connections."""
        return self.where(lambda entity: entity.can_initiate)

    def with_entities(self, entities: Iterable[Entity]) -> Access:
        """The same rules with additional entities. The existing ones keep their indexes."""
        return Access(self.rules, self._names, (*self.entities, *entities))

    def leaves(self, names: Iterable[str]) -> Iterator[str]:
        """These names, each once, with every group replaced by the names in it."""
        pending = list(dict.fromkeys(names))
        seen = set(pending)
        for name in pending:
            if name not in self.groups:
                yield name
            nested = [each for each in self.groups.get(name, ()) if each not in seen]
            seen.update(nested)
            pending += nested

    def networks_of(self, name: str) -> list[Network]:
        """The networks that a name stands for, such as the prefix of another mesh."""
        return [network for each in self._names.get(name, (name,)) if (network := as_network(each)) is not None]

    def bitmap(self, *names: str) -> int:
        """The entities that these names in the rules stand for."""
        result = 0
        for name in names:
            if name not in self._bitmaps:
                self._resolve(name)
            result |= self._bitmaps[name]
        return result

    def _resolve(self, name: str) -> None:
        """Cache the bitmap of a name. Iterative, because release 1.2 has signed groups nested hundreds deep."""
        pending = [(name, False)]
        while pending:
            name, is_expanded = pending.pop()
            if is_expanded:
                self._bitmaps[name] = self.bitmap(*self.groups[name])
            elif name not in self._bitmaps:
                # A group that contains itself adds nothing.
                self._bitmaps[name] = 0 if name in self.groups else self._matching(name)
                if name in self.groups:
                    pending += [(name, True), *((each, False) for each in self.groups[name])]

    def _matching(self, name: str) -> int:
        if name == ALL:
            return self.where(lambda entity: entity.kind in IN_MESH)
        if name == INTERNET:
            return self.where(lambda entity: entity.kind is Kind.INTERNET)
        if name.startswith(("tag:", "site:")):
            return self._by_label.get(name, 0)
        result = {i for each in self._names.get(name, (name,)) for i in self._by_id.get(each, ())}
        for network in self.networks_of(name):
            # A supernet stands for the networks in it, but not for members that have an address there.
            result.update(self._by_address.at(network), self._networks.inside(network))
        return sum(1 << i for i in result)

    @cached_property
    def _by_id(self) -> Mapping[str, Sequence[int]]:
        """The indexes of the entities with each id. Two sites can share the same network."""
        result: dict[str, list[int]] = {}
        for i, entity in enumerate(self.entities):
            result.setdefault(entity.id, []).append(i)
        return result

    @cached_property
    def _by_label(self) -> Mapping[str, int]:
        """The bitmap of each `tag:NAME` and `site:NAME`."""
        result: defaultdict[str, int] = defaultdict(int)
        for i, entity in enumerate(self.entities):
            for tag in entity.tags:
                result[f"tag:{tag}"] |= 1 << i
            if entity.site:
                result[f"site:{entity.site}"] |= 1 << i
        return result

    @cached_property
    def _by_address(self) -> NetworkIndex[int]:
        return NetworkIndex((each, i) for i, entity in enumerate(self.entities) for each in entity.networks)

    @cached_property
    def _networks(self) -> NetworkIndex[int]:
        """The entities that are networks, by their real (not mapped) prefixes."""
        result = ((i, each) for i, each in enumerate(self.entities) if each.kind in (Kind.NETWORK, Kind.OUTSIDE))
        return NetworkIndex((prefix, i) for i, entity in result for prefix in entity.networks[:1])

    def where(self, predicate: Callable[[Entity], bool]) -> int:
        return sum(1 << i for i, entity in enumerate(self.entities) if predicate(entity))

    def rules_to(self, destination: int) -> Iterator[ResolvedRule]:
        """The rules that let anybody reach the entity with this index, in the order of the file."""
        indexed, unindexed = self._by_destination
        rules = (self.resolved[number] for number in sorted((*indexed.get(destination, ()), *unindexed)))
        return (each for each in rules if each.destinations >> destination & 1)

    @cached_property
    def _by_destination(self) -> tuple[Mapping[int, Sequence[int]], Sequence[int]]:
        """The numbers of the rules with few destinations, by destination, and the numbers of the other rules."""
        indexed: defaultdict[int, list[int]] = defaultdict(list)
        unindexed = []
        for number, each in enumerate(self.resolved):
            if each.destinations.bit_count() > _MAX_INDEXED:
                unindexed.append(number)
            else:
                for i in indexes(each.destinations):
                    indexed[i].append(number)
        return indexed, unindexed


def indexes(bitmap: int) -> Iterator[int]:
    """The indexes of the entities in a bitmap, the lowest first."""
    while bitmap:
        lowest = bitmap & -bitmap
        yield lowest.bit_length() - 1
        bitmap ^= lowest


class Target(Struct, frozen=True):
    """A destination for which this node filters, and the sources that may reach it."""

    networks: tuple[Network, ...]
    """Empty for the internet."""
    is_self: bool = False
    everything: Sources = frozenset()
    """The sources that reach all protocols and ports."""
    services: Mapping[Service, Sources] = field(default_factory=dict)
    """Further sources for each service. The services are sorted, and may overlap."""
    is_subnet: bool = False
    """Whether this is a subnet that the node shares. It may contain addresses that are routed through the mesh."""

    def allows(self, source: Network, service: Service) -> bool:
        allowed = (self.everything, *(sources for own, sources in self.services.items() if overlap(own, service)))
        return any(contains(network, source) for sources in allowed for network in sources)


Targets = tuple[Target, ...]


def _source_resolver(
    access: Access, own: NodeKey, devices: int, mesh_networks: Iterable[Network]
) -> Callable[[int, bool], Sources]:
    """Returns a cached function from a bitmap to source addresses. `devices` is the bitmap of this node's devices."""
    hosts = access.where(lambda entity: entity.kind in (Kind.MEMBER, Kind.DEVICE))
    shared = [each for each in access.entities if each.kind is Kind.NETWORK and not each.is_part]
    # The addresses of masqueraded devices may lie outside the mesh's network, in a shared subnet.
    parts = (part for network in mesh_networks for part in without_mapped_subnets(network))
    host_networks = frozenset(part for part in parts if not any(access.ownership.owns(one, part, ()) for one in shared))

    def is_outside_mesh(entity: Entity) -> bool:
        return not all(any(contains(part, each) for part in host_networks) for each in entity.networks)

    devices_outside = access.where(lambda entity: entity.kind is Kind.DEVICE and is_outside_mesh(entity))
    foreign_masqueraded = access.where(lambda entity: entity.is_masqueraded) & ~devices
    members = (entity for entity in access.entities if entity.kind is Kind.MEMBER) if foreign_masqueraded else ()
    ipv4_by_member = {
        node: [each for each in member.networks if each.version == 4] for member in members for node in member.via
    }

    @cache
    def entity_addresses(index: int) -> Sequence[Network]:
        return access.ownership.addresses(access.entities[index], (own,))

    @cache
    def addresses(bitmap: int, with_peers: bool) -> Sources:
        """The source addresses of these entities. If all hosts are among them, the mesh's networks replace theirs.
        `with_peers`: a masqueraded device also has the IPv4 address of its peer, as `senders.py` explains."""
        masqueraded = bitmap & foreign_masqueraded if with_peers else 0
        peers = (node for i in indexes(masqueraded) for node in access.entities[i].via)
        networks: Sources = frozenset(address for node in peers for address in ipv4_by_member.get(node, ()))
        if bitmap & hosts == hosts:
            networks = host_networks
            bitmap &= ~hosts | devices_outside
        return networks.union(*map(entity_addresses, indexes(bitmap)))

    return addresses


def targets(access: Access, own: NodeKey, mesh_networks: Iterable[Network]) -> Targets:
    """The destinations for which the node `own` filters: the most specific first, the internet last. `mesh_networks`
    contain the addresses of all members and devices."""
    devices = access.where(lambda entity: entity.kind is Kind.DEVICE and entity.is_protected_by(own))
    addresses = _source_resolver(access, own, devices, mesh_networks)
    protected = [(index, entity) for index, entity in enumerate(access.entities) if entity.is_protected_by(own)]
    protected.sort(key=lambda each: (-_longest_prefix(each[1]), each[1].id))
    result = tuple(_target(access, index, devices, addresses) for index, _ in protected)
    if not any(target.is_self for target in result):
        # A node that has left or was evicted keeps its interface for a moment, and allows nothing.
        result = (Target((), is_self=True), *result)
    if any(entity.kind is Kind.INTERNET for _, entity in protected):
        return result
    # An exit node may see these devices with this node's address, so their internet traffic is filtered here, too.
    exit_users = devices & access.where(lambda entity: entity.has_default_route)
    if not exit_users:
        return (*result, Target(()))
    internet = access.bitmap(INTERNET).bit_length() - 1
    return (*result, _target(access, internet, devices, lambda bitmap, peers: addresses(bitmap & exit_users, peers)))


def _longest_prefix(entity: Entity) -> int:
    """As if IPv4 were mapped into IPv6. -1 for the internet."""
    return max((128 - network.max_prefixlen + network.prefixlen for network in entity.networks), default=-1)


def _target(access: Access, index: int, devices: int, addresses: Callable[[int, bool], Sources]) -> Target:
    entity = access.entities[index]
    is_self = entity.kind is Kind.MEMBER
    everything = 0
    sources: defaultdict[Service, int] = defaultdict(int)
    if is_self:
        sources.update(dict.fromkeys(DNS, devices))
    for each in access.rules_to(index):
        if each.rule.services == EVERYTHING:
            everything |= each.sources
        else:
            for service in each.rule.services:
                sources[service] |= each.sources
    # Masqueraded devices have no route to the internet.
    with_peers = entity.kind is not Kind.INTERNET
    services = {
        service: addresses(bitmap, with_peers) for service, bitmap in sorted(sources.items()) if bitmap & ~everything
    }
    return Target(entity.networks, is_self, addresses(everything, with_peers), services, entity.kind is Kind.NETWORK)
