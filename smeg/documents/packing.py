"""Compact storage for signed documents that are kept by the thousand and seldom read.

Most of a document is a signature and 32-byte values in base64. These are stored as plain bytes, or not at all if the
caller knows them anyway. The text between them is nearly the same in all documents, so it is compressed with a typical
text as the dictionary. Unpacking gives the exact bytes back. Nothing here checks the contents of a document.
"""

from __future__ import annotations

import re
import zlib
from binascii import a2b_base64
from collections.abc import Iterable
from functools import lru_cache

from smeg.documents.keys import FROM_URL, KEY_BYTES, SIGNATURE_BYTES, base64

_VALUE = re.compile(rb'"([A-Za-z0-9_-]{42}[AEIMQUYcgkosw048])"')
"""32 bytes in base64. The last letter has two unused bits."""
_HOLE = b'"\0"'
_PLACEHOLDER = re.compile(rb'"([\0-\x08])"')
"""Stands for a value: a hole, or the number of a known value. JSON never contains these bytes unescaped."""
MAX_KNOWN = 8
_END = b"\0\0"
_WINDOW = -10
"""A window of 1 KiB, which is mostly more than is packed at once. There is no header and no checksum."""


def pack(documents: Iterable[bytes], mesh: str, known: tuple[bytes, ...] = ()) -> bytes:
    """Pack these documents into one piece. They have signatures, and JSON bodies that name this mesh.

    `known` are at most `MAX_KNOWN` values that are not stored. `unpack` needs the same ones again.
    """
    numbers = {value: b'"%c"' % number for number, value in enumerate(known[:MAX_KNOWN], 1)}
    fixed: list[bytes] = []
    bodies: list[bytes] = []

    def placeholder(found: re.Match[bytes]) -> bytes:
        value = a2b_base64(found[1].translate(FROM_URL) + b"=")
        number = numbers.get(value)
        if number is None:
            fixed.append(value)
        return number or _HOLE

    for raw in documents:
        fixed.append(raw[:SIGNATURE_BYTES])
        bodies.append(_VALUE.sub(placeholder, raw[SIGNATURE_BYTES:]))
    compressor = zlib.compressobj(6, zlib.DEFLATED, _WINDOW, 4, zlib.Z_DEFAULT_STRATEGY, _dictionary(mesh))
    compressed = compressor.compress(_END.join(bodies)) + compressor.flush()
    return len(compressed).to_bytes(2, "big") + compressed + b"".join(fixed)


@lru_cache(maxsize=64)
def unpack(packed: bytes, mesh: str, known: tuple[bytes, ...] = ()) -> tuple[bytes, ...]:
    """Inverse of `pack`. The last results are remembered, because a new document is mostly needed several times in a
    row."""
    at = 2 + int.from_bytes(packed[:2], "big")
    bodies = zlib.decompressobj(_WINDOW, _dictionary(mesh)).decompress(packed[2:at]).split(_END)
    documents: list[bytes] = []
    for body in bodies:
        whole = [packed[at : at + SIGNATURE_BYTES]]
        at += SIGNATURE_BYTES
        text, *pieces = _PLACEHOLDER.split(body)
        whole.append(text)
        for number, text in zip(pieces[::2], pieces[1::2], strict=True):
            if number == b"\0":
                value = packed[at : at + KEY_BYTES]
                at += KEY_BYTES
            else:
                value = known[number[0] - 1]
            whole += (b'"', base64(value).encode(), b'"', text)
        documents.append(b"".join(whole))
    return tuple(documents)


@lru_cache(maxsize=64)
def _dictionary(mesh: str) -> bytes:
    """The dictionary for the compression: a typical record, and a typical node certificate with its countersignature,
    as this project writes them. The known values are numbered in the order of the fields."""
    return (
        b'{"kind":"record","mesh":"%(mesh)b","node":"\1","counter":1,"credential":"\2","name":"","collision":0,'
        b'"gossip":["10.0.0.1:51800"],"wireguard":["10.0.0.1:51820"],"keepalive":25}\0\0'
        b'{"kind":"node","mesh":"%(mesh)b","issuer":"\1","key":"\2","wireguard":"\3","curve":"\4","serial":1800000000,'
        b'"role":"client","prefixes":["::/0"],"exit":true,"role":"peer","prefixes":[],"exit":false,"expires":1900000000,'
        b'"proof":["\0","\0","\0","\0"]}'
        b'\0\0{"kind":"countersignature","mesh":"%(mesh)b","certificate":"\5","by":"\6","at":1800000000}'
    ) % {b"mesh": mesh.encode()}
