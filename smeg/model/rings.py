"""The rings: they decide which nodes talk to each other. Every node derives them from the list of members.

On each ring, the peers are ordered by a different hash of their keys.

- On each of the eight rings, a peer is watched by the live peer before it.
- News is flooded to the neighbours on the first three rings, in both directions. The graph of all neighbours is an
  expander: a flood reaches everybody in about log N hops, and the number of neighbours of each node is limited.
- Nobody can dial a client. So it connects to the first live peers after its own position on the first two rings, and
  these peers watch it.

Dead peers keep their positions and are skipped. So a death changes only the neighbours of the dead peer.

The traffic of clients is distributed in another way, because the peers should get equal shares. If each client took the
first peer after a single position, the busiest of ten peers would carry nearly three times the mean. So a client has
`PROBES` positions, and takes the peer that is nearest to any of them (multi-probe consistent hashing: Appleton and
O'Reilly, 2015, arXiv:1505.00062). When a peer comes or goes, only the clients that it gets or had are moved, as with
rendezvous hashing. But a client does not have to look at all peers.
"""

from __future__ import annotations

import sys
from array import array
from bisect import bisect_left
from collections.abc import Container, Iterable
from hashlib import blake2b
from typing import ClassVar
from weakref import WeakValueDictionary

from smeg.documents.keys import NodeKey

RINGS = 8
FLOOD_RINGS = 3
CLIENT_PEERS = 2
PROBES = 24
FAVOURITES = 3
"""The number of peers that are remembered for each client, in the order in which it prefers them."""
_POSITION_BYTES = 8
_CIRCLE = 1 << 8 * _POSITION_BYTES
_FEW = 0.1
"""If a larger share of the keys differs, rings are made from scratch instead of being changed."""
NOBODY: frozenset[NodeKey] = frozenset()


def ring_positions(key: NodeKey) -> list[int]:
    """The positions of a key on all rings: 64 bits each, from one BLAKE2b hash."""
    digest = _hashes(key)
    return [int.from_bytes(digest[at : at + _POSITION_BYTES], "big") for at in range(0, len(digest), _POSITION_BYTES)]


def _hashes(key: NodeKey) -> bytes:
    return blake2b(key, digest_size=RINGS * _POSITION_BYTES, person=b"smeg-rings").digest()


def probes(key: NodeKey) -> list[int]:
    """The positions on the first ring from which a client looks for the peer that carries its traffic."""
    found: list[int] = []
    for number in range(PROBES // RINGS):
        digest = blake2b(key, digest_size=RINGS * _POSITION_BYTES, salt=bytes([number]), person=b"smeg-probes").digest()
        found += [
            int.from_bytes(digest[at : at + _POSITION_BYTES], "big") for at in range(0, len(digest), _POSITION_BYTES)
        ]
    return found


class _Ring:
    """Keys in the order of one ring, and their positions. Of two keys at the same position, the lower comes first."""

    __slots__ = ("keys", "positions")

    def __init__(self, positions: array[int], keys: list[NodeKey]) -> None:
        self.positions = positions
        self.keys = keys

    @classmethod
    def of(cls, keys: tuple[NodeKey, ...], found: array[int]) -> _Ring:
        """Make a ring of sorted keys. `found` has their positions."""
        order = sorted(range(len(keys)), key=found.__getitem__)
        return cls(array("Q", map(found.__getitem__, order)), [keys[index] for index in order])

    def change(self, added: Iterable[tuple[int, NodeKey]], removed: Iterable[tuple[int, NodeKey]]) -> _Ring:
        """A changed copy. Each key comes with its position."""
        made = _Ring(self.positions[:], self.keys[:])
        for position, key in removed:
            at = made._index(position, key)
            del made.positions[at], made.keys[at]
        for position, key in added:
            at = made._index(position, key)
            made.positions.insert(at, position)
            made.keys.insert(at, key)
        return made

    def _index(self, position: int, key: NodeKey) -> int:
        at = bisect_left(self.positions, position)
        while at < len(self.keys) and self.positions[at] == position and self.keys[at] < key:
            at += 1
        return at


_Table = tuple[_Ring, ...]
"""The same keys on all rings, or on the first few."""


def _table(keys: tuple[NodeKey, ...], width: int, near: tuple[tuple[NodeKey, ...], _Table] | None) -> _Table:
    """Put these keys on the first `width` rings. `near` has similar keys with their rings, which makes this
    faster."""
    before, rings = near or ((), ())
    if keys == before:
        return rings
    if not keys:
        return ()
    added, removed = set(keys).difference(before), set(before).difference(keys)
    if len(added) + len(removed) > len(before) * _FEW:
        # One array for all positions. Thousands of lists of numbers would leave gaps in memory that nothing else fills.
        rows = array("Q", b"".join(map(_hashes, keys)))
        if sys.byteorder == "little":
            rows.byteswap()
        return tuple(_Ring.of(keys, rows[number::RINGS]) for number in range(width))
    more, less = ([(ring_positions(key), key) for key in some] for some in (added, removed))
    return tuple(
        ring.change([(at[number], key) for at, key in more], [(at[number], key) for at, key in less])
        for number, ring in enumerate(rings)
    )


class Rings:
    """The rings of one set of members. Immutable. Made by `of`, which returns the same object for equal sets.

    `skip` always contains the nodes to skip: the dead ones.
    """

    _known: ClassVar[WeakValueDictionary[tuple[bytes, bytes], Rings]] = WeakValueDictionary()

    def __init__(self, peers: tuple[NodeKey, ...], clients: tuple[NodeKey, ...], near: Rings | None = None) -> None:
        self._peers = peers
        self._clients = clients
        self._rings: _Table = _table(peers, RINGS, None if near is None else (near._peers, near._rings))
        self._client_rings: _Table = _table(
            clients, CLIENT_PEERS, None if near is None else (near._clients, near._client_rings)
        )
        self._index_cache: dict[NodeKey, tuple[int, ...]] = {}
        """For each key that was asked about: on each ring, the index of the first peer at or after its position."""
        self._favourites: dict[NodeKey, tuple[NodeKey, ...]] = {}
        """For each client that was asked about: the peers that it prefers if none is skipped."""

    @classmethod
    def of(cls, peers: tuple[NodeKey, ...], clients: tuple[NodeKey, ...] = (), near: Rings | None = None) -> Rings:
        """Both lists have to be sorted. `near` has the rings of a similar set, which only makes this faster."""
        tag = (blake2b(b"".join(peers)).digest(), blake2b(b"".join(clients)).digest())
        known = cls._known.get(tag)
        if known is None:
            known = cls._known[tag] = cls(peers, clients, near)
        return known

    @property
    def peers(self) -> tuple[NodeKey, ...]:
        """Sorted."""
        return self._peers

    @property
    def clients(self) -> tuple[NodeKey, ...]:
        """Sorted."""
        return self._clients

    def is_peer(self, key: NodeKey) -> bool:
        return _contains(self._peers, key)

    def _indexes(self, key: NodeKey) -> tuple[int, ...]:
        indexes = self._index_cache.get(key)
        if indexes is None:
            found = zip(self._rings, ring_positions(key), strict=False)
            indexes = self._index_cache[key] = tuple(bisect_left(ring.positions, position) for ring, position in found)
        return indexes

    def _after(self, ring: int, index: int, skip: Container[NodeKey], *without: NodeKey) -> NodeKey | None:
        """The first peer after a position on a ring."""
        return self._walk(ring, index, 1, skip, without)

    def _before(self, ring: int, index: int, skip: Container[NodeKey], *without: NodeKey) -> NodeKey | None:
        """The first peer before a position on a ring."""
        return self._walk(ring, index - 1, -1, skip, without)

    def _walk(
        self, ring: int, at: int, step: int, skip: Container[NodeKey], without: tuple[NodeKey, ...]
    ) -> NodeKey | None:
        keys = self._rings[ring].keys
        count = len(keys)
        for index in range(at, at + step * count, step):
            key = keys[index % count]
            if key not in without and key not in skip:
                return key
        return None

    def subjects(self, key: NodeKey, skip: Container[NodeKey] = NOBODY) -> list[NodeKey]:
        """The members that a node watches. A peer watches the next peer on each ring, and its clients. A client watches
        its peers."""
        if not self.is_peer(key):
            return self.upstream(key, skip)
        behind = [self._after(ring, index, skip, key) for ring, index in enumerate(self._indexes(key))]
        return _distinct([*behind, *self.clients_of(key, skip)])

    def observers(self, key: NodeKey, skip: Container[NodeKey] = NOBODY) -> list[NodeKey]:
        """The members that watch a node, and decide whether it is dead. A peer is watched by the peer before it on each
        ring, a client by its peers."""
        if not self.is_peer(key):
            return self.upstream(key, skip)
        return _distinct([self._before(ring, index, skip, key) for ring, index in enumerate(self._indexes(key))])

    def neighbours(self, key: NodeKey, skip: Container[NodeKey] = NOBODY) -> list[NodeKey]:
        """The members to which a node floods news, in a fixed order, without the node itself."""
        if not self.is_peer(key):
            return self.upstream(key, skip)
        own = self._indexes(key)[:FLOOD_RINGS]
        beside = [
            walk(ring, index, skip, key) for ring, index in enumerate(own) for walk in (self._after, self._before)
        ]
        return _distinct([*beside, *self.clients_of(key, skip)])

    def upstream(self, key: NodeKey, skip: Container[NodeKey] = NOBODY) -> list[NodeKey]:
        """The peers to which a client connects: on each of two rings the first one after its position. They are
        distinct."""
        found: list[NodeKey] = []
        for ring, index in enumerate(self._indexes(key)[:CLIENT_PEERS]):
            peer = self._after(ring, index, skip, key, *found)
            if peer is not None:
                found.append(peer)
        return found

    def favourites(self, client: NodeKey, skip: Container[NodeKey] = NOBODY) -> tuple[NodeKey, ...]:
        """The two peers that should preferably carry a client's traffic, the better one first."""
        known = self._favourites.get(client)
        if known is None:
            known = self._favourites[client] = self._nearest(client, FAVOURITES, NOBODY)
        # The distance of a peer does not depend on other peers. So skipped peers can simply be left out.
        found = tuple(key for key in known if key not in skip)[:CLIENT_PEERS]
        if len(found) < CLIENT_PEERS and len(known) < len(self._peers):
            found = self._nearest(client, CLIENT_PEERS, skip)
        return found

    def _nearest(self, client: NodeKey, most: int, skip: Container[NodeKey]) -> tuple[NodeKey, ...]:
        """The peers that are nearest, on the first ring, after any of the positions from which the client looks."""
        found: list[tuple[int, NodeKey]] = []
        for position in probes(client) if self._rings else ():
            ring = self._rings[0]
            index, count = bisect_left(ring.positions, position), len(ring.keys)
            for at in range(index, index + count):
                distance = (ring.positions[at % count] - position) % _CIRCLE
                if len(found) == most and distance >= found[-1][0]:
                    break
                key = ring.keys[at % count]
                if key not in skip:
                    others = [near for near in found if near[1] != key]
                    mine = [near for near in found if near[1] == key]
                    found = sorted([*others, min([*mine, (distance, key)])])[:most]
        return tuple(key for _, key in found)

    def clients_of(self, peer: NodeKey, skip: Container[NodeKey] = NOBODY) -> list[NodeKey]:
        """The clients that connect to a peer, sorted."""
        if not self._clients:
            return []
        near: list[NodeKey] = []
        for ring, position in enumerate(ring_positions(peer)[:CLIENT_PEERS]):
            # A client whose first peer is the same on both rings takes the next peer on the second one. So this looks
            # at all clients between the second live peer before this one and this one.
            first = self._before(ring, self._indexes(peer)[ring], skip, peer)
            second = first and self._before(ring, self._indexes(first)[ring], skip, peer, first)
            near += self._between(ring, ring_positions(second)[ring], position) if second else self._clients
        return sorted(key for key in dict.fromkeys(near) if key not in skip and peer in self.upstream(key, skip))

    def _between(self, ring: int, low: int, high: int) -> list[NodeKey]:
        """The clients at positions from `low` to `high`. The range may wrap around the end of the ring."""
        held, keys = self._client_rings[ring].positions, self._client_rings[ring].keys
        start, end = bisect_left(held, low), bisect_left(held, high + 1)
        return keys[start:end] if low <= high else keys[start:] + keys[:end]


def _distinct(keys: list[NodeKey | None]) -> list[NodeKey]:
    return [key for key in dict.fromkeys(keys) if key is not None]


def _contains(keys: tuple[NodeKey, ...], key: NodeKey) -> bool:
    at = bisect_left(keys, key)
    return at < len(keys) and keys[at] == key
