"""The X25519 keys that nodes claim, to find nodes that claim the same one. Nothing here decides whose key it is.

The maps are persistent, so a fork shares them until one side changes.
"""

from __future__ import annotations

from immutables import Map

from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode


class KeyClaims:
    def __init__(self) -> None:
        self._holders: Map[bytes, NodeKey] = Map()
        """By key, the node that claims it. If there are several, any one of them."""
        self._shared: Map[bytes, frozenset[NodeKey]] = Map()
        """By key, all nodes that claim it, if there are several. This is nearly always empty."""

    def fork(self) -> KeyClaims:
        made = KeyClaims()
        made._holders, made._shared = self._holders, self._shared
        return made

    def move(self, node: NodeKey, before: CertifiedNode | None, now: CertifiedNode | None) -> set[NodeKey]:
        """Note that a node has another certificate than before, or none. Returns the nodes that share a key with it, or
        did."""
        old, new = _keys(before), _keys(now)
        affected = set[NodeKey]()
        if old != new:
            for key in old - new:
                affected |= self._release(key, node)
            for key in new - old:
                holder = self._holders.get(key)
                if holder is None:
                    self._holders = self._holders.set(key, node)
                elif holder != node:
                    self._shared = self._shared.set(key, self._shared.get(key, frozenset({holder})) | {node})
        return affected | self.rivals(now) if now is not None else affected

    def rivals(self, certified: CertifiedNode) -> set[NodeKey]:
        """The other nodes that claim a key of this node."""
        if not self._shared:
            return set()
        return {node for key in _keys(certified) for node in self._shared.get(key, ())} - {certified.node}

    def _release(self, key: bytes, node: NodeKey) -> frozenset[NodeKey]:
        """Note that a node no longer claims a key. Returns the nodes that still claim it, if there were several."""
        left = self._shared.get(key, frozenset()) - {node}
        if not left:
            self._holders = self._holders.delete(key)
            return left
        self._holders = self._holders.set(key, min(left))
        self._shared = self._shared.set(key, left) if len(left) > 1 else self._shared.delete(key)
        return left


def _keys(certified: CertifiedNode | None) -> frozenset[bytes]:
    return frozenset() if certified is None else frozenset({certified.wireguard, certified.curve})
