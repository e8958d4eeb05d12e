"""Reduces the members to those that affect the access rules which one node enforces.

Members that the rules name neither by id, tag nor address are equivalent: only `all` matches them, and it stands for
the mesh's networks rather than single addresses. So one of them can represent the rest, and a new one changes nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from smeg.documents.keys import NodeKey
from smeg.model.tracked_map import changed_keys
from smeg.rules.entities import Entity, Kind
from smeg.rules.signed_rules import SignedRules


class NamedMembers:
    """Tracks the members that one version of the rules names. `own` is the node that enforces the rules."""

    def __init__(self, signed: SignedRules, own: NodeKey) -> None:
        self.signed = signed
        self._own = own
        self._is_named = _is_named_by(signed)
        self._members: Mapping[NodeKey, Entity] = {}
        self._named: set[NodeKey] = set()
        self._representative: NodeKey | None = None
        """Stands for all members that the rules do not name."""

    def relevant(self, members: Mapping[NodeKey, Entity], others: Sequence[Entity]) -> tuple[Entity, ...]:
        """Update the index. Returns entities that yield the same packet filter as all `members` and `others`."""
        changed, self._members = changed_keys(self._members, members), members
        self._named -= changed
        self._named.update(key for key in changed if key in members and self._is_named(members[key]))
        kept = self._named.union((self._own,), *(entity.via for entity in others))
        if any(entity.kind is Kind.DEVICE and entity.is_protected_by(self._own) for entity in others):
            # The egress filter for devices (`senders.py`) lists each member that a device may reach.
            kept = set(members)
        if self._representative in kept or self._representative not in members:
            self._representative = next((key for key in members if key not in kept), None)
        if self._representative is not None:
            kept.add(self._representative)
        return (*(members[key] for key in sorted(kept) if key in members), *others)


def _is_named_by(signed: SignedRules) -> Callable[[Entity], bool]:
    """Returns a predicate: whether these rules name a member."""
    names = signed.rules.lines if signed.rules is not None else ()
    ids = {each for name in names for each in signed.names.get(name, (name,))}
    tags = {name.removeprefix("tag:") for name in names if name.startswith("tag:")}
    addresses = signed.networks().keys()
    return lambda member: (
        member.id in ids or not (tags.isdisjoint(member.tags) and addresses.isdisjoint(member.networks))
    )
