"""Reduces the members to those that affect the access rules which one node enforces.

Members that the rules name neither by id, tag nor address are equivalent: only `all` matches them, and it stands for
the mesh's networks rather than single addresses. So one of them can represent the rest, and a new one changes nothing.
That does not hold for a filter that lists every address, to leave guests out.
An entity is a member, a device or a network, and its `via` are the members that route to it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import Entity, Kind
from smeg.documents.keys import NodeKey
from smeg.model.settings import owners
from smeg.model.tracked_map import changed_keys


class NamedMembers:
    """Tracks the members that one version of the rules names. `own` is the node that enforces the rules."""

    def __init__(self, rules: EffectiveRules, own: NodeKey) -> None:
        self.rules = rules
        signed = rules.signed
        self._own = own
        self._ids = {each for name in signed.used_names for each in signed.names.get(name, (name,))}
        self._tags = {name.removeprefix("tag:") for name in signed.used_names if name.startswith("tag:")}
        self._addresses = set(signed.networks())
        self._members: Mapping[NodeKey, Entity] = {}
        self._named: set[NodeKey] = set()
        self._representative: NodeKey | None = None
        """Stands for all members that the rules do not name."""

    def relevant(self, members: Mapping[NodeKey, Entity], others: Sequence[Entity]) -> tuple[Entity, ...]:
        """Record the members that have changed since the last call, and return entities that yield the same packet
        filter as all `members` and `others` (devices, subnets, the internet)."""
        self._update_named(members)
        kept = self._named.union((self._own,), *(entity.via for entity in others))
        serves_device = any(entity.kind is Kind.DEVICE and entity.is_protected_by(self._own) for entity in others)
        if serves_device:
            # This node filters a device's outgoing packets, which needs the address of every member.
            kept = set(members)

        needs_new_representative = self._representative in kept or self._representative not in members
        if needs_new_representative:
            self._representative = next((key for key in members if key not in kept), None)
        if self._representative is not None:
            kept.add(self._representative)

        kept_members = (members[key] for key in sorted(kept) if key in members)
        return (*kept_members, *others)

    def _update_named(self, members: Mapping[NodeKey, Entity]) -> None:
        changed = changed_keys(self._members, members)
        self._members = members
        self._named -= changed
        self._named.update(key for key in changed if key in members and self._is_named(members[key]))

    def _is_named(self, member: Entity) -> bool:
        if self.rules.lists_addresses:
            return True
        if owners.SELF in self._tags and owners.owner_of(member.tags):
            return True
        if member.id in self._ids or self._tags & member.tags:
            return True
        return bool(self._addresses.intersection(member.networks))
