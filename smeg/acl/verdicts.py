"""Evaluates whether the access rules allow one connection, for `smeg-cli why` and the tests in a rules file.

`Access` relates entities (members, devices, networks) by name, but the packet filter sees addresses. Therefore:

- An address belongs to one member, device or shared subnet (`ownership.py`). Other public addresses are the internet.
- A source has the access of its owner, and of every *part* (a narrower prefix in the rules) that contains its address.
- A host always reaches itself, its devices and the subnets that it shares. A device always reaches its peer's DNS.

A *site* is the location of a shared subnet. If two sites have the same prefix, the mesh routes it to one. The other is
*shadowed*, and only reached by its mapped prefix (1:1 NAT). An entity's `via` are the members that route to it.
With `both_ways`, a subnet's hosts may open connections. `Kind.OUTSIDE` is a network that no member shares.
"""

from collections.abc import Iterable, Iterator
from functools import cached_property, partial
from ipaddress import IPv6Network

from msgspec import Struct

from smeg.acl.access import DNS, Access, Bitmap, indexes
from smeg.acl.entities import Entity, Kind, Network, as_network, contains
from smeg.acl.guests import NON_GUESTS
from smeg.acl.network_index import NetworkIndex
from smeg.acl.parser import ALL, Rule
from smeg.acl.services import EVERYTHING, Services, intersection, union
from smeg.model.settings.owners import GUEST, owners_of
from smeg.model.settings.reaches import ReachItem
from smeg.util.public_addresses import has_public
from smeg.util.replacing import replace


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
    reason: str = ""
    """Why the verdict does not follow from the ACL alone. Empty if it does."""
    note: str = ""
    lacks_reach: bool = False
    """Whether the source is a guest, and is refused for lack of a reach or a rule."""


class _Prefix(Struct, frozen=True):
    entity: Entity
    index: int
    network: Network

    def side_at(self, address: Network) -> Side:
        return Side(self.entity, self.index, address)


class _SideResolver:
    """Resolves names and addresses to the sides of connections. If a tag, a site or a private network in
    `asked` belongs to nobody yet, it gets a *placeholder* entity with only that attribute."""

    def __init__(self, access: Access, asked: Iterable[str]) -> None:
        self._real_access = access
        """Without the placeholders, which `_access` appends."""
        placeholders = [each for name in dict.fromkeys(access.leaves(asked)) for each in self._placeholder(name)]
        self._access = access.with_entities(placeholders) if placeholders else access

    def _placeholder(self, name: str) -> Iterator[Entity]:
        kind, _, value = name.partition(":")
        if kind == "tag" and not self._real_access.bitmap(name):
            tags = frozenset([value, GUEST] if value in self._real_access.reaches else [value])
            yield Entity(Kind.MEMBER, name, f"a member with {name}", tags=tags, both_ways=True)
        elif kind == "site" and not self._real_access.bitmap(name):
            yield Entity(Kind.NETWORK, name, f"a network at {name}", site=value, both_ways=True)
        else:
            network = as_network(name)
            if network is not None and not has_public(network) and not self._sides_in(network):
                yield Entity(Kind.NETWORK, name, name, (network,), both_ways=True)

    def sides(self, name: str, is_source: bool) -> list[Side]:
        found: list[Side] = []
        for leaf in self._access.leaves([name]):  # The name, or the names in a group.
            if (network := as_network(leaf)) is not None:
                found += self.sides_at(network, is_source)
            elif not leaf.startswith("mesh:"):
                access = self._real_access if leaf in (ALL, NON_GUESTS) else self._access
                found += map(self.side, indexes(access.bitmap(leaf)))
            elif is_source:
                meshes = self._access.networks_of(leaf)
                found += (Side(Entity(Kind.OUTSIDE, str(each), leaf, (each,)), None) for each in meshes)
        return list(dict.fromkeys(found))

    def side(self, index: int) -> Side:
        return Side(self._access.entities[index], index)

    def is_guest(self, side: Side) -> bool:
        return side.index is not None and bool(self._access.guests & (1 << side.index))

    def without_unnamed_guests(self, sides: Iterable[Side], name: str) -> list[Side]:
        """Leave out the guests that this name does not cover in the `from` of a rule."""
        unnamed = self._access.guests & ~self._access.sources(name)
        return [each for each in sides if each.index is None or not unnamed & (1 << each.index)]

    def is_placeholder(self, side: Side) -> bool:
        return side.index is not None and side.index >= len(self._real_access.entities)

    def sides_at(self, network: Network, is_source: bool) -> list[Side]:
        """The sides with addresses in a network. If one of them contains all of it, that is the first."""
        found = self._sides_in(network)
        if found and found[0].address == network:
            return found
        if is_source and isinstance(network, IPv6Network):
            # It may be in another mesh, and only IPv6 is routed between meshes.
            return [Side(Entity(Kind.OUTSIDE, str(network), str(network), (network,)), None), *found]
        if has_public(network):
            # The internet cannot open connections into a mesh, so it is never a source.
            internet = replace(self.side(self._access.internet_index), address=network)
            return found if is_source else [internet, *found]
        if found:
            return found

        # Nobody shares it yet.
        named = map(self.side, indexes(self._access.bitmap(str(network))))
        return [side for side in named if self.is_placeholder(side) and side.entity.networks == (network,)]

    def _sides_in(self, network: Network) -> list[Side]:
        """The entity that contains a network, and the shared subnets in it."""
        subnets = [each for each in self._routed.inside(network) if each.entity.kind is Kind.NETWORK]
        inner = [each.side_at(each.network) for each in subnets if each.network != network]
        if (owner := self._owner(network)) is None:
            return inner
        # Leave out other sites' subnets that lie in the network only by their mapped prefix.
        site = owner.entity.site
        inner = [side for side in inner if side.entity.site == site or side.address == side.entity.real_prefix]
        return [owner.side_at(network), *inner]

    def _owner(self, network: Network) -> _Prefix | None:
        """The entity whose rules apply to packets for a network, if any. Longest-prefix routing selects a member, and
        that member applies the most specific of its own entities."""
        route = next((each for each in self._routed.around(network) if not each.entity.is_part), None)
        if route is None or not self._real_access.ownership.owns(route.entity, network):
            return None
        at_router = (each for each in self._prefixes.around(network) if each.entity.via & route.entity.via)
        return min(at_router, key=lambda each: (-each.network.prefixlen, each.entity.id), default=route)

    @cached_property
    def _prefixes(self) -> NetworkIndex[_Prefix]:
        """Every prefix of every entity, as the packet filters match them. `around` lists the longest match first."""
        entities = enumerate(self._real_access.entities)
        return NetworkIndex((each, _Prefix(entity, i, each)) for i, entity in entities for each in entity.networks)

    @cached_property
    def _routed(self) -> NetworkIndex[_Prefix]:
        """Only the prefixes that the mesh routes: no outside networks, and no real prefixes of shadowed subnets."""
        in_mesh = ((i, each) for i, each in enumerate(self._real_access.entities) if each.kind is not Kind.OUTSIDE)
        return NetworkIndex((net, _Prefix(entity, i, net)) for i, entity in in_mesh for net in entity.routed_networks)

    def destination_for(self, source: Entity, destination: Side) -> Side:
        """Redirect to the source's own site, if that has the same addresses as the destination's site."""
        address = destination.address
        if address is None or destination.entity.kind is not Kind.NETWORK or source.via & destination.entity.via:
            return destination

        around = self._prefixes.around(address)
        subnets = [each for each in around if each.entity.kind is Kind.NETWORK and not each.entity.is_part]
        longest = max((each.network.prefixlen for each in subnets), default=0)
        is_at_own_site = any(each.entity.via & source.via and each.network.prefixlen == longest for each in subnets)
        if not is_at_own_site:
            return destination
        local = next(each for each in around if each.entity.via & source.via)
        return local.side_at(address)

    def _matched_as(self, source: Side, destination: Entity) -> Bitmap:
        """The entities that a source's addresses match in the filter of the destination's member."""
        owns = partial(self._real_access.ownership.owns, seen_from=destination.via)
        if source.address is not None and not self.is_placeholder(source):
            found = 0
            addresses = [source.address]
        else:
            found = 0 if source.index is None else 1 << source.index
            addresses = [each for each in source.entity.networks if owns(source.entity, each)]

        for address in addresses:
            for prefix in self._prefixes.around(address):
                if owns(prefix.entity, address):
                    found |= 1 << prefix.index
        return found


class Evaluator(_SideResolver):
    """Judges connections between sides as the members' packet filters would."""

    def verdict(self, source: Side, destination: Side, services: Services) -> Verdict:
        """Whether the source reaches any of these services."""
        destination = self.destination_for(source.entity, destination)
        if reason := _exemption(source.entity, destination.entity):
            return Verdict(True, EVERYTHING, reason=reason)
        if not source.entity.can_initiate:
            return Verdict(False, (), reason="machines there cannot open connections to members")
        found = self._by_rules(source, destination, services)
        if source.entity.kind is Kind.DEVICE:
            return _adjust_for_device(found, source.entity, destination.entity, services)
        return found

    def _by_rules(self, source: Side, destination: Side, services: Services) -> Verdict:
        assert destination.index is not None
        is_guest = self.is_guest(source)
        if self._access.rules is None and not is_guest:
            (implicit_allow_all,) = self._access.resolved
            return Verdict(True, EVERYTHING, implicit_allow_all.rule)
        sources = self._matched_as(source, destination.entity)
        matching = [each for each in self._access.rules_to(destination.index) if each.sources & sources]
        reached = union(service for each in matching for service in each.rule.services)
        first = next((each for each in matching if intersection(each.rule.services, services)), None)
        if first is not None:
            reason = self._by_reach(source.entity, first.reach) if first.reach else ""
            return Verdict(True, reached, first.rule, reason)
        if is_guest:
            reason = f"{source.entity.name} is a guest, and neither a reach nor a rule allows it"
            return Verdict(False, reached, reason=reason, lacks_reach=True)
        return Verdict(False, reached)

    def _by_reach(self, guest: Entity, item: ReachItem) -> str:
        people = (owner.name for owner in owners_of(guest.tags) if item in self._access.reaches.get(owner.id, ()))
        return f"the reach of {' and '.join(people)} has {item}"

    def pairs(
        self, sources: Iterable[Side], destinations: Iterable[Side], services: Services, allowed: bool
    ) -> Iterator[tuple[Side, Side, Verdict]]:
        """The pairs that are allowed, or those that are refused. Most members are evaluated together, as a bitmap."""
        batched = 0
        others = []
        for source in sources:
            if source.index is not None and self._batchable & (1 << source.index):
                batched |= 1 << source.index
            else:
                others.append(source)

        member_indexes = self._access.member_indexes
        for destination in destinations:
            assert destination.index is not None
            grants = self._access.grants_to(destination.index)
            permitted = 0
            for entities, granted in grants:
                if intersection(granted, services):
                    permitted |= entities

            if allowed:
                # The destination's own members may be exempt from the rules.
                exempt = sum(1 << member_indexes[key] for key in destination.entity.via if key in member_indexes)
                candidates = batched & (permitted | exempt)
            else:
                candidates = batched & ~permitted
            for source in (*map(self.side, indexes(candidates)), *others):
                verdict = self.verdict(source, destination, services)
                if verdict.allowed == allowed:
                    yield source, destination, verdict

    @cached_property
    def _batchable(self) -> Bitmap:
        """The members whose access follows from the bitmaps alone, because they share no shadowed subnet."""
        at_shadowed_sites = {key for entity in self._access.entities if entity.is_shadowed for key in entity.via}
        return self._access.where(lambda entity: entity.kind is Kind.MEMBER and not entity.via & at_shadowed_sites)


def _adjust_for_device(verdict: Verdict, device: Entity, destination: Entity, services: Services) -> Verdict:
    if destination.kind is Kind.MEMBER and device.via & destination.via:
        verdict = replace(verdict, reached=union((*verdict.reached, *DNS)))
        if not verdict.allowed and services != EVERYTHING and intersection(services, DNS):
            reason = "a phone may always send DNS queries to its peer"
            return replace(verdict, allowed=True, reason=reason, lacks_reach=False)
    return verdict


def is_same_location(one: Entity, other: Entity) -> bool:
    """Whether packets between two entities never enter a tunnel, because one is the other or a part of it."""
    if not one.via or (one.kind, one.via, one.site) != (other.kind, other.via, other.site):
        return False
    if not one.networks or not other.networks:
        return False
    return contains(one.real_prefix, other.real_prefix) or contains(other.real_prefix, one.real_prefix)


def _exemption(source: Entity, destination: Entity) -> str:
    """Why the packets are allowed regardless of the rules. Empty if they are not."""
    if is_same_location(source, destination):
        return "it is the same network" if source.kind is Kind.NETWORK else "a machine always reaches itself"
    if source.kind is Kind.MEMBER and source.via & destination.via:
        if destination.kind is Kind.DEVICE:
            return "a host always reaches its own phones"
        if destination.is_service:
            return "a provider always reaches its own service"
        if destination.kind is Kind.NETWORK:
            return "a host always reaches the subnets that it shares"
    return ""
