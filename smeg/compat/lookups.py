"""Lookups that releases offered in `smeg.local.directory`. The daemon itself uses `smeg/local/lookup.py`."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.membership.name_resolution import Naming, ambiguous, describe_member, named_members, unknown_node


def members_called(members: Mapping[NodeKey, Member], text: str) -> list[Member]:
    """All members that a name, an alias, an id or its beginning could mean. Raises `LocalError` if there are none."""
    found = Naming(named_members(members)).meanings(text)
    if not found:
        raise unknown_node(text)
    return [members[key] for key in found]


def find_member(members: Mapping[NodeKey, Member], text: str, dead: Collection[NodeKey] = ()) -> Member:
    """The only one of `members_called`. Raises `LocalError`, whose message says which candidates are `dead`."""
    found = members_called(members, text)
    if len(found) > 1:
        raise ambiguous(text, [describe_member(member, member.key in dead) for member in found])
    return found[0]
