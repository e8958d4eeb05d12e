"""Remembers former members, so that a command that names one can say what became of it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from smeg.dns_labels import label_or_text
from smeg.documents.addresses import ids_beginning
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.members import Members

MAX_REMEMBERED = 256
"""Former members that are remembered."""
MIN_ID_LENGTH = 4
"""Letters of an id that are enough to find a former member."""
_HIDDEN = "is ephemeral and does not answer, so it is hidden in"
_REASONS: Mapping[str, str] = {
    "leave": "has left",
    "evict": "was evicted from",
    "hidden": _HIDDEN,
    "forgotten": "was forgotten in",
}


class FormerMembers:
    __slots__ = ("_former",)

    def __init__(self) -> None:
        self._former: dict[NodeKey, tuple[str, str]] = {}
        """The name of each, and what became of it; the latest is last."""

    def remember(self, before: Members, gone: Iterable[tuple[NodeKey, str]]) -> None:
        """Remember the members that are gone. `before` has their names. `gone` has the reasons, as in
        `MembersChanged`."""
        for node, why in gone:
            member = before.get(node)
            if member is not None:
                self._former.pop(node, None)
                self._former[node] = member.record.name, _REASONS.get(why, "is no longer in")
        while len(self._former) > MAX_REMEMBERED:
            del self._former[next(iter(self._former))]

    def explain(self, text: str, mesh: str) -> LocalError | None:
        """The error for a command that names a former member; None if there is no such member. `mesh` is the name of
        the mesh."""
        begins = ids_beginning(text)
        for node, (name, reason) in reversed(self._former.items()):
            if name == label_or_text(text) or (len(text) >= MIN_ID_LENGTH and begins(node)):
                hint = "it can join again with a new token: `smeg-cli invite`"
                hint = "it is back as soon as it answers" if reason == _HIDDEN else hint
                return LocalError("unknown-node", f"{name} {reason} {mesh}", hint)
        return None
