"""Binds the list of documents that stay valid in an admin's removal to the whole documents.

The list has the first 8 bytes of their hashes. With 2**32 attempts, the admin can prepare two documents that share
them, publish one, and the other after its removal. It cannot prepare for a hash whose key is chosen at the removal.
"""

from collections.abc import Iterable
from hashlib import blake2b

from msgspec import Struct

KEY_BYTES = 16
TAG_BYTES = 4
"""Each prepared document passes with a chance of at most 1 in a million, and none can be made afterwards."""


class KeyedHashes(Struct, frozen=True):
    key: bytes
    tags: frozenset[bytes]

    @classmethod
    def of(cls, key: bytes, hashes: Iterable[bytes]) -> KeyedHashes:
        return cls(key, frozenset(_tag(key, each) for each in hashes))

    @classmethod
    def unpack(cls, data: bytes) -> KeyedHashes:
        starts = range(KEY_BYTES, len(data), TAG_BYTES)
        return cls(data[:KEY_BYTES], frozenset(data[at : at + TAG_BYTES] for at in starts))

    def pack(self) -> bytes:
        return self.key + b"".join(sorted(self.tags))

    def __contains__(self, document_hash: bytes) -> bool:
        return _tag(self.key, document_hash) in self.tags


def _tag(key: bytes, document_hash: bytes) -> bytes:
    return blake2b(document_hash, digest_size=TAG_BYTES, key=key, person=b"smeg-retained").digest()
