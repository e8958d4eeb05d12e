"""Maintains the table of visible members: all except the dead ephemeral ones that this node hides.

Hidden members (`smeg/liveness/hiding.py`) are not listed, and get no tunnel.
"""

from __future__ import annotations

from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.membership.rings import NOBODY

HIDDEN = "hidden"
"""The reason in `MembersChanged.gone`."""


class ShownMembers:
    def __init__(self) -> None:
        self.members = Members()
        self._everybody = self.members
        self._hidden = NOBODY

    def update(self, everybody: Members, hidden: frozenset[NodeKey]) -> list[tuple[NodeKey, str]]:
        """Bring `members` up to date. Returns (key, `HIDDEN`) for each newly hidden member."""
        before = self.members
        toggled = hidden ^ self._hidden if hidden is not self._hidden else NOBODY
        if hidden:
            keys = everybody.changed_since(self._everybody) | toggled
            changed = {key: None if key in hidden else everybody.get(key) for key in keys}
            self.members = before.change(changed, part_of=everybody)
        else:
            self.members = everybody
        self._everybody, self._hidden = everybody, hidden
        self.members.prepare()
        return [(key, HIDDEN) for key in sorted(toggled & hidden) if key in before and key in everybody]
