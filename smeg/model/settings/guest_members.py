"""Tracks which members have the tag `guest`, without looking at all members after each change."""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv6Address

from msgspec import Struct, field

from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.settings.owners import GUEST
from smeg.model.settings.settings_in_force import SettingsInForce


class GuestMembers(Struct, frozen=True):
    addresses: Mapping[NodeKey, IPv6Address] = field(default_factory=dict)
    """The overlay address of each guest among `members`."""
    members: Members = field(default_factory=Members)
    tag_documents: frozenset[bytes] = frozenset()

    def after(self, members: Members, settings: SettingsInForce) -> GuestMembers:
        """The guests among other members, or under other settings. The result does not depend on `self`."""
        changed = members.changed_since(self.members)
        if settings.tag_documents != self.tag_documents:
            changed = changed.union(members.table)

        addresses = dict(self.addresses)
        for key in changed:
            if key in members and GUEST in settings.tags_of(members[key]):
                addresses[key] = members[key].address
            else:
                addresses.pop(key, None)
        return GuestMembers(addresses, members, settings.tag_documents)
