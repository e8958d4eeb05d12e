"""Maintains the table of visible members: all except the offline ephemeral ones that this node hides.

Hidden members (`actors/heartbeat/hiding.py`) are not listed, and get no tunnel.
"""

from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.membership.rings import NOBODY

HIDDEN = "hidden"
"""The reason in `MembersChanged.gone`."""


class ShownMembers:
    """Keeps `members`, the table without the hidden ones. It remembers its last inputs, to apply only the changes."""

    def __init__(self) -> None:
        self.members = Members()
        self._all_members = self.members
        self._hidden = NOBODY

    def update(self, all_members: Members, hidden: frozenset[NodeKey]) -> list[tuple[NodeKey, str]]:
        """Bring `members` up to date. Returns (key, `HIDDEN`) for each newly hidden member."""
        before = self.members
        toggled = NOBODY if hidden is self._hidden else hidden ^ self._hidden  # Newly hidden, or shown again.
        if hidden:
            keys = all_members.changed_since(self._all_members) | toggled
            changed = {key: None if key in hidden else all_members.get(key) for key in keys}
            self.members = before.change(changed, part_of=all_members)  # Keeps the roles of the full table.
        else:
            self.members = all_members

        self._all_members = all_members
        self._hidden = hidden
        self.members.prepare()  # Builds the hash rings before other threads share the table.

        newly_hidden = sorted(toggled & hidden)
        return [(key, HIDDEN) for key in newly_hidden if key in before and key in all_members]
