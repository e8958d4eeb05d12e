"""The format of a datagram with heartbeats. It proves its sender, and that it is not a replay.

A datagram begins with a number of 4 bytes that names the key, a counter, and a tag over everything. Then it has, for
each mesh that the two nodes share, 4 bytes that name the mesh, and the heartbeat without its first byte. The receiver
chose the number and the key, and sent them over the connection. Nothing in a datagram is secret.

Most datagrams say the same as the one before. These are brief: the heartbeats are left out. The tag still covers them,
so it is only right if the receiver knows them.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable
from functools import lru_cache
from hashlib import blake2b
from hmac import compare_digest

from smeg.errors import RemoteError
from smeg.liveness.beat import BEAT_BYTES
from smeg.wire import PayloadKind

KEY_ID_BYTES = 4
MAC_KEY_BYTES = 16
MAX_BEATS = 32
"""Heartbeats in one datagram."""
_HEAD = struct.Struct(f">{KEY_ID_BYTES}sI")
_TAG = 8
_NAME = 4
_BEAT = BEAT_BYTES - 1
MAX_DATAGRAM_BYTES = _HEAD.size + _TAG + MAX_BEATS * (_NAME + _BEAT)


@lru_cache(maxsize=1024)
def mesh_hash(mesh: str) -> bytes:
    """The name of a mesh in a datagram."""
    return blake2b(mesh.encode(), digest_size=_NAME).digest()


def seal(number: bytes, key: bytes, counter: int, beats: Iterable[tuple[bytes, bytes]], brief: bool = False) -> bytes:
    """A datagram with these heartbeats, each with the name of its mesh. If it is `brief`, the heartbeats are left
    out."""
    head = _HEAD.pack(number, counter)
    body = b"".join(name + beat[1:] for name, beat in beats)
    return head + _tag(key, head + body) + (b"" if brief else body)


def key_id_of(datagram: bytes) -> bytes:
    return datagram[:KEY_ID_BYTES]


def unseal(datagram: bytes, key: bytes, previous: bytes = b"") -> tuple[int, bytes, list[tuple[bytes, bytes]]]:
    """Returns the counter, the contents, and the heartbeats as they were sealed. `previous` are the contents of the
    datagram before, which a brief one repeats. Raises `RemoteError`."""
    head, tag = datagram[: _HEAD.size], datagram[_HEAD.size : _HEAD.size + _TAG]
    body = datagram[_HEAD.size + _TAG :] or previous
    if len(tag) != _TAG or not body or len(body) % (_NAME + _BEAT) or len(datagram) > MAX_DATAGRAM_BYTES:
        raise RemoteError("datagram", f"a datagram of {len(datagram)} bytes")
    if not compare_digest(tag, _tag(key, head + body)):
        raise RemoteError("datagram", "a datagram whose tag is wrong")
    return _HEAD.unpack(head)[1], body, _beats_in(body)


@lru_cache(maxsize=16)
def _beats_in(body: bytes) -> list[tuple[bytes, bytes]]:
    """The clients of a peer nearly all send the same heartbeats. The caller must not change the list."""
    items = (body[at : at + _NAME + _BEAT] for at in range(0, len(body), _NAME + _BEAT))
    return [(item[:_NAME], PayloadKind.BEAT.value + item[_NAME:]) for item in items]


def _tag(key: bytes, contents: bytes) -> bytes:
    return blake2b(contents, key=key, digest_size=_TAG).digest()
