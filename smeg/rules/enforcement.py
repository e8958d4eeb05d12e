"""Computes the access that one node allows by the rules: to itself, to its phones and networks, and to the internet.

Every node enforces the rules only for these destinations. So a member cannot reach more by changing its own software.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache
from ipaddress import IPv4Network

from smeg.documents.keys import NodeKey
from smeg.rules.access import Access, indexes
from smeg.rules.entities import Entity, Kind, Network, contains
from smeg.rules.services import EVERYTHING, Service, overlap, read_service

DNS = read_service("dns")
"""Phones may always query the member that serves them."""
Sources = frozenset[Network]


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
    of_all_hosts = frozenset(mesh_networks)

    @cache
    def addresses(bitmap: int) -> Sources:
        """If all members and phones are among the entities, the networks of the mesh replace their addresses."""
        wide, remaining = (of_all_hosts, bitmap & ~hosts) if bitmap & hosts == hosts else (frozenset(), bitmap)
        return wide.union(*(access.entities[index].networks for index in indexes(remaining)))

    protected = [(index, entity) for index, entity in enumerate(access.entities) if own in entity.via]
    protected.sort(key=lambda each: (-_longest_prefix(each[1]), each[1].id))
    found = tuple(_target(access, index, phones, addresses) for index, _ in protected)
    is_exit = any(entity.kind is Kind.INTERNET for _, entity in protected)
    return found if is_exit else (*found, Target(()))


def _longest_prefix(entity: Entity) -> int:
    """-1 for the internet."""
    return max((network.prefixlen + 96 * isinstance(network, IPv4Network) for network in entity.networks), default=-1)


def _target(access: Access, index: int, phones: int, addresses: Callable[[int], Sources]) -> Target:
    """`phones` is the bitmap of the phones that this node serves."""
    entity = access.entities[index]
    is_self = entity.kind is Kind.MEMBER
    everything = 0
    sources: defaultdict[Service, int] = defaultdict(int, dict.fromkeys(DNS if is_self else (), phones))
    for each in access.rules_to(index):
        if each.rule.services == EVERYTHING:
            everything |= each.sources
        else:
            for service in each.rule.services:
                sources[service] |= each.sources
    services = {service: addresses(bitmap) for service, bitmap in sorted(sources.items()) if bitmap & ~everything}
    return Target(entity.networks, is_self, addresses(everything), services)
