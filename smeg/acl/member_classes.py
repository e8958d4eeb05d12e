"""Groups the members into equivalence classes, so that compiling a node's packet filter costs little in a large mesh.

Members are *equivalent* if the access rules cannot tell them apart: none is named by id or address, and they agree in
all tags that the rules name. One entity represents a class, and carries the addresses of all its members.

The class without any such tag needs no addresses. Only `all` matches it, which stands for the mesh's networks, so a new
member changes nothing. That does not hold for a filter that lists every address, or on the peer of a device.
An entity is a member, a device or a network, and its `via` are the members that route to it.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from msgspec import Struct, field

from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import Entity, Kind, Network, as_network
from smeg.documents.keys import NodeKey
from smeg.model.settings.owners import GUEST, is_owner_id
from smeg.model.tracked_map import changed_keys
from smeg.util.replacing import replace

type _Label = frozenset[str] | NodeKey
"""Identifies a class: the named tags of its members, or the key of its only member."""
_UNNAMED: _Label = frozenset()


class _Named(Struct, frozen=True):
    """All that sets a member apart from others."""

    ids: frozenset[str] = frozenset()
    addresses: frozenset[Network] = frozenset()
    tags: frozenset[str] = frozenset()
    keys: frozenset[NodeKey] = frozenset()
    """The enforcing node, and the members that route to a device, a subnet or the internet."""
    owners: frozenset[str] = frozenset()
    """The owners of what the node protects. For it, `user:self` can only mean their machines."""
    lists_unnamed: bool = False

    def label(self, key: NodeKey, member: Entity) -> _Label:
        is_named = key in self.keys or member.id in self.ids or not self.owners.isdisjoint(member.tags)
        has_named_address = bool(self.addresses) and not self.addresses.isdisjoint(member.networks)
        return key if is_named or has_named_address else member.tags & self.tags


class _Class(Struct):
    keys: set[NodeKey] = field(default_factory=set)
    addresses: set[Network] = field(default_factory=set)
    representative: NodeKey | None = None


class MemberClasses:
    """Tracks the classes under one version of the rules. `own` is the node that enforces the rules."""

    def __init__(self, rules: EffectiveRules, own: NodeKey) -> None:
        self.rules = rules
        self._own = own
        self._named_by_rules = _named_by(rules)
        self._named = _Named()
        self._members: Mapping[NodeKey, Entity] = {}
        self._classes: defaultdict[_Label, _Class] = defaultdict(_Class)
        self._entities: dict[_Label, Entity] = {}

    def reduce(self, members: Mapping[NodeKey, Entity], others: Sequence[Entity]) -> tuple[Entity, ...]:
        """Entities that yield the same packet filter as all `members` and `others` (devices, subnets, the internet).
        Only the members that have changed since the last call are read."""
        named = self._named_among(members, others)
        if named != self._named:
            self._named = named
            self._members = {}
            self._classes.clear()
            self._entities.clear()

        for label in self._update_classes(members):
            if self._classes[label].keys:
                self._entities[label] = self._entity(self._classes[label])
            else:
                del self._classes[label], self._entities[label]
        return (*sorted(self._entities.values(), key=lambda entity: entity.id), *others)

    def _named_among(self, members: Mapping[NodeKey, Entity], others: Sequence[Entity]) -> _Named:
        own = self._own
        protected = [entity for entity in others if entity.is_protected_by(own)]
        protected += [members[own]] if own in members else []
        serves_device = any(entity.kind is Kind.DEVICE for entity in protected)
        return replace(
            self._named_by_rules,
            keys=frozenset([own]).union(*(entity.via for entity in others)),
            owners=frozenset(tag for entity in protected for tag in entity.tags if is_owner_id(tag)),
            # A peer filters the outgoing packets of its devices, which needs the address of every member.
            lists_unnamed=self.rules.lists_addresses or serves_device,
        )

    def _update_classes(self, members: Mapping[NodeKey, Entity]) -> set[_Label]:
        """Returns the labels of the classes that have changed."""
        before, self._members = self._members, members
        changed = changed_keys(before, members)
        labels: set[_Label] = set()
        # All removals come first, because an address may have passed from one member to another.
        for key in filter(before.__contains__, changed):
            label = self._named.label(key, before[key])
            labels.add(label)
            self._classes[label].keys.remove(key)
            self._classes[label].addresses.difference_update(before[key].networks)
        for key in filter(members.__contains__, changed):
            label = self._named.label(key, members[key])
            labels.add(label)
            self._classes[label].keys.add(key)
            if label != _UNNAMED or self._named.lists_unnamed:
                self._classes[label].addresses.update(members[key].networks)
        return labels

    def _entity(self, equivalent: _Class) -> Entity:
        key = equivalent.representative
        if key is None or key not in equivalent.keys:
            key = equivalent.representative = min(equivalent.keys)
        return replace(self._members[key], class_addresses=frozenset(equivalent.addresses))


def _named_by(rules: EffectiveRules) -> _Named:
    """The names in the ACL and in the guests' reach."""
    signed = rules.signed
    items = [item for reach in rules.reaches.values() for item in reach]
    names = {*signed.used_names, *(item.destination for item in items)}
    ids = {each for name in signed.used_names for each in signed.names.get(name, ())}
    ids.update(names, *(item.ids for item in items))
    tags = {name.removeprefix("tag:") for name in names if name.startswith("tag:")}
    addresses = frozenset(filter(None, map(as_network, ids)))
    return _Named(frozenset(ids), addresses, frozenset([*tags, *rules.reaches, GUEST]))
