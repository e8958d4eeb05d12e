"""Detects when the recorded failures of the path to a member are outdated, because one end may have a new address.

Failed attempts increase a backoff. They say nothing about a path from or to another address, so callers then reset it.
"""

from collections.abc import Collection

from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members


class OutdatedEvidence:
    """Keeps the last known members and pruned members, to see what each message changes."""

    def __init__(self) -> None:
        self._members = Members()
        self._pruned: frozenset[NodeKey] = frozenset()

    def apply(
        self, message: m.SleptOrMoved | m.LinkRestored | m.LivenessChanged | m.MembersChanged
    ) -> Collection[NodeKey]:
        """Track a message, and return the members whose path failures it makes outdated.

        A NAT router's new address is in no member's record. It shows only as a gossip connection that is restored, or
        as a member that seemed dead and is back.
        """
        match message:
            case m.SleptOrMoved():
                return self._members.keys()
            case m.LinkRestored():
                return (message.member,)
            case m.LivenessChanged():
                returned = self._pruned - message.pruned
                self._pruned = message.pruned
                return returned
            case m.MembersChanged(members=after):
                before = self._members
                self._members = after
                stayed = (key for key in after.changed_since(before) if key in before and key in after)
                return [key for key in stayed if before[key].record.wireguard != after[key].record.wireguard]
