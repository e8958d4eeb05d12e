"""Resolves name conflicts: of several members with the same name (*namesakes*), the one that had it first keeps it.

Clocks are not used, since they may be wrong. Instead, each node lists in its signed record the members that had its
name before it, as a name or an alias (`earlier_holders`), and all nodes read the same records.

A permanent member keeps its name while it is offline (`keeps_name_offline`). A node that has left, or is no longer
listed because it was offline, has no name, so a newcomer gets the name at once.
An offline node may return, so the newcomer lists it, too, and the name never resolves to two machines.
"""

from collections.abc import Callable, Collection, Container, Mapping

from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_EARLIER_HOLDERS, Member
from smeg.model.membership.members import Members
from smeg.model.membership.name_resolution import names_of
from smeg.model.membership.precedence import prefer_permanent, tenure_of
from smeg.util.schedule import Schedule

_PROTOCOL_OF_2_0 = 13

CHECK_DELAYS = (1.0, 5.0)
"""Seconds after a name change at which a node looks for namesakes. The last check waits for the initial sync. The node
also checks as soon as it knows all members, so that its namesakes soon learn that it came later."""


def label_contenders(members: Mapping[NodeKey, Member], label: str, claimants: Collection[NodeKey]) -> set[NodeKey]:
    """The claimants of a name or alias that can win it. Beside permanent ones, a temporary member can win only if all
    of them say that it had their name first. Its own record has no say."""
    best = prefer_permanent(claimants, lambda key: tenure_of(members[key]))
    temporary = set(claimants).difference(best)
    if not temporary:
        return set(best)

    # Keep the temporary members that all of `best` list. A record lists the holders of its name, not of its alias.
    for key in best:
        record = members[key].record
        listed = record.earlier_holders if record.profile.alias != label else ()
        temporary.intersection_update(listed)
    return temporary.union(best)


def without_renamed(members: Mapping[NodeKey, Member], name: str, holders: tuple[NodeKey, ...]) -> tuple[NodeKey, ...]:
    """Drop the earlier holders that have given the name up, so that they cannot take it back."""
    return tuple(key for key in holders if key not in members or name in names_of(members[key]))


def name_keepers(members: Mapping[NodeKey, Member], namesakes: Collection[NodeKey]) -> list[NodeKey]:
    """The members that keep a name, because they had it first. `namesakes` are all members with this name.

    There are several if they took the name at the same moment, or if their stored records lack `earlier_holders`.
    """
    if len(namesakes) < 2:
        return list(namesakes)
    earlier_holders = {key: members[key].record.earlier_holders for key in namesakes}

    def is_later(key: NodeKey) -> bool:
        """Whether this member lists a namesake as earlier, and that namesake does not list it in turn."""
        return any(other in earlier_holders and key not in earlier_holders[other] for other in earlier_holders[key])

    # If the records form a cycle, nobody was first, and all keep the name.
    return [key for key in earlier_holders if not is_later(key)] or list(namesakes)


def keeps_name_offline(member: Member) -> bool:
    """Before 2.0, the name of an offline member went to its namesake, and an upgrade must not move it back."""
    return member.record.protocol >= _PROTOCOL_OF_2_0 and not member.is_temporary


def present_keepers(
    members: Mapping[NodeKey, Member], namesakes: Collection[NodeKey], pruned: Container[NodeKey]
) -> list[NodeKey]:
    """The `name_keepers` among the namesakes that have not yielded the name by being offline (`pruned`)."""
    competing = [key for key in namesakes if key not in pruned or keeps_name_offline(members[key])]
    return name_keepers(members, competing or namesakes)


def name_holders(
    members: Mapping[NodeKey, Member], namesakes: Collection[NodeKey], pruned: Container[NodeKey]
) -> list[NodeKey]:
    """The members that a name means now: its `present_keepers`, and of several, those that are online."""
    keepers = present_keepers(members, namesakes, pruned)
    return [key for key in keepers if key not in pruned] or keepers


class NameConflictCheck:
    """Finds the members that had the name of the node `own` before it, after it has joined or changed its name."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._name: str | None = None
        self._check_times: list[float] = []
        """The monotonic times of the checks that are still to run for `_name`."""
        self._nodes_before_name: frozenset[NodeKey] | None = None
        """The nodes that existed when this node took its name. None until it knows them all. A node that joins later
        cannot have had the name before, although its first record does not list this node yet."""
        self._up_to_date_at = 0.0
        """After a restart, the members from the disk may be incomplete until this time."""

    def resume(self, name: str, now: float) -> None:
        """Continue after a restart. The record already lists the earlier holders of this name."""
        self._name = name
        self._up_to_date_at = now + CHECK_DELAYS[-1]

    def poll(
        self,
        name: str,
        members: Members,
        schedule: Schedule,
        is_catching_up: bool = False,
        absent: Callable[[], Mapping[NodeKey, Member]] = lambda: {},
    ) -> tuple[NodeKey, ...] | None:
        """Run a check if one is due, and return the earlier holders for this node's record; otherwise None.
        `is_catching_up` is true during the initial sync. `absent` gives the former members that may come back."""
        if self._name != name:
            self._name = name
            self._nodes_before_name = None
            self._check_times = [schedule.now + delay for delay in CHECK_DELAYS]

        last_check_must_wait = is_catching_up and len(self._check_times) == 1
        if not self._check_times or last_check_must_wait:
            return None

        is_due = schedule.is_due(self._check_times[0])
        knows_all_members = not is_catching_up and schedule.now >= self._up_to_date_at and self._own in members
        is_first_complete_view = knows_all_members and self._nodes_before_name is None
        if not (is_due or is_first_complete_view):
            return None

        if is_due:
            del self._check_times[0]
        if is_first_complete_view:
            self._nodes_before_name = frozenset((*members, *absent()))

        present_holders = self._holders_among(members, name)
        absent_holders = self._holders_among(absent(), name)
        return (*present_holders, *absent_holders)[:MAX_EARLIER_HOLDERS]

    def _holders_among(self, nodes: Mapping[NodeKey, Member], name: str) -> list[NodeKey]:
        claimants = [key for key, member in nodes.items() if name in names_of(member) and self._is_earlier(member)]
        contenders = label_contenders(nodes, name, claimants)
        # The first holder may yield when it is offline, and the next one must then still be ahead of this node.
        lasting = [key for key in contenders if keeps_name_offline(nodes[key])]
        return sorted({*name_keepers(nodes, contenders), *name_keepers(nodes, lasting)})

    def _is_earlier(self, member: Member) -> bool:
        """Whether a member had the name before this node. A member is later if it lists this node as earlier, has
        joined after this node took the name, or has joined through this node."""
        if self._nodes_before_name is not None and member.key not in self._nodes_before_name:
            return False
        lists_this_node = self._own in member.record.earlier_holders
        joined_through_this_node = any(ancestor.node == self._own for ancestor in member.certified.with_ancestors())
        return not lists_this_node and not joined_through_this_node
