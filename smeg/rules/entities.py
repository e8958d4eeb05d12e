"""Lists the entities that access rules refer to: members, devices, shared subnets, other meshes and the internet.

A shared IPv4 subnet has a *site*, the label of its location. Two sites may use the same *real* prefix, so the subnet
also has a *mapped* prefix (1:1 NAT). `MeshFacts` is the state that follows from a mesh's signed documents,
including the annexes, which a node publishes beside its record, for example to advertise routes. Its `numbers.kept`
are the host numbers of the members' IPv4 addresses, after conflicts are resolved.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import Enum
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network

from msgspec import Struct

from smeg.documents.addresses import node_id, overlay_address, overlay_prefix
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.model.addressing import ipv4
from smeg.model.devices.device_list import backup_peer_of
from smeg.model.membership.annex_table import Annexes, authors
from smeg.model.membership.name_resolution import MIN_ID_PREFIX, Candidate, NameResolver
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.load_balancing import DEFAULT
from smeg.model.routes.shares import member_and_device_networks
from smeg.model.settings.tags import tags_of_device
from smeg.model.tracked_map import TrackedMap, changed_keys
from smeg.replacing import replace
from smeg.routing.advertisement_labels import advertised, is_for_routes, originated_networks
from smeg.rules.network_index import NetworkIndex

Network = IPv4Network | IPv6Network
ID_LENGTH = 13
"""Characters of a node's id by which signed rules name it: 65 bits."""
MAX_SHOWN = 4


class Kind(Enum):
    MEMBER = "member"
    DEVICE = "phone"
    NETWORK = "network"
    """A subnet that a member shares, or a part of one."""
    OUTSIDE = "outside"
    """A network that rules name, but that no member shares: another mesh, for example."""
    INTERNET = "internet"


class Entity(Struct, frozen=True):
    kind: Kind
    id: str
    """Never changes, whatever name the owner gives it. For a network it is its prefix."""
    name: str
    networks: tuple[Network, ...] = ()
    """All of its addresses. For a shared subnet, `real_prefix` and `mapped_prefixes` tell them apart."""
    via: frozenset[NodeKey] = frozenset()
    """The member itself, or the members through which others reach it."""
    alias: str = ""
    tags: frozenset[str] = frozenset()
    site: str = ""
    both_ways: bool = False
    """Whether a member shares this IPv4 subnet with `--both-ways`, so that its hosts can open connections."""
    is_shadowed: bool = False
    """Whether the mesh routes the real addresses of this IPv4 subnet to another site."""
    is_part: bool = False
    """Whether this is a part of a shared subnet, and only an entity because rules name it."""
    is_masqueraded: bool = False
    """Whether the peer of this device masquerades its IPv4 packets."""
    has_default_route: bool = False
    """Whether the WireGuard config of this device sends its internet traffic into the mesh."""
    standby: NodeKey | None = None
    """The inactive one of a device's two peers. It installs the device's rules before a failover."""
    mesh_networks: tuple[Network, ...] = ()
    """The networks of the mesh that contain a member's addresses."""

    def is_protected_by(self, node: NodeKey) -> bool:
        """Whether `node` enforces the rules for packets to this entity."""
        return node in self.via or node == self.standby

    @property
    def real_prefix(self) -> Network:
        """The prefix of a subnet on its own LAN, or the IPv6 address of a member or device."""
        return self.networks[0]

    @property
    def mapped_prefixes(self) -> tuple[Network, ...]:
        return self.networks[1:]

    @property
    def routed_networks(self) -> tuple[Network, ...]:
        """The addresses by which members reach the entity. A shadowed subnet is reached only by its mapped prefix."""
        return self.mapped_prefixes if self.is_shadowed else self.networks

    @property
    def can_initiate(self) -> bool:
        """Whether the entity can open connections. Hosts in shared IPv4 subnets need `both_ways`."""
        return self.both_ways or any(isinstance(network, IPv6Network) for network in self.networks)


INTERNET_ENTITY = Entity(Kind.INTERNET, "internet", "internet")


def host_name_resolver(entities: Iterable[Entity], absent: Iterable[str] = ()) -> NameResolver[Entity | None]:
    """Indexes the members and devices by name and id. `absent` are ids of other nodes, which resolve to None."""
    hosts: list[Candidate[Entity | None]] = [
        Candidate(each, each.id if each.kind is Kind.MEMBER else "", (each.name, each.alias))
        for each in entities
        if each.kind in (Kind.MEMBER, Kind.DEVICE)
    ]
    others = {each[:ID_LENGTH] for each in absent} - {host.id for host in hosts}
    return NameResolver((*hosts, *(Candidate(None, each, rank=1) for each in others)), MIN_ID_PREFIX)


def known_entities(facts: MeshFacts) -> tuple[Entity, ...]:
    """All entities of a mesh, and the internet. Equal documents give equal entities on all nodes."""
    known = KnownEntities(facts.mesh)
    known.update(facts)
    return (*(known.of_members[key] for key in facts.members), *known.others)


class KnownEntities:
    """Maintains the `known_entities` incrementally, reusing the entities of unchanged members."""

    def __init__(self, mesh: str) -> None:
        self._facts = MeshFacts.without_documents(mesh)
        self.of_members: TrackedMap[NodeKey, Entity] = TrackedMap()
        self.others: tuple[Entity, ...] = ()
        """The devices, the subnets and the internet."""

    def update(self, facts: MeshFacts) -> None:
        before, self._facts = self._facts, facts
        members, annexes, host_numbers = facts.members, facts.annexes, facts.numbers.kept
        with_new_ipv4 = changed_keys(before.numbers.kept, host_numbers)
        # The old address of a member that has rotated its key expires with time.
        changed = members.changed_since(before.members).union(with_new_ipv4, members.rekeyed)
        if (facts.network, facts.settings.tag_documents) != (before.network, before.settings.tag_documents):
            changed.update(members.table)
        mesh_networks = overlay_prefix(facts.mesh), facts.network
        entities = {key: _member(facts, key, mesh_networks) if key in members else None for key in changed}
        self.of_members = self.of_members.change(entities)
        advertisers = {key: annexes[key] for key in authors(annexes, is_for_routes) if key in members}
        exit_nodes = frozenset(key for key, own in advertisers.items() if DEFAULT in advertised(own))
        self.others = (*_devices(facts), *_networks(facts, advertisers), replace(INTERNET_ENTITY, via=exit_nodes))


def _member(facts: MeshFacts, key: NodeKey, mesh_networks: tuple[Network, ...]) -> Entity:
    member = facts.members[key]
    addresses: list[Network] = [IPv6Network(member.address)]
    rotated_key = member.certified.former
    if rotated_key is not None and rotated_key.until > facts.wall:
        addresses.append(IPv6Network(overlay_address(facts.mesh, rotated_key.wireguard)))
    if host_number := facts.numbers.kept.get(key):
        addresses.append(IPv4Network(facts.network[host_number]))
    return Entity(
        Kind.MEMBER,
        id=node_id(key)[:ID_LENGTH],
        name=member.record.name,
        networks=tuple(addresses),
        via=frozenset((key,)),
        alias=member.record.profile.alias,
        tags=facts.settings.tags_of(member),
        mesh_networks=mesh_networks,
    )


def _devices(facts: MeshFacts) -> Iterable[Entity]:
    mesh, members, ipv4_by_device = facts.mesh, facts.members, facts.device_ipv4
    taken = set(ipv4_by_device.values())
    owners: dict[tuple[NodeKey, IPv4Address], IPv6Address] = {}
    for address, (peer, device) in facts.devices.items():
        ipv4_address, primary = ipv4_by_device.get(address), device.primary_peer or peer
        # `export --static` publishes no `details`, such as an IPv4 address. The peer derives one from the key.
        is_masqueraded = device.details is None
        if is_masqueraded and (hashed := ipv4.exported_device_address(mesh, device.wireguard)) not in taken:
            # As in its AllowedIPs, each peer gives an address only to the first device that hashes to it.
            ipv4_address = hashed if owners.setdefault((peer, hashed), address) == address else None
        ipv4_networks = () if ipv4_address is None else (IPv4Network(ipv4_address),)
        yield Entity(
            Kind.DEVICE,
            id=wireguard_text(device.wireguard),
            name=device.name,
            networks=(IPv6Network(address), *ipv4_networks),
            via=frozenset((peer,)),
            alias=f"{device.name}.{members[primary].record.name}",
            tags=tags_of_device(primary, device, facts.settings.merged_states),
            is_masqueraded=is_masqueraded,
            has_default_route=device.details is not None and device.details.exit,
            standby=backup_peer_of(device, members) if peer == primary else primary,
        )


def _networks(facts: MeshFacts, advertisers: Annexes) -> Iterable[Entity]:
    """The shared subnets. Members that share the same subnet at the same site are redundant routers of one entity."""
    shared, first_site = facts.shares, facts.sites.first_sites
    both_ways = {share.location for shares in shared.values() for share in shares if share.both_ways}
    routers: dict[tuple[str, tuple[Network, ...]], set[NodeKey]] = {}
    for node, shares in shared.items():
        for share in shares:
            mapped_prefix = facts.ranges.get(share)
            networks: tuple[Network, ...] = (share.network, mapped_prefix) if mapped_prefix else (share.network,)
            routers.setdefault((share.site, networks), set()).add(node)
    for node, annexes in advertisers.items():
        for network in originated_networks(node, annexes):
            routers.setdefault(("", (network,)), set()).add(node)
    for (site, networks), nodes in sorted(routers.items(), key=str):
        name = str(networks[0])
        entity = Entity(Kind.NETWORK, id=name, name=name, networks=networks, via=frozenset(nodes), site=site)
        if isinstance(prefix := networks[0], IPv4Network):
            entity = replace(entity, both_ways=(site, prefix) in both_ways, is_shadowed=first_site[prefix] != site)
        yield entity


def with_named_networks(entities: Iterable[Entity], named: Mapping[Network, str]) -> tuple[Entity, ...]:
    """Add entities for the networks that rules name: parts of shared subnets, and networks outside the mesh. `named`
    has the display name of each of the latter. Nothing is added twice."""
    result = list(entities)
    subnets = [entity for entity in result if entity.kind is Kind.NETWORK]
    other_networks = {network for entity in result if entity.kind is not Kind.NETWORK for network in entity.networks}
    # The index `i` lets the results of a lookup be sorted into the order of `subnets`.
    by_any_prefix = NetworkIndex((each, (i, each)) for i, subnet in enumerate(subnets) for each in subnet.networks)
    by_real_prefix = NetworkIndex((subnet.real_prefix, subnet) for subnet in subnets)
    reserved = reserved_networks(result)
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
    existing = {(subnet.site, subnet.networks) for subnet in subnets}
    return (*result, *(part for key, part in parts.items() if key not in existing))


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
        is_mesh_address = any(contains(each, network) for each in reserved_overlaps(whole, reserved))
        is_mapped_address = any(prefix != other.real_prefix for other, prefix in narrower)
        is_fallback = bool(narrower) and not subnet.mapped_prefixes
        is_useless_fallback = is_fallback and any(other.via & subnet.via for other, _ in narrower)  # Same router.
        if not (is_mesh_address or is_mapped_address or is_useless_fallback):
            networks = _prefixes_of_part(subnet, network)
            text, both_ways = str(networks[0]), subnet.both_ways and not is_fallback
            yield replace(subnet, id=text, name=text, networks=networks, is_part=True, both_ways=both_ways)


def reserved_networks(entities: Iterable[Entity]) -> NetworkIndex[Network]:
    """The networks of the mesh, and the addresses of devices, which may lie outside them."""
    hosts = {each.mesh_networks or each.networks for each in entities if each.kind in (Kind.MEMBER, Kind.DEVICE)}
    return NetworkIndex((each, each) for networks in hosts for each in networks)


def reserved_overlaps(shared: Network, reserved: NetworkIndex[Network]) -> list[Network]:
    """The reserved networks that overlap a shared subnet, without the mesh's space for mapped subnets."""
    around = (part for each in reserved.around(shared) for part in without_mapped_subnets(each))
    return [*reserved.inside(shared), *around]


def without_mapped_subnets(network: Network) -> tuple[Network, ...]:
    """A mesh's network without its mapped subnets, whose hosts a rule for all members must not allow."""
    if isinstance(network, IPv4Network) and network.prefixlen == ipv4.MESH_LENGTH:
        return member_and_device_networks(network)
    return (network,)


def _prefixes_of_part(entity: Entity, part: Network) -> tuple[Network, ...]:
    """A part of a subnet, under both its real and its mapped prefix."""
    around = next(each for each in entity.networks if contains(each, part))
    offset = int(part.network_address) - int(around.network_address)
    return tuple(type(each)((int(each.network_address) + offset, part.prefixlen)) for each in entity.networks)


def format_names(entities: Iterable[Entity], conjunction: str) -> str:
    """The first few names, and how many more there are. There must be at least one."""
    names = sorted({entity.name.removesuffix("/128" if ":" in entity.name else "/32") for entity in entities})
    more = len(names) - MAX_SHOWN
    *first, last = names if more <= 1 else [*names[:MAX_SHOWN], f"{more} others"]
    return f"{', '.join(first)} {conjunction} {last}" if first else last


def as_network(text: str) -> Network | None:
    """None if the text is no address or network."""
    try:
        return ip_network(text) if "." in text or ":" in text else None
    except ValueError:
        return None


def contains(outer: Network, inner: Network) -> bool:
    if isinstance(outer, IPv4Network):
        return isinstance(inner, IPv4Network) and inner.subnet_of(outer)
    return isinstance(inner, IPv6Network) and inner.subnet_of(outer)
