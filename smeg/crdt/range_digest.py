"""Implements a 16-ary Merkle trie, with which two replicas find their differences without listing all keys.

A *range* is the set of keys with a common prefix, written as hexadecimal digits. If a range has more than `LEAF` keys,
its digest is the hash of the digests of its sixteen subranges (`parts`). Otherwise it is the hash of the keys and their
digests. Digests are hashed and not added, so an attacker cannot craft changes that cancel out.

The tree is immutable. A changed tree shares all unchanged subtrees, so thousands of simulated replicas need little more
memory than one. The shape of the tree follows from its keys alone.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from hashlib import blake2b

from smeg.documents.keys import KEY_BYTES, NodeKey

DIGEST_BYTES = 8
"""Fixed by the wire format. Matching a given digest takes about 2**64 tries. With 2**32, a member can craft two
colliding documents of its own, whose difference anti-entropy then misses until that member's documents change."""
FAN_OUT = 16
LEAF = 16
"""The maximum number of keys in a leaf."""
MAX_DEPTH = 2 * KEY_BYTES
"""Hexadecimal digits of a whole key."""
EMPTY = bytes(DIGEST_BYTES)
"""The digest of a range without keys."""


class RangeDigest:
    """A tree, or one of its subtrees. `RangeDigest()` is empty, and `change` makes other trees."""

    __slots__ = ("_digest", "_entries", "_size", "_subtrees")

    def __init__(self, entries: tuple[tuple[NodeKey, bytes], ...] = (), subtrees: tuple[RangeDigest, ...] = ()) -> None:
        """A leaf has `entries`: sorted keys with their digests. Any other tree has a subtree for each digit."""
        self._entries = entries
        self._subtrees = subtrees
        self._size: int = len(entries) + sum(subtree._size for subtree in subtrees)
        content = [key + digest for key, digest in entries] + [subtree._digest for subtree in subtrees]
        self._digest: bytes = blake2b(b"".join(content), digest_size=DIGEST_BYTES).digest() if content else EMPTY

    def change(self, digests: Mapping[NodeKey, bytes | None], depth: int = 0) -> RangeDigest:
        """A tree in which these keys have these digests. Keys with None are removed. `depth` is the number of digits
        that name the range of this tree."""
        if not digests:
            return self
        if not self._subtrees:
            merged = {**dict(self._entries), **digests}
            return _build({key: digest for key, digest in merged.items() if digest is not None}, depth)

        by_digit = _group_by_digit(digests, depth)
        subtrees = (subtree.change(by_digit[digit], depth + 1) for digit, subtree in enumerate(self._subtrees))
        changed = RangeDigest(subtrees=tuple(subtrees))
        if len(changed) > LEAF:
            return changed
        # The tree becomes a leaf again, because its shape must follow from its keys alone.
        return _build(changed.listing(""), depth)

    def of(self, digits: str = "") -> bytes:
        """The digest of a range."""
        return self._range(digits)._digest

    def parts(self, digits: str) -> list[bytes]:
        """The digests of the sixteen subranges."""
        return [self.of(f"{digits}{digit:x}") for digit in range(FAN_OUT)]

    def size(self, digits: str) -> int:
        """The number of keys in a range."""
        return len(self._range(digits))

    def listing(self, digits: str) -> dict[NodeKey, bytes]:
        """The keys of a range with their digests, sorted."""
        return dict(self._range(digits)._all_entries())

    def __iter__(self) -> Iterator[NodeKey]:
        return (key for key, _ in self._all_entries())

    def __len__(self) -> int:
        return self._size

    def _all_entries(self) -> Iterator[tuple[NodeKey, bytes]]:
        yield from self._entries
        for subtree in self._subtrees:
            yield from subtree._all_entries()

    def _range(self, digits: str) -> RangeDigest:
        """The subtree of a range. For a range within a leaf, a temporary leaf is built."""
        tree = self
        for digit in digits:
            if not tree._subtrees:
                entries = [(key, digest) for key, digest in tree._entries if key.hex().startswith(digits)]
                return RangeDigest(tuple(entries))
            tree = tree._subtrees[int(digit, 16)]
        return tree


def _build(digests: Mapping[NodeKey, bytes], depth: int) -> RangeDigest:
    if len(digests) <= LEAF:
        return RangeDigest(tuple(sorted(digests.items())))
    by_digit = _group_by_digit(digests, depth)
    return RangeDigest(subtrees=tuple(_build(by_digit[digit], depth + 1) for digit in range(FAN_OUT)))


def _group_by_digit[V](values: Mapping[NodeKey, V], depth: int) -> defaultdict[int, dict[NodeKey, V]]:
    groups: defaultdict[int, dict[NodeKey, V]] = defaultdict(dict)
    for key, value in values.items():
        digit = int(key.hex()[depth], 16)
        groups[digit][key] = value
    return groups
