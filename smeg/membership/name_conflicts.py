"""Name conflicts: of several members with the same name, the one that had it first keeps it.

No clock decides this, since clocks may be wrong. The record of a node lists the members that had its name before it,
and all nodes read the same records.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_NAMESAKES, Member
from smeg.model.members import Members
from smeg.schedule import Schedule

CHECK_AFTER = 1.0, 5.0
"""seconds after which a node checks who else has its new name: when it knows some members, and when it knows all."""


def name_keepers(members: Mapping[NodeKey, Member], same: Collection[NodeKey]) -> list[NodeKey]:
    """The members that had a name before the others. `same` are all members with this name.

    There are several if they took the name at the same moment, or if they run a release that does not say who had it
    before.
    """
    if len(same) < 2:
        return list(same)
    earlier = {key: members[key].record.earlier_holders for key in same}
    first = [
        key
        for key, before in earlier.items()
        if not any(other in earlier and key not in earlier[other] for other in before)
    ]
    return first or list(same)


class NameConflictCheck:
    """Finds the members that had the name of the node `own` before it, after it has joined or changed its name."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._name: str | None = None
        self._check_times: list[float] = []

    def resume(self, name: str) -> None:
        """Continue after a restart. The record already lists the earlier holders of this name."""
        self._name = name

    def poll(self, name: str, members: Members, schedule: Schedule) -> tuple[NodeKey, ...] | None:
        """The members to list in the record. None if it is not time to check."""
        if self._name != name:
            self._name, self._check_times = name, [schedule.now + after for after in CHECK_AFTER]
        if not self._check_times or not schedule.is_due(self._check_times[0]):
            return None
        del self._check_times[0]
        same = [key for key, member in members.table.items() if member.record.name == name and self._is_earlier(member)]
        return tuple(sorted(name_keepers(members, same))[:MAX_NAMESAKES])

    def _is_earlier(self, member: Member) -> bool:
        """A member took the name later if it lists this node, or if this node had admitted it."""
        lists_this_node = self._own in member.record.earlier_holders
        return not lists_this_node and all(
            certified.node != self._own for certified in member.certified.with_ancestors()
        )
