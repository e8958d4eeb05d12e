"""Decides which entity of the access rules owns an address where networks overlap, as 10.0.0.0/8 overlaps most meshes.

The mesh's networks are *reserved* for its members and devices. Any other address belongs to the shared or mapped
(1:1 NAT) subnet with the longest matching prefix, because WireGuard accepts it only from that subnet's router. The
packet filter, `smeg-cli why` and the tests in a rules file all use this module.

An entity is a member, a device, a shared subnet, a *part* of one that a rule names, or a network that a rule names but
no member shares (`Kind.OUTSIDE`). `with_named_networks` creates the last two. A subnet's `via` are its routers, and its
*site* is its location. It is *shadowed* if the mesh routes its *real* prefix, the unmapped one, to another site.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from ipaddress import IPv4Network

from smeg.acl.entities import Entity, Kind, Network, contains
from smeg.acl.network_index import NetworkIndex
from smeg.documents.keys import NodeKey
from smeg.model.addressing import ipv4
from smeg.model.addressing.ipv4 import member_and_device_networks
from smeg.util.prefixes import without_holes
from smeg.util.replacing import replace

_WITH_HOLES = Kind.NETWORK, Kind.OUTSIDE
"""The kinds of entities whose networks may contain addresses of others."""


class Ownership:
    """Looks up which addresses belong to which entity.

    If two sites have the same subnet, the routers of each site see their own, and all others follow the mesh's
    routes. So `seen_from` names the members at which a packet is judged. The default is a member at no such site.
    """

    def __init__(self, entities: Sequence[Entity]) -> None:
        self._entities = entities

    def addresses(self, entity: Entity, seen_from: Collection[NodeKey]) -> frozenset[Network]:
        """The networks of an entity, without the addresses that belong to others."""
        if entity.kind not in _WITH_HOLES:
            return entity.class_addresses.union(entity.networks)
        owned: list[Network] = []
        for network in entity.networks:
            owned += without_holes(network, self._holes(entity, network, seen_from))
        return frozenset(owned)

    def owns(self, entity: Entity, network: Network, seen_from: Collection[NodeKey] = ()) -> bool:
        """Whether `network` is within a network of the entity, and not wholly owned by another entity."""
        for candidate in entity.networks:
            if not contains(candidate, network):
                continue
            holes = self._holes(entity, candidate, seen_from)
            if not any(contains(hole, network) for hole in holes):
                return True
        return False

    def _holes(self, entity: Entity, network: Network, seen_from: Collection[NodeKey]) -> Iterator[Network]:
        """The networks to subtract from this network of `entity`. If it is shadowed, that is the network itself."""
        if entity.kind not in _WITH_HOLES:
            return
        is_real_prefix = network == entity.real_prefix
        is_remote = entity.via.isdisjoint(seen_from)
        if is_real_prefix and entity.is_shadowed and is_remote:
            yield network

        supernets = self._subnets.around(network)
        # A part of a subnet owns only addresses that the whole subnet owns.
        location = entity.site, entity.via
        whole_subnet = next((prefix for prefix, each in supernets if (each.site, each.via) == location), network)
        yield from _reserved_overlaps(whole_subnet, self._reserved)

        for prefix, rival in (*supernets, *self._subnets.inside(network)):
            if prefix.prefixlen > whole_subnet.prefixlen:
                yield prefix
            elif prefix == whole_subnet and is_real_prefix:
                # Among equal prefixes, a mapped one beats a real one, and a local subnet beats a remote one.
                is_rival_local = not rival.via.isdisjoint(seen_from)
                is_rival_mapped = prefix != rival.real_prefix
                if is_rival_mapped or (is_remote and is_rival_local):
                    yield prefix

    @cached_property
    def _reserved(self) -> NetworkIndex[Network]:
        return _reserved_networks(self._entities)

    @cached_property
    def _subnets(self) -> NetworkIndex[tuple[Network, Entity]]:
        subnets = (each for each in self._entities if each.kind is Kind.NETWORK and not each.is_part)
        return NetworkIndex((network, (network, each)) for each in subnets for network in each.networks)


def with_named_networks(entities: Iterable[Entity], named: Mapping[Network, str]) -> tuple[Entity, ...]:
    """Add entities for the networks that rules name: parts of shared subnets, and networks outside the mesh. `named`
    has the display name of each of the latter. Nothing is added twice."""
    if not named:
        return tuple(entities)
    result = list(entities)
    subnets = [entity for entity in result if entity.kind is Kind.NETWORK and not entity.is_part]
    other_networks = {network for entity in result if entity.kind is not Kind.NETWORK for network in entity.networks}

    # The index `i` lets the results of a lookup be sorted into the order of `subnets`.
    by_any_prefix = NetworkIndex((each, (i, each)) for i, subnet in enumerate(subnets) for each in subnet.networks)
    by_real_prefix = NetworkIndex((subnet.real_prefix, subnet) for subnet in subnets)
    reserved = _reserved_networks(result)

    parts: dict[tuple[str, tuple[Network, ...]], Entity] = {}
    for network, name in named.items():
        if network in other_networks:
            continue
        supernets = [(subnets[i], prefix) for i, prefix in sorted(by_any_prefix.around(network))]
        found = list(_parts(network, supernets, reserved))
        for part in found:
            parts.setdefault((part.site, part.networks), part)
        if not found and not by_real_prefix.inside(network):
            result.append(Entity(Kind.OUTSIDE, id=str(network), name=name, networks=(network,)))

    existing = {(subnet.site, subnet.networks) for subnet in result if subnet.kind is Kind.NETWORK}
    new_parts = [part for key, part in parts.items() if key not in existing]
    return (*result, *new_parts)


def with_named_parts(entities: tuple[Entity, ...], named: Iterable[Network]) -> tuple[Entity, ...]:
    """Like `with_named_networks`, but adds only parts of shared subnets."""
    names = {network: str(network) for network in named}
    added = with_named_networks(entities, names)[len(entities) :] if names else ()
    return (*entities, *(each for each in added if each.is_part))


def _parts(
    network: Network, supernets: Sequence[tuple[Entity, Network]], reserved: NetworkIndex[Network]
) -> Iterator[Entity]:
    """The parts of shared subnets that a network names. `supernets` has each subnet with its prefix that contains
    `network`.

    Addresses of the mesh and mapped addresses are not part of a wider subnet. Those of a narrower shared subnet are,
    because routes fall back to the wider one while the router of the narrower one is down.
    """
    for subnet, whole in supernets:
        narrower = [(other, prefix) for other, prefix in supernets if prefix.prefixlen > whole.prefixlen]
        is_mesh_address = any(contains(each, network) for each in _reserved_overlaps(whole, reserved))
        is_mapped_address = any(prefix != other.real_prefix for other, prefix in narrower)
        is_fallback = bool(narrower) and not subnet.mapped_prefixes
        has_same_router = any(other.via & subnet.via for other, _ in narrower)  # Then both fail together.
        if is_mesh_address or is_mapped_address or (is_fallback and has_same_router):
            continue

        networks = _prefixes_of_part(subnet, network)
        text = str(networks[0])
        both_ways = subnet.both_ways and not is_fallback
        yield replace(subnet, id=text, name=text, networks=networks, is_part=True, both_ways=both_ways)


def _prefixes_of_part(entity: Entity, part: Network) -> tuple[Network, ...]:
    """A part of a subnet, under both its real and its mapped prefix."""
    around = next(each for each in entity.networks if contains(each, part))
    offset = int(part.network_address) - int(around.network_address)
    return tuple(type(each)((int(each.network_address) + offset, part.prefixlen)) for each in entity.networks)


def _reserved_networks(entities: Iterable[Entity]) -> NetworkIndex[Network]:
    """The networks of the mesh, and the addresses of devices, which may lie outside them."""
    hosts = {each.mesh_networks or each.networks for each in entities if each.kind in (Kind.MEMBER, Kind.DEVICE)}
    return NetworkIndex((each, each) for networks in hosts for each in networks)


def _reserved_overlaps(shared: Network, reserved: NetworkIndex[Network]) -> list[Network]:
    """The reserved networks that overlap a shared subnet, without the mesh's space for mapped subnets."""
    around = (part for each in reserved.around(shared) for part in without_mapped_subnets(each))
    return [*reserved.inside(shared), *around]


def without_mapped_subnets(network: Network) -> tuple[Network, ...]:
    """A mesh's network without its mapped subnets, whose hosts a rule for all members must not allow."""
    if isinstance(network, IPv4Network) and network.prefixlen == ipv4.MESH_LENGTH:
        return member_and_device_networks(network)
    return (network,)
