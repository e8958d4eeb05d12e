"""Computes which entities (members, devices, subnets, the internet) reach which others under a mesh's access rules.

Sets of entities are bitmaps: bit number N stands for `entities[N]`. A *site* is the label of a shared subnet's
location, which tells equal subnets apart. `targets.py` derives one node's packet filter from the result.

As a source, a guest matches only her own name, address or prefix, and her tags.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import NamedTuple

from msgspec import Struct

from smeg.acl.entities import Entity, Kind, Network, as_network
from smeg.acl.guests import NON_GUESTS, guest_indexes
from smeg.acl.network_index import NetworkIndex
from smeg.acl.ownership import Ownership
from smeg.acl.parser import ALL, INTERNET, PREFIXES, Rule, Rules
from smeg.acl.services import EVERYTHING, Service, Services, read_service
from smeg.documents.keys import NodeKey
from smeg.model.settings import owners
from smeg.model.settings.reaches import ReachItem

Names = Mapping[str, Sequence[str]]
"""The ids that each name of a member, device or mesh stood for when the rules were signed. A node can take another
name, but not another id."""
Reaches = Mapping[str, frozenset[ReachItem]]
"""By owner id, the destinations of that person's guest machines."""
Bitmap = int
Grant = tuple[Bitmap, Services]
"""The entities on one side of a rule, and the services that it allows."""
IN_MESH = (Kind.MEMBER, Kind.DEVICE, Kind.NETWORK)
DNS = read_service("dns")
"""Devices may always send DNS queries to their peer."""
SAME_OWNER = f"tag:{owners.SELF}"
"""As a destination: the machines with the same owner as the source."""
ANY_EXIT: Bitmap = -1
"""Has every bit."""
_OWNER_LABELS = f"tag:{owners.NAMED}", f"tag:{owners.SIGNED_IN}"
_MAX_INDEXED = 16
"""A rule with more entities than this on one side is not indexed by that side, but scanned."""


class ResolvedRule(Struct, frozen=True):
    """A rule, with the entities that its names stand for."""

    rule: Rule
    sources: Bitmap
    destinations: Bitmap
    reach: ReachItem | None = None
    """Set if the rule is not from the ACL, but from the reach of the guests in `sources`."""
    exits: Bitmap = ANY_EXIT
    """The exit nodes at which the rule holds (`exit_access.py`)."""


class _Stated(NamedTuple):
    """A rule as it was written, before `SAME_OWNER` has become one rule for each owner."""

    rule: ResolvedRule
    to_same_owner: bool = False

    def expanded(self, owned: Iterable[Bitmap]) -> Iterator[ResolvedRule]:
        """The rule itself, and those that follow from it for the owners whose machines are in `owned`."""
        rule = self.rule
        yield rule
        for machines in owned if self.to_same_owner else ():
            if rule.sources & machines:
                yield ResolvedRule(rule.rule, rule.sources & machines, machines, rule.reach)


class Access:
    """Resolves the names in the rules, lazily. If `rules` is None, the mesh is open. See `EffectiveRules`."""

    def __init__(
        self,
        rules: Rules | None,
        names: Names,
        entities: Sequence[Entity],
        reaches: Reaches | None = None,
        lists_addresses: bool = False,
        exits: Bitmap = ANY_EXIT,
    ) -> None:
        self._exits = exits
        self.uses_via = rules is not None and rules.uses_via
        self.rules = rules
        self.reaches = reaches or {}
        self.lists_addresses = lists_addresses
        self.groups = rules.groups if rules is not None else {}
        self.entities = entities
        self.all_entities = (1 << len(entities)) - 1
        self.ownership = Ownership(entities)
        self._names = names
        self._bitmaps: dict[str, Bitmap] = {}
        self._source_bitmaps: dict[str, Bitmap] = {}

    @cached_property
    def resolved(self) -> tuple[ResolvedRule, ...]:
        """There may be one for each owner, so prefer `rules_to`, `grants_from` and `resolved_reaches`."""
        return tuple(each for stated in self._stated for each in stated.expanded(self._by_owner.values()))

    @property
    def resolved_reaches(self) -> list[ResolvedRule]:
        """The rules from the guests' reach, without those for `SAME_OWNER`."""
        return [each.rule for each in self._stated if each.rule.reach is not None]

    @cached_property
    def _stated(self) -> tuple[_Stated, ...]:
        if self.rules is None:
            allow_all = Rule(line=0, last=0, sources=(ALL,), destinations=(ALL,))
            return (_Stated(ResolvedRule(allow_all, self.initiators & ~self.guests, self.all_entities)),)
        has_same_owner = SAME_OWNER in self.rules.lines
        of_acl = (self._resolve_rule(rule, has_same_owner) for rule in self.rules.allow)
        return (*filter(None, of_acl), *self._resolve_reaches())

    def _resolve_rule(self, rule: Rule, has_same_owner: bool) -> _Stated | None:
        """None if the rule holds only at other exit nodes."""
        sources = self.sources(*rule.sources) & self.initiators
        if rule.is_default:
            sources &= ~self.guests  # A bridged prefix may equal a guest's subnet, but no admin has named that.
        exits = self.bitmap(*rule.via) if rule.via else ANY_EXIT
        if rule.via and not exits & self._exits:
            return None
        resolved = ResolvedRule(rule, sources, self.bitmap(*rule.destinations), exits=exits)
        return _Stated(resolved, to_same_owner=has_same_owner and SAME_OWNER in self.leaves(rule.destinations))

    def _resolve_reaches(self) -> Iterator[_Stated]:
        """One rule for each item. People who have the same item share it."""
        machines: defaultdict[ReachItem, Bitmap] = defaultdict(int)
        for owner, items in self.reaches.items():
            for item in items:
                machines[item] |= self.bitmap(f"tag:{owner}") & self.guests

        # A reach names no exit node, so it would open those that `via` reserves for others.
        withheld = self.bitmap(INTERNET) if self.uses_via else 0
        for item, sources in sorted(machines.items()):
            with suppress(ValueError):  # A port that only a later release can read allows nothing.
                services = read_service(item.port) if item.port else EVERYTHING
                rule = Rule(line=0, last=0, sources=(), destinations=(item.destination,), services=services)
                resolved = ResolvedRule(rule, sources, self._reached_by(item) & ~withheld, item)
                yield _Stated(resolved, to_same_owner=not item.ids and SAME_OWNER in self.leaves(rule.destinations))

    def _reached_by(self, item: ReachItem) -> Bitmap:
        """The item has its own ids, so the names that the ACL binds do not apply."""
        name = item.destination
        if name.startswith("mesh:"):
            return 0  # The bridges decide that.
        if item.ids:
            return self._with_ids(item.ids)
        if name in self.groups or name in (ALL, INTERNET) or name.startswith(PREFIXES):
            return self.bitmap(name)
        if name == NON_GUESTS:
            return self.bitmap(ALL) & ~self.guests
        is_former_group = as_network(name) is None
        return 0 if is_former_group else self._with_ids([name])

    @cached_property
    def _by_owner(self) -> Mapping[str, Bitmap]:
        """A machine with several owners counts for the one with the lowest id, as in `owner_of`."""
        result: dict[str, Bitmap] = {}
        assigned = 0
        for label in sorted(each for each in self._by_label if each.startswith(_OWNER_LABELS)):
            if machines := self._by_label[label] & ~assigned:
                result[label] = machines
                assigned |= machines
        return result

    @cached_property
    def tags(self) -> frozenset[str]:
        """The tags that any entity has."""
        return frozenset[str]().union(*(entity.tags for entity in self.entities))

    @cached_property
    def initiators(self) -> Bitmap:
        return self.where(lambda entity: entity.can_initiate)

    @cached_property
    def guests(self) -> Bitmap:
        return sum(1 << i for i in guest_indexes(self.entities))

    def means_non_guests(self, name: str) -> bool:
        """Whether a name is `non-guests`, and neither a group nor a machine that these rules call so."""
        return name == NON_GUESTS and name not in self.groups and name not in self._names

    @cached_property
    def uses_non_guests(self) -> bool:
        """Whether the access of anybody depends on `non-guests`. A test or an unused group does not count."""
        if self.rules is None or NON_GUESTS not in self.rules.lines:
            return False
        names = (name for rule in self.rules.allow for name in (*rule.sources, *rule.destinations))
        return any(map(self.means_non_guests, self.leaves(names)))

    @cached_property
    def member_indexes(self) -> Mapping[NodeKey, int]:
        """The index of each member's own entity, whose `via` has only that member's key."""
        return {key: i for i, entity in enumerate(self.entities) if entity.kind is Kind.MEMBER for key in entity.via}

    @property
    def internet_index(self) -> int:
        """The index of the internet, which `known_entities` always includes."""
        return self.bitmap(INTERNET).bit_length() - 1

    def with_entities(self, entities: Iterable[Entity]) -> Access:
        """The same rules with additional entities. The existing ones keep their indexes."""
        extended = (*self.entities, *entities)
        return Access(self.rules, self._names, extended, self.reaches, self.lists_addresses, self._exits)

    def at_exits(self, exits: Bitmap) -> Access:
        """Only the rules that hold at any of these exit nodes."""
        if not self.uses_via:
            return self
        return Access(self.rules, self._names, self.entities, self.reaches, self.lists_addresses, exits)

    def at_exit(self, node: NodeKey) -> Access:
        return self.at_exits(1 << self.member_indexes[node] if node in self.member_indexes else 0)

    def leaves(self, names: Iterable[str]) -> Iterator[str]:
        """These names, each once, with every group replaced by the names in it."""
        pending = list(dict.fromkeys(names))
        seen = set(pending)
        for name in pending:  # Breadth first: the list grows during the loop.
            if name not in self.groups:
                yield name
            nested = [each for each in self.groups.get(name, ()) if each not in seen]
            seen.update(nested)
            pending += nested

    def networks_of(self, name: str) -> list[Network]:
        """The networks that a name stands for, such as the prefix of another mesh."""
        ids = self._names.get(name, (name,))
        return [network for network in map(as_network, ids) if network is not None]

    def bitmap(self, *names: str) -> Bitmap:
        """The entities that these names in the rules stand for."""
        result = 0
        for name in names:
            if name not in self._bitmaps:
                self._resolve(name)
            result |= self._bitmaps[name]
        return result

    def sources(self, *names: str) -> Bitmap:
        """The entities that these names stand for in `from`."""
        if not self.guests:
            return self.bitmap(*names)
        result = 0
        for name in names:
            if name not in self._source_bitmaps:
                found = self.bitmap(name) & ~self.guests
                for leaf in self.leaves([name]):
                    found |= self._named_guests(leaf)
                self._source_bitmaps[name] = found
            result |= self._source_bitmaps[name]
        return result

    def _named_guests(self, name: str) -> Bitmap:
        """The guests for a name that is no group, unless it only happens to cover them."""
        if name == ALL or name.startswith("site:"):  # A subnet router chooses its own site.
            return 0
        guests = self.bitmap(name) & self.guests
        networks = self.networks_of(name)
        if not guests or not networks:
            return guests
        # A supernet does not name the subnets in it.
        return guests & sum(1 << i for i in {i for network in networks for i in self._at(network)})

    def _resolve(self, name: str) -> None:
        """Cache the bitmap of a name. Iterative, because signed rules may have groups nested hundreds deep."""
        # Depth first. A group is visited twice: to push its names, and then, as `is_expanded`, to join their bitmaps.
        pending = [(name, False)]
        while pending:
            name, is_expanded = pending.pop()
            if is_expanded:
                self._bitmaps[name] = self.bitmap(*self.groups[name])
            elif name in self._bitmaps:
                continue
            elif name in self.groups:
                pending.append((name, True))  # The parser leaves no cycles among groups.
                pending.extend((each, False) for each in self.groups[name])
            else:
                self._bitmaps[name] = self._matching(name)

    def _matching(self, name: str) -> Bitmap:
        """The entities for a name that is no group: a keyword, a tag, a site, a machine or a network."""
        if name == ALL:
            return self.of_kind(*IN_MESH)
        if self.means_non_guests(name):
            return self._matching(ALL) & ~self.guests
        if name == INTERNET:
            return self.of_kind(Kind.INTERNET)
        if name.startswith(("tag:", "site:")):
            return self._by_label.get(name, 0)

        return self._with_ids(self._names.get(name, (name,)))

    def _with_ids(self, ids: Sequence[str]) -> Bitmap:
        """The machines with these ids, and the networks for those that are prefixes."""
        result = {i for id_ in ids for i in self._by_id.get(id_, ())}
        for network in filter(None, map(as_network, ids)):
            # A supernet stands for the networks in it, but not for members that have an address there.
            result.update(self._at(network), self._networks.inside(network))
        return sum(1 << i for i in result)

    def _at(self, network: Network) -> Iterator[int]:
        """The entities that have exactly this address or prefix, real or mapped, and their parts."""
        exact = self._by_address.at(network)
        yield from exact
        subnets = (self.entities[i] for i in exact if self.entities[i].kind is Kind.NETWORK)
        locations = {(subnet.site, subnet.via) for subnet in subnets}
        for i in self._by_address.inside(network) if locations else ():
            entity = self.entities[i]
            if entity.is_part and (entity.site, entity.via) in locations:
                yield i

    @cached_property
    def _by_id(self) -> Mapping[str, Sequence[int]]:
        """The indexes of the entities with each id. Two sites can share the same network."""
        result: dict[str, list[int]] = {}
        for i, entity in enumerate(self.entities):
            result.setdefault(entity.id, []).append(i)
        return result

    @cached_property
    def _by_label(self) -> Mapping[str, Bitmap]:
        result: defaultdict[str, Bitmap] = defaultdict(int)
        service_names = {entity.site for entity in self.entities if entity.is_service}
        for i, entity in enumerate(self.entities):
            for tag in entity.tags:
                result[f"tag:{tag}"] |= 1 << i
            # A subnet router chooses its own site, so it could otherwise take over the rules for a service.
            borrows_service_name = entity.site in service_names and not entity.is_service
            if entity.site and not borrows_service_name:
                result[f"site:{entity.site}"] |= 1 << i
        return result

    @cached_property
    def _by_address(self) -> NetworkIndex[int]:
        return NetworkIndex((each, i) for i, entity in enumerate(self.entities) for each in entity.networks)

    @cached_property
    def _networks(self) -> NetworkIndex[int]:
        """The shared subnets and the networks `OUTSIDE` the mesh, by their real prefixes, before any 1:1 NAT."""
        networks = ((i, each) for i, each in enumerate(self.entities) if each.kind in (Kind.NETWORK, Kind.OUTSIDE))
        return NetworkIndex((entity.real_prefix, i) for i, entity in networks if entity.networks)

    def where(self, predicate: Callable[[Entity], bool]) -> Bitmap:
        # Adding one bit after another would copy the bitmap for each entity.
        digits = ["1" if predicate(entity) else "0" for entity in reversed(self.entities)]
        return int("".join(digits) or "0", 2)

    def of_kind(self, *kinds: Kind) -> Bitmap:
        return self.where(lambda entity: entity.kind in kinds)

    def rules_to(self, destination: int) -> Iterator[ResolvedRule]:
        """The rules that let anybody reach the entity with this index, in the order of the file."""
        rules = self._candidates(self._by_destination, destination)
        return (each for each in rules if each.destinations & (1 << destination))

    def grants_to(self, destination: int) -> list[Grant]:
        return [(each.sources, each.rule.services) for each in self.rules_to(destination)]

    def grants_from(self, source: int) -> list[Grant]:
        rules = self._candidates(self._by_source, source)
        return [(each.destinations, each.rule.services) for each in rules if each.sources & (1 << source)]

    def _candidates(self, index: _RuleIndex, entity: int) -> Iterator[ResolvedRule]:
        """The part of `resolved` that may have this entity on the side of the `index`."""
        owner = min(filter(self._by_owner.__contains__, _tag_labels(self.entities[entity])), default=None)
        owned = [self._by_owner[owner]] if owner else []
        return (each for number in index.candidates(entity) for each in self._stated[number].expanded(owned))

    @cached_property
    def _by_destination(self) -> _RuleIndex:
        return _RuleIndex(self.all_entities if each.to_same_owner else each.rule.destinations for each in self._stated)

    @cached_property
    def _by_source(self) -> _RuleIndex:
        return _RuleIndex(each.rule.sources for each in self._stated)


def _tag_labels(entity: Entity) -> Iterator[str]:
    return (f"tag:{tag}" for tag in entity.tags)


class _RuleIndex:
    """Finds the rules that may have an entity on one side. `sides` has that side of each rule."""

    def __init__(self, sides: Iterable[Bitmap]) -> None:
        self._indexed: defaultdict[int, list[int]] = defaultdict(list)
        self._unindexed: list[int] = []
        for number, side in enumerate(sides):
            if side.bit_count() > _MAX_INDEXED:
                self._unindexed.append(number)
            else:
                for i in indexes(side):
                    self._indexed[i].append(number)

    def candidates(self, entity: int) -> list[int]:
        """The numbers of the rules, the lowest first."""
        return sorted((*self._indexed.get(entity, ()), *self._unindexed))


def group_by_service(grants: Iterable[Grant]) -> tuple[Bitmap, defaultdict[Service, Bitmap]]:
    """The entities that are granted everything, and those that are granted each single service."""
    unrestricted = 0
    by_service: defaultdict[Service, Bitmap] = defaultdict(int)
    for entities, services in grants:
        if services == EVERYTHING:
            unrestricted |= entities
        else:
            for service in services:
                by_service[service] |= entities
    return unrestricted, by_service


def indexes(bitmap: Bitmap) -> Iterator[int]:
    """The indexes of the entities in a bitmap, the lowest first."""
    while bitmap:
        lowest = bitmap & -bitmap
        yield lowest.bit_length() - 1
        bitmap ^= lowest
