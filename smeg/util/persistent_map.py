"""Wraps the hash trie of `rpds` in a persistent map: a change returns a new version, which shares most of its memory.

Only this module iterates over a trie, for two reasons. The iterators of `rpds` take some microseconds for each entry,
because they remove it from a copy. And each trie that is made anew gets an order of its own. Here, equal maps have the
same order within a process. It still differs between processes, so sort what is sent, stored, shown or chosen.
"""

from collections.abc import ItemsView, Iterator, Mapping, ValuesView
from typing import Any, Protocol, cast, overload

from rpds import HashTrieMap  # noqa: TID251

_EMPTY: HashTrieMap[Any, Any] = HashTrieMap()
"""All tries derive from this one, and so share the random seed of its hash function."""


class Lookup[K, V](Protocol):
    """A map for loops with many lookups, which it answers without a Python call. It cannot be scanned."""

    def __getitem__(self, key: K, /) -> V: ...
    def __contains__(self, key: object, /) -> bool: ...
    def get(self, key: K, /) -> V | None: ...


class TrieMapping[K, V](Mapping[K, V]):
    """The reading half of a persistent map. Its first scan copies the entries into a dict, which then answers all scans
    and lookups, because it is faster at both."""

    __slots__ = ("_entries", "_trie")

    def __init__(self, entries: Mapping[K, V] | None = None) -> None:
        self._set_trie(_EMPTY.update(entries.items()) if entries else _EMPTY)

    def _set_trie(self, trie: HashTrieMap[K, V]) -> None:
        """Only for a new map."""
        self._trie = trie
        self._entries: Mapping[K, V] = trie
        """The trie, or its copy."""

    @property
    def table(self) -> Lookup[K, V]:
        return self._entries

    def as_dict(self) -> Mapping[K, V]:
        """The copy. The first call takes O(n)."""
        if self._entries is self._trie:
            # The pickle protocol lists all entries in one call, ten times as fast as an iterator.
            _, (entries,) = cast("tuple[type, tuple[list[tuple[K, V]]]]", self._trie.__reduce__())
            self._entries = dict(entries)
        return self._entries

    def __getitem__(self, key: K) -> V:
        return self._entries[key]

    @overload
    def get(self, key: K, /) -> V | None: ...
    @overload
    def get[D](self, key: K, default: V | D, /) -> V | D: ...
    def get(self, key: K, default: object = None, /) -> object:
        return self._entries.get(key, default)

    def __contains__(self, key: object) -> bool:
        return key in self._entries

    def __len__(self) -> int:
        return len(self._trie)

    def __iter__(self) -> Iterator[K]:
        return iter(self.as_dict())

    def values(self) -> ValuesView[V]:
        return _Values(self)

    def items(self) -> ItemsView[K, V]:
        return _Items(self)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.as_dict()!r})"


class _Values[V](ValuesView[V]):
    """Unlike a view of the copy, this costs nothing if it is passed to a function that does not scan it."""

    _mapping: TrieMapping[Any, V]

    def __iter__(self) -> Iterator[V]:
        return iter(self._mapping.as_dict().values())


class _Items[K, V](ItemsView[K, V]):
    _mapping: TrieMapping[K, V]

    def __iter__(self) -> Iterator[tuple[K, V]]:
        return iter(self._mapping.as_dict().items())


class Map[K, V](TrieMapping[K, V]):
    """An immutable map. A change takes O(log n)."""

    __slots__ = ()

    def insert(self, key: K, value: V) -> Map[K, V]:
        return _wrap(self._trie.insert(key, value))

    def remove(self, key: K) -> Map[K, V]:
        """Raises `KeyError` if the key is missing."""
        return _wrap(self._trie.remove(key))

    def update(self, entries: Mapping[K, V]) -> Map[K, V]:
        return _wrap(self._trie.update(entries.items()))

    def __eq__(self, other: object) -> bool:
        if isinstance(other, Map):
            return self._trie is other._trie or self._trie == other._trie
        return super().__eq__(other)

    def __hash__(self) -> int:
        return hash(self._trie)


def _wrap[K, V](trie: HashTrieMap[K, V]) -> Map[K, V]:
    result: Map[K, V] = Map.__new__(Map)
    result._set_trie(trie)
    return result
