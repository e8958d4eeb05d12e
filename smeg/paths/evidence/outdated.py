"""Tells when the evidence about the path to a member is outdated, because one end may be at another address.

Failed attempts make a node wait longer and longer before the next attempt. Those failures say nothing about a path
from or to another address, so the waiting begins anew.
"""

from __future__ import annotations

from collections.abc import Collection

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members


class OutdatedEvidence:
    def __init__(self) -> None:
        self._members = Members()
        self._pruned: frozenset[NodeKey] = frozenset()

    def after(self, message: Message) -> Collection[NodeKey]:
        """The members about whose paths nothing is known after this message.

        A router's new address is in no record. It shows as a gossip connection that has to be made again, or as a
        member that seemed dead and is back."""
        match message:
            case m.SleptOrMoved():
                return self._members.table.keys()
            case m.LinkRestored():
                return (message.member,)
            case m.LivenessChanged():
                pruned, self._pruned = self._pruned, message.pruned
                return pruned - message.pruned
            case m.MembersChanged(members=after):
                before, self._members = self._members, after
                stayed = (key for key in after.changed_since(before) if key in before and key in after)
                return [key for key in stayed if before[key].record.wireguard != after[key].record.wireguard]
        return ()
