"""Lists the entities that access rules refer to: members, devices, shared subnets, other meshes and the internet.

A shared IPv4 subnet has a *site*, the label of its location. Two sites may use the same *real* prefix, so the subnet
also has a *mapped* prefix (1:1 NAT). `MeshFacts.numbers.kept` has the host part of each member's IPv4 address.
"""

from collections.abc import Iterable, Mapping
from enum import Enum
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network

from msgspec import Struct, field

from smeg.commands.values import MIN_ID_PREFIX
from smeg.documents.addresses import host_prefix, node_id, overlay_address, overlay_prefix
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.model.addressing import ipv4
from smeg.model.devices.device_list import as_enabled, spare_peer_of
from smeg.model.membership.annex_table import Annexes, authors
from smeg.model.membership.members import Members
from smeg.model.membership.name_resolution import Candidate, NameResolver
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.advertisement_labels import advertised, is_for_routes, originated_networks
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.settings.tags import tags_of_device
from smeg.model.tracked_map import TrackedMap, changed_keys
from smeg.util.replacing import replace

Network = IPv4Network | IPv6Network
ID_LENGTH = 13
"""Characters of a node's id by which signed rules name it: 65 bits."""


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
    is_service: bool = False
    """Whether this subnet is a service address. Its `name` and `site` are the service's, and `via` its providers."""
    is_announced_guest: bool = False
    """Whether this device was added as a guest, and its tags have not arrived."""
    class_addresses: frozenset[Network] = frozenset()
    """The addresses of the equivalent members that this one represents (`member_classes.py`)."""
    is_stand_in: bool = False
    """Whether this stands, in a preview, for all future machines of a tag or a person that has none."""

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
    hosts: list[Candidate[Entity | None]] = []
    for entity in entities:
        if entity.kind in (Kind.MEMBER, Kind.DEVICE):
            id_ = entity.id if entity.kind is Kind.MEMBER else ""
            hosts.append(Candidate(entity, id_, (entity.name, entity.alias)))
    others = {each[:ID_LENGTH] for each in absent} - {host.id for host in hosts}
    return NameResolver((*hosts, *(Candidate(None, each, rank=1) for each in others)), MIN_ID_PREFIX)


def service_names(entities: Iterable[Entity]) -> set[str]:
    return {entity.site for entity in entities if entity.is_service}


def known_entities(facts: MeshFacts) -> tuple[Entity, ...]:
    """All entities of a mesh, and the internet. Equal documents give equal entities on all nodes."""
    return facts.derive(_all_entities)


def _all_entities(facts: MeshFacts) -> tuple[Entity, ...]:
    return (*map(member_entities(facts).table.__getitem__, facts.members), *other_entities(facts))


def member_entities(facts: MeshFacts) -> TrackedMap[NodeKey, Entity]:
    """An unchanged member keeps its entity from earlier facts."""
    return facts.derive(_advance_members).by_key


def _advance_members(facts: MeshFacts) -> _MemberEntities:
    return facts.latest.advance(_MemberEntities, lambda earlier: earlier.after(facts))


def other_entities(facts: MeshFacts) -> tuple[Entity, ...]:
    """The devices, the subnets and the internet."""
    return facts.derive(_other_entities)


def _other_entities(facts: MeshFacts) -> tuple[Entity, ...]:
    advertisers = _advertisers(facts)
    exit_nodes = frozenset(key for key, own in advertisers.items() if DEFAULT_ROUTE in advertised(own))
    return (*_devices(facts), *_networks(facts, advertisers), replace(INTERNET_ENTITY, via=exit_nodes))


def protected_entities(facts: MeshFacts, own: NodeKey) -> list[Entity]:
    """The member `own`, and the devices and subnets for which it enforces the rules. Reads no other member's record."""
    itself = [member_entity(facts, own)] if own in facts.members else []
    others = (*_devices(facts), *_networks(facts, _advertisers(facts)))
    return [*itself, *(each for each in others if each.is_protected_by(own))]


def member_entity(facts: MeshFacts, key: NodeKey) -> Entity:
    return _member(facts, key, (overlay_prefix(facts.mesh), facts.network))


class _MemberEntities(Struct, frozen=True):
    """The entity of each member, with the inputs from which they follow."""

    by_key: TrackedMap[NodeKey, Entity] = field(default_factory=TrackedMap)
    members: Members = field(default_factory=Members)
    host_numbers: Mapping[NodeKey, int] = field(default_factory=dict)
    tags: Mapping[NodeKey, frozenset[str]] = field(default_factory=dict)
    network: IPv4Network | None = None

    def after(self, facts: MeshFacts) -> _MemberEntities:
        members = facts.members
        host_numbers = facts.numbers.kept
        tags = facts.member_tags.by_member
        changed = members.changed_since(self.members)
        changed |= changed_keys(self.host_numbers, host_numbers) | changed_keys(self.tags, tags)
        changed |= members.rekeyed  # The old address of a member that has rotated its key expires with time.
        if facts.network != self.network:
            changed.update(members)

        mesh_networks = overlay_prefix(facts.mesh), facts.network
        entities = {key: _member(facts, key, mesh_networks) if key in members else None for key in changed}
        return _MemberEntities(self.by_key.change(entities), members, host_numbers, tags, facts.network)


def _advertisers(facts: MeshFacts) -> Annexes:
    return {key: facts.annexes[key] for key in authors(facts.annexes, is_for_routes) if key in facts.members}


def _member(facts: MeshFacts, key: NodeKey, mesh_networks: tuple[Network, ...]) -> Entity:
    member = facts.members[key]
    addresses: list[Network] = [IPv6Network(int(member.address))]
    rotated_key = member.certified.former
    if rotated_key is not None and rotated_key.until > facts.wall:
        addresses.append(IPv6Network(overlay_address(facts.mesh, rotated_key.wireguard)))
    if host_number := facts.numbers.kept.get(key):
        addresses.append(IPv4Network(int(facts.network.network_address) + host_number))
    return Entity(
        Kind.MEMBER,
        id=node_id(key)[:ID_LENGTH],
        name=member.record.name,
        networks=tuple(addresses),
        via=frozenset((key,)),
        alias=member.record.profile.alias,
        tags=facts.tags_of(member),
        mesh_networks=mesh_networks,
    )


def _devices(facts: MeshFacts) -> Iterable[Entity]:
    mesh = facts.mesh
    members = facts.members
    ipv4_by_device = facts.device_ipv4
    taken = set(ipv4_by_device.values())
    owners: dict[tuple[NodeKey, IPv4Address], IPv6Address] = {}
    for address, (peer, device) in facts.devices.items():
        ipv4_address = ipv4_by_device.get(address)
        primary = device.primary_peer or peer
        # `export --static` publishes no `details`, such as an IPv4 address. The peer derives one from the key.
        is_masqueraded = device.details is None
        if is_masqueraded:
            hashed = ipv4.exported_device_address(mesh, device.wireguard)
            if hashed not in taken:
                # As in its AllowedIPs, each peer gives an address only to the first device that hashes to it.
                first_owner = owners.setdefault((peer, hashed), address)
                ipv4_address = hashed if first_owner == address else None

        ipv4_networks = () if ipv4_address is None else (IPv4Network(int(ipv4_address)),)
        yield Entity(
            Kind.DEVICE,
            id=wireguard_text(device.wireguard),
            name=device.name,
            networks=(host_prefix(address), *ipv4_networks),
            via=frozenset((peer,)),
            alias=f"{device.name}.{members[primary].record.name}",
            tags=tags_of_device(primary, device, facts.settings.merged_states),
            is_masqueraded=is_masqueraded,
            has_default_route=device.details is not None and device.details.exit,
            # The spare answers the DNS queries of a disabled device, too.
            standby=spare_peer_of(as_enabled(device), members) if peer == primary else primary,
            is_announced_guest=address in facts.announced_guests,
        )


def _networks(facts: MeshFacts, advertisers: Annexes) -> Iterable[Entity]:
    """The shared subnets. Members that share the same subnet at the same site are redundant routers of one entity."""
    shared = facts.shares
    first_site = facts.sites.first_sites
    both_ways = {share.location for shares in shared.values() for share in shares if share.both_ways}
    routers: dict[tuple[str, tuple[Network, ...]], set[NodeKey]] = {}
    for node, shares in shared.items():
        for share in shares:
            mapped_prefix = facts.mapped_subnets.get(share)
            networks: tuple[Network, ...] = (share.network, mapped_prefix) if mapped_prefix else (share.network,)
            routers.setdefault((share.site, networks), set()).add(node)

    # The rules of a service address hold whether or not a provider offers it now.
    services = {(each.name, each.network): each for each in facts.service_permissions.holders.values()}
    for service in services.values():
        providers = (key for key in service.providers if key in facts.members)
        routers.setdefault((service.name, (service.network, service.network)), set()).update(providers)

    for node, annexes in advertisers.items():
        for network in originated_networks(node, annexes):
            routers.setdefault(("", (network,)), set()).add(node)

    for (site, networks), nodes in sorted(routers.items(), key=str):  # IPv4 and IPv6 networks cannot be compared.
        prefix = networks[0]
        name = str(prefix)
        entity = Entity(Kind.NETWORK, id=name, name=name, networks=networks, via=frozenset(nodes), site=site)
        if isinstance(prefix, IPv4Network):
            is_shadowed = first_site.get(prefix, site) != site
            entity = replace(entity, both_ways=(site, prefix) in both_ways, is_shadowed=is_shadowed)
            if (site, prefix) in services:
                entity = replace(entity, name=site, is_service=True)
        yield entity


def as_network(text: str) -> Network | None:
    try:
        return ip_network(text) if "." in text or ":" in text else None
    except ValueError:
        return None


def contains(outer: Network, inner: Network) -> bool:
    if isinstance(outer, IPv4Network):
        return isinstance(inner, IPv4Network) and inner.subnet_of(outer)
    return isinstance(inner, IPv6Network) and inner.subnet_of(outer)
