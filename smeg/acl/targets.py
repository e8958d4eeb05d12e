"""Computes the part of the access rules (ACL) that one node enforces: which source addresses reach the node itself, its
devices, its shared subnets and the internet. Filtering at the destination means that a member cannot gain access by
changing its own software.

Sets of entities (members, devices, subnets) are bitmaps, as in `access.py`. A node *protects* the entities for which it
filters. The IPv4 packets of a *masqueraded* device get the source address of its peer (`senders.py`). Where networks
overlap, an address is *owned* by the entity to which this node routes it.
"""

from collections.abc import Iterable, Mapping
from functools import cache

from msgspec import Struct, field

from smeg.acl.access import DNS, Access, Bitmap, Grant, group_by_service, indexes
from smeg.acl.entities import Entity, Kind, Network, contains
from smeg.acl.exit_access import onward_grants
from smeg.acl.ownership import without_mapped_subnets
from smeg.acl.services import Service, overlap
from smeg.documents.keys import NodeKey
from smeg.util.replacing import replace

Sources = frozenset[Network]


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
    guests: Sources = frozenset()
    """The guests who reach all protocols and ports. They are apart, so that targets can share a large `everything`."""
    is_onward: bool = False
    """Whether this is the internet through a further exit node. Only an exit node under rules with `via` has that."""

    def allows(self, source: Network, service: Service) -> bool:
        """Whether all of `source` may reach at least one port of `service`."""
        for_service = (sources for allowed, sources in self.services.items() if overlap(allowed, service))
        source_sets = (self.everything, self.guests, *for_service)
        return any(contains(network, source) for sources in source_sets for network in sources)


Targets = tuple[Target, ...]


def targets(access: Access, own: NodeKey, mesh_networks: Iterable[Network]) -> Targets:
    """The destinations for which the node `own` filters: the most specific first, the internet last. `mesh_networks`
    contain the addresses of all members and devices."""
    builder = _TargetBuilder(access.at_exit(own), own, mesh_networks)
    protected = {index: entity for index, entity in enumerate(access.entities) if entity.is_protected_by(own)}
    in_order = sorted(protected, key=lambda index: (-_longest_prefix(protected[index]), protected[index].id))
    result = tuple(builder.target(index, among=access.all_entities) for index in in_order)

    if not any(target.is_self for target in result):
        # A node that has left or was evicted keeps its interface for a moment, and allows nothing.
        result = (Target((), is_self=True), *result)

    is_exit_node = any(entity.kind is Kind.INTERNET for entity in protected.values())
    if not is_exit_node:
        return (*result, builder.internet_for_own_devices(onward_grants(access, own)))
    if not access.uses_via:
        return result
    onward = builder.target(access.internet_index, access.all_entities, onward_grants(access, own))
    return (*result[:-1], replace(onward, is_onward=True), result[-1])


def _longest_prefix(entity: Entity) -> int:
    """The length of an entity's longest prefix, as if IPv4 were mapped into IPv6. -1 for the internet."""
    return max((128 - network.max_prefixlen + network.prefixlen for network in entity.networks), default=-1)


class _TargetBuilder:
    """Translates the rules for a destination into source addresses, as the node `own` sees them."""

    def __init__(self, access: Access, own: NodeKey, mesh_networks: Iterable[Network]) -> None:
        self._access = access
        self._host_networks = _host_networks(access, mesh_networks)

        # Bitmaps of the entities that are treated specially as sources.
        self._own_devices = access.where(lambda entity: entity.kind is Kind.DEVICE and entity.is_protected_by(own))
        self._masqueraded_by_others = access.where(lambda entity: entity.is_masqueraded) & ~self._own_devices
        self._hosts = access.of_kind(Kind.MEMBER, Kind.DEVICE)
        self._devices_outside = access.where(lambda entity: entity.kind is Kind.DEVICE and self._is_outside(entity))

        # Many targets have the same sources.
        self._owned_addresses = cache(lambda i: access.ownership.addresses(access.entities[i], seen_from=[own]))
        self._cached_sources: dict[tuple[Bitmap, Bitmap], Sources] = {}

    def internet_for_own_devices(self, grants: Iterable[Grant]) -> Target:
        """The internet target of a node that is no exit node. Its devices' packets may reach the exit node with this
        node's source address. So the rules for these devices are enforced here, too."""
        devices = self._own_devices & self._access.where(lambda entity: entity.has_default_route)
        return self.target(self._access.internet_index, devices, grants) if devices else Target(())

    def target(self, index: int, among: Bitmap, grants: Iterable[Grant] | None = None) -> Target:
        """The target for the entity with this index. Only the entities in `among` count as sources. `grants`
        replace those of the rules."""
        entity = self._access.entities[index]
        is_self = entity.kind is Kind.MEMBER
        unrestricted, by_service = group_by_service(self._access.grants_to(index) if grants is None else grants)
        if is_self:
            # Devices may always send DNS queries to their peer.
            for service in DNS:
                by_service[service] |= self._own_devices
        if entity.is_service:
            # A healthy provider uses itself without a rule, and must not lose the service when its check fails.
            unrestricted |= self._access.where(lambda each: each.kind is Kind.MEMBER and each.via <= entity.via)

        # The WireGuard configuration of a masqueraded device has no default route.
        masqueraded = 0 if entity.kind is Kind.INTERNET else self._masqueraded_by_others
        services: dict[Service, Sources] = {}
        for service, granted in sorted(by_service.items()):
            has_further_sources = granted & ~unrestricted
            if has_further_sources:
                services[service] = self._sources(granted & among, masqueraded)
        apart = self._access.guests
        everything = self._sources(unrestricted & among & ~apart, masqueraded)
        guests = self._sources(unrestricted & among & apart, masqueraded) if apart else frozenset()
        is_subnet = entity.kind is Kind.NETWORK
        return Target(entity.networks, is_self, everything, services, is_subnet, guests)

    def _sources(self, bitmap: Bitmap, masqueraded: Bitmap) -> Sources:
        key = (bitmap, masqueraded)
        if key not in self._cached_sources:
            self._cached_sources[key] = self._compute_sources(bitmap, masqueraded)
        return self._cached_sources[key]

    def _compute_sources(self, bitmap: Bitmap, masqueraded: Bitmap) -> Sources:
        """The source addresses of some entities. Those that are in `masqueraded` also have that of their peer."""
        missing_hosts = self._hosts & ~bitmap
        if not missing_hosts and not self._access.lists_addresses:
            # The mesh's networks replace the addresses of the single members and devices.
            not_replaced = ~self._hosts | self._devices_outside
            return self._host_networks.union(*map(self._owned_addresses, indexes(bitmap & not_replaced)))

        peer_addresses = self._peer_addresses(bitmap & masqueraded)
        return peer_addresses.union(*map(self._owned_addresses, indexes(bitmap)))

    def _peer_addresses(self, devices: Bitmap) -> Sources:
        """The IPv4 addresses of the peers that serve these devices."""
        entities = self._access.entities
        member_indexes = self._access.member_indexes
        peer_keys = (key for i in indexes(devices) for key in entities[i].via)
        peers = (entities[member_indexes[key]] for key in peer_keys if key in member_indexes)
        return frozenset(address for peer in peers for address in peer.networks if address.version == 4)

    def _is_outside(self, device: Entity) -> bool:
        """The address of a masqueraded device may lie outside the mesh's networks, in a shared subnet."""
        for address in device.networks:
            is_inside = any(contains(network, address) for network in self._host_networks)
            if not is_inside:
                return True
        return False


def _host_networks(access: Access, mesh_networks: Iterable[Network]) -> Sources:
    """The prefixes of the mesh's networks that hold only members and devices. This leaves out the space for mapped
    subnets (the 1:1 NAT aliases of shared subnets), and any prefix whose addresses belong to a shared subnet."""
    # An entity with `is_part` is only a narrower prefix of a shared subnet that a rule names.
    subnets = [each for each in access.entities if each.kind is Kind.NETWORK and not each.is_part]
    prefixes = (prefix for network in mesh_networks for prefix in without_mapped_subnets(network))
    for_hosts: list[Network] = []
    for prefix in prefixes:
        belongs_to_subnet = any(access.ownership.owns(subnet, prefix) for subnet in subnets)
        if not belongs_to_subnet:
            for_hosts.append(prefix)
    return frozenset(for_hosts)
