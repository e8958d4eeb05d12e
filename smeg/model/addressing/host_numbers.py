"""Tracks the members' host numbers (the host parts of their IPv4 addresses), reading only changed annexes.

Invariant: `HostNumbers.kept` equals `ipv4.resolve_numbers` over all published numbers.
"""

from __future__ import annotations

from copy import copy

from immutables import Map

from smeg.documents.keys import NodeKey
from smeg.model.addressing import ipv4
from smeg.model.membership.annex_table import Annexes
from smeg.model.membership.members import Members
from smeg.model.tracked_map import TrackedMap, changed_keys


class HostNumbers:
    """Immutable. `HostNumbers()` is empty, and `after` derives the others."""

    def __init__(self) -> None:
        self._members = Members()
        self._annexes: Annexes = {}
        self._published: Map[NodeKey, int] = Map()
        self.publishers: Map[int, frozenset[NodeKey]] = Map()
        """The nodes that have published each number, whether or not they are members."""
        self._contested: frozenset[NodeKey] = frozenset()
        """The nodes whose number another node has published, too."""
        self.kept: TrackedMap[NodeKey, int] = TrackedMap()
        """The members with an IPv4 address, and their numbers after conflict resolution."""

    def after(self, members: Members, annexes: Annexes) -> HostNumbers:
        """Derive the host numbers for these members and annexes incrementally. This object does not change."""
        successor = copy(self)
        successor._update(members, annexes)
        return successor

    def _update(self, members: Members, annexes: Annexes) -> None:
        authors = changed_keys(self._annexes, annexes)
        changed = authors | members.changed_since(self._members)
        self._members, self._annexes = members, annexes
        if not changed:
            return
        published = ipv4.published_numbers({node: annexes[node] for node in authors if node in annexes})
        # The tie-break rule depends on the releases of all members, so all conflicts are resolved again.
        changed |= self._contested
        for node in authors:
            self._set_number(node, published.get(node, 0))
        changed |= self._contested
        to_resolve = {node: self._published[node] for node in changed if node in self._published}
        self.kept = self.kept.change({**dict.fromkeys(changed), **ipv4.resolve_numbers(to_resolve, members, annexes)})

    def _set_number(self, node: NodeKey, number: int) -> None:
        """Update the indexes. The number 0 means that the node has none."""
        if before := self._published.get(node):
            self._published = self._published.delete(node)
            self._contested -= {node}
            others = self.publishers[before] - {node}
            self.publishers = self.publishers.set(before, others) if others else self.publishers.delete(before)
            if len(others) == 1:
                self._contested -= others
        if number:
            publishers = self.publishers.get(number, frozenset()) | {node}
            self._published = self._published.set(node, number)
            self.publishers = self.publishers.set(number, publishers)
            if len(publishers) > 1:
                self._contested |= publishers
