"""Tracks the tags of all members, and who is a guest, without looking at all members after each change."""

from collections.abc import Mapping
from ipaddress import IPv6Address

from msgspec import Struct, field

from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.settings import tags
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.owners import GUEST
from smeg.model.tracked_map import TrackedMap, changed_keys


class MemberTags(Struct, frozen=True):
    by_member: TrackedMap[NodeKey, frozenset[str]] = field(default_factory=TrackedMap)
    """Only the members that have tags."""
    guests: Mapping[NodeKey, IPv6Address] = field(default_factory=dict)
    """The overlay address of each member with the tag `guest`."""
    members: Members = field(default_factory=Members)
    settings: Mapping[str, MergedState] = field(default_factory=dict)

    def after(self, members: Members, settings: Mapping[str, MergedState]) -> MemberTags:
        """The tags of other members, or under other settings. The result does not depend on `self`."""
        affected = members.changed_since(self.members)
        affected.update(tags.members_concerned(changed_keys(self.settings, settings), members))

        changed: dict[NodeKey, frozenset[str] | None] = {}
        guests = dict(self.guests)
        for key in affected:
            found = tags.tags_of_membership(members[key].certified, settings) if key in members else tags.NONE
            changed[key] = found or None
            if GUEST in found:
                guests[key] = members[key].address
            else:
                guests.pop(key, None)
        return MemberTags(self.by_member.change(changed), guests, members, settings)
