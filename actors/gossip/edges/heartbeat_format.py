"""Encodes and authenticates UDP heartbeat datagrams, with keyed BLAKE2b as the MAC. Nothing is encrypted.

Layout: key id (4 bytes), replay counter (4), MAC tag (8), body. For each mesh that the two nodes share, the body has a
hash of the mesh id (4) and the heartbeat without its type byte. The receiver chose the key and its id, and sent them
over the TCP connection.

A *brief* datagram omits a body that equals the previous one. The tag still covers the body, so it verifies only if the
receiver has the same one.
"""

import struct
from collections.abc import Iterable
from functools import lru_cache
from hashlib import blake2b
from hmac import compare_digest

from smeg.errors import RemoteError
from smeg.wire.heartbeat import BEAT_BYTES
from smeg.wire.payloads import PayloadKind

KEY_ID_BYTES = 4
MAC_KEY_BYTES = 16
MAX_HEARTBEATS_PER_DATAGRAM = 32
_HEADER = struct.Struct(f">{KEY_ID_BYTES}sI")
_TAG_BYTES = 8
_MESH_HASH_BYTES = 4
_ENTRY_BYTES = _MESH_HASH_BYTES + BEAT_BYTES - 1
MAX_DATAGRAM_BYTES = _HEADER.size + _TAG_BYTES + MAX_HEARTBEATS_PER_DATAGRAM * _ENTRY_BYTES


@lru_cache(maxsize=1024)
def mesh_hash(mesh: str) -> bytes:
    return blake2b(mesh.encode(), digest_size=_MESH_HASH_BYTES).digest()


def seal(key_id: bytes, key: bytes, counter: int, beats: Iterable[tuple[bytes, bytes]], brief: bool = False) -> bytes:
    """Encode a datagram from (mesh hash, heartbeat) pairs."""
    header = _HEADER.pack(key_id, counter)
    body = b"".join(hashed_mesh + beat[1:] for hashed_mesh, beat in beats)
    return header + _tag(key, header + body) + (b"" if brief else body)


def key_id_of(datagram: bytes) -> bytes:
    return datagram[:KEY_ID_BYTES]


def unseal(datagram: bytes, key: bytes, previous: bytes = b"") -> tuple[int, bytes, list[tuple[bytes, bytes]]]:
    """Verify a datagram, and return its counter, body and (mesh hash, heartbeat) pairs. `previous` is the body of the
    previous datagram, which a brief one repeats. Raises `RemoteError`."""
    header = datagram[: _HEADER.size]
    tag = datagram[_HEADER.size : _HEADER.size + _TAG_BYTES]
    body = datagram[_HEADER.size + _TAG_BYTES :] or previous
    has_whole_entries = bool(body) and len(body) % _ENTRY_BYTES == 0
    if len(tag) != _TAG_BYTES or not has_whole_entries or len(datagram) > MAX_DATAGRAM_BYTES:
        raise RemoteError("datagram", f"a datagram of {len(datagram)} bytes")
    if not compare_digest(tag, _tag(key, header + body)):
        raise RemoteError("datagram", "a datagram whose tag is wrong")
    _, counter = _HEADER.unpack(header)
    return counter, body, _split_body(body)


@lru_cache(maxsize=16)
def _split_body(body: bytes) -> list[tuple[bytes, bytes]]:
    """Cached, because most clients of a peer send identical bodies. The caller must not modify the list."""
    entries = (body[start : start + _ENTRY_BYTES] for start in range(0, len(body), _ENTRY_BYTES))
    return [(each[:_MESH_HASH_BYTES], PayloadKind.BEAT.value + each[_MESH_HASH_BYTES:]) for each in entries]


def _tag(key: bytes, data: bytes) -> bytes:
    return blake2b(data, key=key, digest_size=_TAG_BYTES).digest()
