"""Finds members by name, as `smeg.local.directory` did in earlier releases. The daemon does not use this module."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.membership.name_resolution import (
    NameResolver,
    ambiguous_name_error,
    describe_member,
    member_candidates,
    unknown_node,
)


def members_called(members: Mapping[NodeKey, Member], text: str) -> list[Member]:
    """All members whose name, alias, id or id prefix is `text`. Raises `LocalError` if there are none."""
    found = NameResolver(member_candidates(members)).meanings(text)
    if not found:
        raise unknown_node(text)
    return [members[key] for key in found]


def find_member(members: Mapping[NodeKey, Member], text: str, dead: Collection[NodeKey] = ()) -> Member:
    """The single member that `text` names. Raises `LocalError`; if ambiguous, it marks the `dead` candidates."""
    found = members_called(members, text)
    if len(found) > 1:
        raise ambiguous_name_error(text, [describe_member(member, member.key in dead) for member in found])
    return found[0]
