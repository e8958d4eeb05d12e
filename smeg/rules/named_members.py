"""Leaves out the members that make no difference to what one node enforces.

Rules treat all members alike that they name neither by id, tag nor address. Such members are let in only by `all`,
which stands for the networks of the mesh and not for single addresses. So one of them can stand for all, and the next
one that joins changes nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from smeg.documents.keys import NodeKey
from smeg.model.tracked_map import changed_keys
from smeg.rules.entities import Entity, Kind
from smeg.rules.signed_rules import SignedRules


class NamedMembers:
    """Follows the members that one version of the rules names. `own` is the node that enforces them."""

    def __init__(self, signed: SignedRules, own: NodeKey) -> None:
        self.signed = signed
        self._own = own
        self._is_named = _naming(signed)
        self._members: Mapping[NodeKey, Entity] = {}
        self._named: set[NodeKey] = set()
        self._unnamed: NodeKey | None = None
        """The member that stands for all others."""

    def relevant(self, members: Mapping[NodeKey, Entity], others: Sequence[Entity]) -> tuple[Entity, ...]:
        """The entities that give the same `targets` and `senders` as all `members` and `others` together."""
        changed, self._members = changed_keys(self._members, members), members
        self._named -= changed
        self._named.update(key for key in changed if key in members and self._is_named(members[key]))
        kept = self._named.union((self._own,), *(entity.via for entity in others))
        if any(entity.kind is Kind.DEVICE and entity.is_protected_by(self._own) for entity in others):
            # `senders` lists each member that a phone may reach.
            kept = set(members)
        if self._unnamed in kept or self._unnamed not in members:
            self._unnamed = next((key for key in members if key not in kept), None)
        if self._unnamed is not None:
            kept.add(self._unnamed)
        return (*(members[key] for key in sorted(kept) if key in members), *others)


def _naming(signed: SignedRules) -> Callable[[Entity], bool]:
    """A function that says whether these rules name a member."""
    names = signed.rules.lines if signed.rules is not None else ()
    ids = {each for name in names for each in signed.names.get(name, (name,))}
    tags = {name.removeprefix("tag:") for name in names if name.startswith("tag:")}
    addresses = signed.networks().keys()
    return lambda member: (
        member.id in ids or not (tags.isdisjoint(member.tags) and addresses.isdisjoint(member.networks))
    )
