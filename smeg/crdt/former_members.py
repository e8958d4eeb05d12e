"""Remembers former members, so that a command that names one can say what became of it."""

from collections.abc import Iterable, KeysView, Mapping

from smeg.commands.values import MIN_ID_PREFIX
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.model.membership.members import Members
from smeg.model.membership.name_resolution import Candidate, NameResolver, member_candidates
from smeg.problems.clock_check import utc_text

MAX_REMEMBERED = 256
_PHRASES: Mapping[str, str] = {
    "leave": "has left",
    "evict": "was evicted from",
    "hidden": "is ephemeral and does not answer, so it is hidden in",
    "forgotten": "was forgotten in",
}
"""By reason. A member is "forgotten" when an admin removes it because it is offline (`smeg-cli forget`)."""
_HINTS = {"hidden": "it is back as soon as it answers", "forgotten": "it rejoins by itself when it starts again"}


class FormerMembers:
    """The names of the last `MAX_REMEMBERED` nodes that have departed from one mesh, and why. Kept only in memory."""

    def __init__(self) -> None:
        self._former: dict[NodeKey, tuple[str, str]] = {}
        """By node, oldest first: its name, and the reason for its departure."""
        self.past_end: Mapping[NodeKey, Member] = {}
        """The nodes whose access has expired. Unlike the others, they are also known after a restart."""

    def remember(self, before: Members, gone: Iterable[tuple[NodeKey, str]]) -> None:
        """Record the departures `gone`, (node, reason) pairs from `MembersChanged`. `before` has the names."""
        for node, reason in gone:
            member = before.get(node)
            if member is not None:
                self._former.pop(node, None)
                self._former[node] = member.record.name, reason
        while len(self._former) > MAX_REMEMBERED:
            oldest = next(iter(self._former))
            del self._former[oldest]

    def nodes(self) -> KeysView[NodeKey]:
        return self._former.keys()

    def names(self) -> set[str]:
        return {name for name, _ in self._former.values()}

    def explain(self, text: str, mesh: str) -> LocalError | None:
        """The error to show if `text` is the name or id prefix of a former member. `mesh` is the mesh's name."""
        expired = NameResolver(member_candidates(self.past_end), MIN_ID_PREFIX).meanings(text)
        if expired:
            member = self.past_end[expired[0]]
            message = (
                f"the access of {member.record.name} to {mesh} expired on {utc_text(member.restriction.ends or 0)}"
            )
            hint = f"an admin can extend it with `smeg-cli grant {mesh} {text} --lasts DURATION`"
            return LocalError("unknown-node", message, hint)

        candidates = (Candidate(node, node_id(node), (name,)) for node, (name, _) in self._former.items())
        matches = NameResolver(candidates, MIN_ID_PREFIX).meanings(text)
        if not matches:
            return None
        name, reason = self._former[matches[-1]]
        return former_member_error(name, reason, mesh)


def former_member_error(name: str, reason: str, mesh: str) -> LocalError:
    phrase = _PHRASES.get(reason, "is no longer in")
    hint = _HINTS.get(reason, "it can join again with a new token: `smeg-cli invite`")
    return LocalError("unknown-node", f"{name} {phrase} {mesh}", hint)
