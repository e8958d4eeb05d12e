"""Follows the IPv4 numbers of a mesh from snapshot to snapshot, and reads only the annexes that have changed.

`ipv4.numbers` is the definition: `kept` is always equal to it.
"""

from __future__ import annotations

from collections.abc import Mapping
from collections.abc import Set as AbstractSet

from smeg.documents.keys import NodeKey
from smeg.model import ipv4
from smeg.model.annex_table import Annexes
from smeg.model.members import Members
from smeg.model.tracked_map import TrackedMap, changed_keys


class Ipv4Numbers:
    def __init__(self) -> None:
        self._members = Members()
        self._annexes: Annexes = {}
        self._published: dict[NodeKey, int] = {}
        self._publishers: dict[int, frozenset[NodeKey]] = {}
        self._contested: set[NodeKey] = set()
        """The nodes whose number another node has published, too."""
        self.kept: TrackedMap[NodeKey, int] = TrackedMap()
        """The members with an IPv4 address, and their numbers."""

    @property
    def publishers(self) -> Mapping[int, AbstractSet[NodeKey]]:
        """The nodes that have published each number, whether or not they are members."""
        return self._publishers

    def update(self, members: Members, annexes: Annexes) -> TrackedMap[NodeKey, int]:
        """Returns `kept`."""
        authors = changed_keys(self._annexes, annexes)
        changed = authors | members.changed_since(self._members)
        self._members, self._annexes = members, annexes
        if not changed:
            return self.kept
        published = ipv4.published({node: annexes[node] for node in authors if node in annexes})
        # Any member may decide whether seniority counts, so all contests are judged again.
        changed |= self._contested
        for node in authors:
            self._set_number(node, published.get(node, 0))
        changed |= self._contested
        wanted = {node: self._published[node] for node in changed if node in self._published}
        self.kept = self.kept.change({**dict.fromkeys(changed), **ipv4.kept(wanted, members, annexes)})
        return self.kept

    def _set_number(self, node: NodeKey, number: int) -> None:
        """0 stands for none."""
        if before := self._published.pop(node, 0):
            self._contested.discard(node)
            others = self._publishers.pop(before) - {node}
            if others:
                self._publishers[before] = others
            if len(others) == 1:
                self._contested -= others
        if number:
            self._published[node] = number
            publishers = self._publishers[number] = self._publishers.get(number, frozenset()) | {node}
            if len(publishers) > 1:
                self._contested |= publishers
