"""Computes who may *cross* a bridge, that is, open a connection from one mesh into another, while a mesh has guests.

The other mesh sees only addresses, and cannot tell who is a guest. So the bridge checks it: a guest crosses only to the
prefixes in her reach, where `mesh:NAME` stands for that mesh's prefix. Everybody else crosses freely. Those sources are
listed, so that a guest who is not known yet is refused. Every member has this filter before it becomes a bridge.
"""

from collections.abc import Iterable, Iterator

from msgspec import Struct

from smeg.acl.access import IN_MESH, Access, Bitmap, Grant, ResolvedRule, group_by_service, indexes
from smeg.acl.entities import Entity, Kind, Network, as_network, contains
from smeg.acl.network_index import NetworkIndex
from smeg.acl.services import Service, Services, union
from smeg.acl.targets import Sources, Target, Targets
from smeg.documents.keys import NodeKey


class Crossings(Struct, frozen=True):
    free: Sources
    """The sources that cross to any destination."""
    reached: Targets
    """A target for each prefix in a reach, the longest first. It includes the guests of the prefixes around it."""

    def allows(self, source: Network, destination: Network, service: Service) -> bool:
        if any(contains(each, source) for each in self.free):
            return True
        around = (target for target in self.reached if contains(target.networks[0], destination))
        return next(around, Target(())).allows(source, service)


def crossings(access: Access, bridged: Iterable[Network], own: NodeKey) -> Crossings:
    """The filter of the node `own`. `bridged` are the prefixes whose packets other bridges bring into this mesh."""

    def addresses(entities: Iterable[Entity]) -> Sources:
        return Sources().union(*(access.ownership.addresses(entity, seen_from=[own]) for entity in entities))

    def addresses_in(bitmap: Bitmap) -> Sources:
        return addresses(access.entities[index] for index in indexes(bitmap))

    non_guests = access.of_kind(*IN_MESH) & ~access.guests
    # A subnet router in the mesh wins against a bridge with the same prefix.
    of_guests = addresses_in(access.guests)
    passing = (Entity(Kind.OUTSIDE, str(each), str(each), (each,)) for each in bridged if each not in of_guests)

    grants = list(_grants(access))
    by_prefix = NetworkIndex(grants)
    reached = []
    for prefix in sorted({prefix for prefix, _ in grants}, key=lambda each: (-each.prefixlen, str(each))):
        unrestricted, by_service = group_by_service(by_prefix.around(prefix))
        services = {service: addresses_in(guests) for service, guests in sorted(by_service.items())}
        reached.append(Target((prefix,), everything=addresses_in(unrestricted), services=services))
    return Crossings(addresses_in(non_guests) | addresses(passing), tuple(reached))


def services_across(access: Access, source: int, destination: Network) -> Services:
    """The services to which a bridge forwards the connections of the guest with the index `source`."""
    around = NetworkIndex(_grants(access)).around(destination)
    return union(service for guests, services in around if guests & (1 << source) for service in services)


def named_prefixes(access: Access, rule: ResolvedRule) -> list[Network]:
    """The prefixes that a rule or a reach names as destinations, whether or not anybody shares them."""
    if rule.reach is not None and rule.reach.ids:
        return [network for network in map(as_network, rule.reach.ids) if network is not None]
    return [network for name in access.leaves(rule.rule.destinations) for network in access.networks_of(name)]


def _grants(access: Access) -> Iterator[tuple[Network, Grant]]:
    """Each prefix in a reach, with the guests who have it and the services."""
    for each in access.resolved_reaches:
        if each.sources:
            yield from ((prefix, (each.sources, each.rule.services)) for prefix in named_prefixes(access, each))
