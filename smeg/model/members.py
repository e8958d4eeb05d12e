"""The members of a mesh at one moment: an immutable table in the order of their keys, and indexes that follow from it.

All actors of a node share one such table, and so do thousands of simulated nodes. A changed table shares everything
that is the same with the one before. Equal lists of keys, and equal rings, are the same object in a process.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, insort
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from hashlib import blake2b
from ipaddress import IPv6Address
from typing import ClassVar, TypeVar
from weakref import WeakValueDictionary

from immutables import Map

from smeg.documents.addresses import overlay_address
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.rings import NOBODY, Rings
from smeg.model.role_reasons import METERED
from smeg.wire import CALM_SINCE, END_TO_END_SINCE

FEW = 16
"""changes of a sorted list that are made one by one. For more changes the list is sorted again."""
V = TypeVar("V")


class Moves:
    """The difference between two lists of keys. It translates bitmaps of one list into bitmaps of the other."""

    __slots__ = ("come", "gone")

    def __init__(self, before: Ranks, after: Ranks) -> None:
        new, old = set(after.keys), set(before.keys)
        self.gone = array("I", sorted(rank for key in old - new if (rank := before.rank(key)) is not None)[::-1])
        """Ranks of the removed keys in the old list, highest first."""
        self.come = array("I", sorted(rank for key in new - old if (rank := after.rank(key)) is not None))
        """Ranks of the added keys in the new list, lowest first."""

    def translate(self, bits: int) -> int:
        """Translate a bitmap of the old list into one of the new list. Keys that are not in both lists are left out."""
        if not bits:
            return 0
        for rank in self.gone:
            bits = bits & ((1 << rank) - 1) | bits >> rank + 1 << rank
        for rank in self.come:
            bits = bits & ((1 << rank) - 1) | bits >> rank << rank + 1
        return bits


class Ranks:
    """A sorted list of keys. The rank of a key is its index, and in a bitmap of the list the bit with that number
    stands for the key. Made by `of`, which returns the same object for equal lists."""

    _known: ClassVar[WeakValueDictionary[tuple[bytes, int], Ranks]] = WeakValueDictionary()

    def __init__(self, keys: tuple[NodeKey, ...], tag: bytes) -> None:
        self.keys = keys
        self.tag = tag
        """8 bytes that identify the list."""
        self.size = (len(keys) + 7) // 8
        """bytes of a bitmap of the list."""
        self.everybody = (1 << len(keys)) - 1
        """The bitmap with the bits of all keys."""
        self._moves: tuple[bytes, Moves] | None = None
        """The last answer of `since`, and the tag of the list that it was about."""

    @classmethod
    def of(cls, keys: tuple[NodeKey, ...]) -> Ranks:
        """`keys` have to be sorted."""
        tag = blake2b(b"".join(keys), digest_size=8).digest()
        known = cls._known.get((tag, len(keys)))
        if known is None:
            known = cls._known[tag, len(keys)] = cls(keys, tag)
        return known

    def change(self, come: Collection[NodeKey], gone: Collection[NodeKey]) -> Ranks:
        """The list with the keys `come` added and `gone` removed. `come` must not be in the list, and `gone` must
        be."""
        if not come and not gone:
            return self
        if len(come) + len(gone) > FEW:
            return Ranks.of(tuple(sorted({*self.keys, *come} - {*gone})))
        keys = list(self.keys)
        for key in gone:
            del keys[bisect_left(keys, key)]
        for key in come:
            insort(keys, key)
        return Ranks.of(tuple(keys))

    def since(self, before: Ranks) -> Moves:
        """The difference from an earlier list."""
        if self._moves is None or self._moves[0] != before.tag:
            self._moves = (before.tag, Moves(before, self))
        return self._moves[1]

    def rank(self, key: NodeKey) -> int | None:
        """The index of a key; None if it is not in the list."""
        at = bisect_left(self.keys, key)
        return at if at < len(self.keys) and self.keys[at] == key else None

    def bits(self, keys: Iterable[NodeKey]) -> int:
        """The bitmap of these keys. Keys that are not in the list are ignored."""
        return sum(1 << rank for rank in map(self.rank, keys) if rank is not None)

    def __len__(self) -> int:
        return len(self.keys)


class Members(Mapping[NodeKey, Member]):
    """`Members()` is empty. `of` and `change` make other tables."""

    def __init__(self) -> None:
        self._table: Map[NodeKey, Member] = Map()
        self._by_curve: Map[bytes, NodeKey] = Map()
        self._by_address: Map[IPv6Address, NodeKey] = Map()
        self._rings: Rings | None = None
        self._rings_are_current = False
        """Whether `_rings` belongs to exactly these members. Otherwise it belongs to similar ones, and `rings` makes
        the right ones from it when they are needed."""
        self.ranks = Ranks.of(())
        """All keys, sorted."""
        self._possible_peers = 0
        """The number of members that may be peers according to their certificates."""
        self._release_1 = 0
        """The number of members that run release 1."""
        self._without_calm = 0
        """The number of members that expect an epoch in every interval."""
        self._declared_clients: frozenset[NodeKey] = frozenset()
        """The members that may be peers, but say in their records that they are clients."""
        self.decrypting_relays: frozenset[NodeKey] = frozenset()
        """The members that can only relay packets that they read."""
        self.rekeyed: frozenset[NodeKey] = frozenset()
        """The members that have replaced their WireGuard key, whether the former key still counts or not."""
        self.metered: frozenset[NodeKey] = NOBODY
        """The clients on lines that are paid for by the byte. Empty while any member does not know calm times, because
        it would think these clients dead."""

    @classmethod
    def of(cls, members: Mapping[NodeKey, Member]) -> Members:
        return cls().change(members)

    def change(self, changed: Mapping[NodeKey, Member | None]) -> Members:
        """A table in which these members are added or replaced. Members with the value None are removed."""
        made = Members()
        changed = self._with_roles(changed, made)
        table = self._table.mutate()
        come: list[NodeKey] = []
        gone: set[NodeKey] = set()
        same_roles = True
        for key, member in changed.items():
            before = self._table.get(key)
            if before is None and member is not None:
                come.append(key)
            elif before is not None and member is None:
                gone.add(key)
                del table[key]
            same_roles &= before is not None and member is not None and before.role is member.role
            if member is not None:
                table[key] = member
        made._table = table.finish()
        if made.know_calm:
            made.metered = _subset(self.metered, changed if self.know_calm else made._table, _is_metered)
        made._by_curve = _reindex(self._by_curve, _curve, changed, self._table, made._table)
        made._by_address = _reindex(self._by_address, _address, changed, self._table, made._table)
        made.ranks = self.ranks.change(come, gone)
        made._rings = self._rings
        made._rings_are_current = self._rings_are_current and made.ranks is self.ranks and same_roles
        return made

    def _with_roles(self, changed: Mapping[NodeKey, Member | None], made: Members) -> Mapping[NodeKey, Member | None]:
        """Add to the changes the members whose role changes because of them.

        A member that may be a peer can say in its record that it is a client. It then counts as a client, with two
        exceptions:

        1. While a node of release 1 is a member, all such members count as peers. Release 1 takes them for peers, and
           the roles decide which nodes watch each other and which ones relay.
        2. If no peer would be left, all of them count as peers.
        """
        made._possible_peers, made._release_1 = self._possible_peers, self._release_1
        made._without_calm = self._without_calm
        for key, member in changed.items():
            for each, step in ((self._table.get(key), -1), (member, 1)):
                if each is not None:
                    made._possible_peers += step * (each.certified.role is Role.PEER)
                    made._release_1 += step * (each.record.protocol == 1)
                    made._without_calm += step * (each.record.protocol < CALM_SINCE)
        made.rekeyed = _subset(self.rekeyed, changed, lambda member: member.certified.former is not None)
        made.decrypting_relays = _subset(self.decrypting_relays, changed, _must_decrypt)
        declared_clients = made._declared_clients = _subset(self._declared_clients, changed, _declares_client)
        if not declared_clients:
            return changed
        as_clients = not made._release_1 and len(declared_clients) < made._possible_peers
        found = dict(changed)
        for key in declared_clients:
            member = found.get(key) or self._table[key]
            if member.acts_as_client != as_clients:
                found[key] = replace(member, acts_as_client=as_clients)
        return found

    def holder(self, curve: bytes) -> NodeKey | None:
        """The member with this CURVE key. If two members claim it, the one with the lower node key."""
        return self._by_curve.get(curve)

    def at(self, address: IPv6Address) -> NodeKey | None:
        """The member with this overlay address. If two members have it, the one with the lower node key."""
        return self._by_address.get(address)

    def once_at(self, address: IPv6Address) -> NodeKey | None:
        """The member that has this overlay address, or had it before it replaced its WireGuard key."""
        found = self.at(address)
        if found is not None:
            return found
        for key in self.rekeyed:
            member = self._table[key]
            former = member.certified.former
            if former is not None and overlay_address(member.record.mesh, former.wireguard) == address:
                return key
        return None

    @property
    def table(self) -> Mapping[NodeKey, Member]:
        """The same members without an order, which is faster for lookups."""
        return self._table

    @property
    def with_release_1(self) -> bool:
        """Whether any member runs release 1, which supports less of the gossip protocol."""
        return self._release_1 > 0

    @property
    def know_calm(self) -> bool:
        """Whether all members accept that epochs, and the heartbeats of metered clients, may be further apart."""
        return self._without_calm == 0

    @property
    def addresses_differ(self) -> bool:
        """Whether all members have different addresses."""
        return len(self._by_address) == len(self._table)

    @property
    def curves(self) -> Mapping[bytes, NodeKey]:
        """CURVE key → member."""
        return self._by_curve

    @property
    def rings(self) -> Rings:
        if self._rings is None or not self._rings_are_current:
            keys = self.ranks.keys
            clients = tuple(key for key in keys if self._table[key].role is not Role.PEER)
            peers = tuple(key for key in keys if self._table[key].role is Role.PEER) if clients else keys
            self._rings = Rings.of(peers, clients, self._rings)
            self._rings_are_current = True
        return self._rings

    def prepare(self) -> None:
        """Make the rings before the table is shared. Otherwise several threads might each make them at the same
        time."""
        _ = self.rings

    def __getitem__(self, key: NodeKey) -> Member:
        return self._table[key]

    def __iter__(self) -> Iterator[NodeKey]:
        return iter(self.ranks.keys)

    def __len__(self) -> int:
        return len(self._table)

    def __contains__(self, key: object) -> bool:
        return key in self._table


def _subset(
    before: frozenset[NodeKey], changed: Mapping[NodeKey, Member | None], belongs: Callable[[Member], bool]
) -> frozenset[NodeKey]:
    """A set of members, updated after a change. It is the same object if it has the same members."""
    added = {key for key, member in changed.items() if member is not None and belongs(member)}
    after = before.difference(changed) | added
    return before if after == before else after


def _declares_client(member: Member) -> bool:
    return bool(member.record.client) and member.certified.role is Role.PEER


def _must_decrypt(member: Member) -> bool:
    """Whether a member has to read the packets that it relays, or would have to if it were a peer."""
    can_relay = member.record.relays or member.certified.role is not Role.PEER
    return member.record.protocol < END_TO_END_SINCE or not can_relay


def _is_metered(member: Member) -> bool:
    return member.record.client == METERED and member.role is Role.CLIENT


def _curve(member: Member) -> bytes:
    return member.certified.curve


def _address(member: Member) -> IPv6Address:
    return member.address


def _reindex(
    index: Map[V, NodeKey],
    value: Callable[[Member], V],
    changed: Mapping[NodeKey, Member | None],
    before: Map[NodeKey, Member],
    after: Map[NodeKey, Member],
) -> Map[V, NodeKey]:
    """A map from each value to the lowest key that has it, updated after a change."""
    made = index.mutate()
    for key in changed:
        old = before.get(key)
        if old is not None and made.get(value(old)) == key:
            del made[value(old)]
    for key, member in changed.items():
        if member is not None:
            made[value(member)] = min(key, made.get(value(member), key))
    found = made.finish()
    if len(found) == len(after):
        return found
    # Two members have the same value. If the one in the index has gone, the value now belongs to a member that has not
    # changed.
    holders: dict[V, NodeKey] = {}
    for key, member in after.items():
        holders[value(member)] = min(key, holders.get(value(member), key))
    return Map(holders)
