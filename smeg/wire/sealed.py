"""Compresses, pads and encrypts a payload for one member, so that the peers that forward it cannot read it.

The result travels as the body of a path message of the kind `TEST`, which is where peers with 2.0.0 expect it.
"""

import zlib

from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from smeg.errors import RemoteError
from smeg.wire.payloads import MAX_PAYLOAD, unpack

MARK = b"\0"
"""The first byte of a sealed body. No step of a test handshake begins with it."""
NONCE_BYTES = SecretBox.NONCE_SIZE
MAX_COMPRESSED = 16 * 1024
_PADDING = 512
_MAX_BODY = len(MARK) + NONCE_BYTES + SecretBox.MACBYTES + MAX_COMPRESSED


def fits(payload: bytes) -> bool:
    return len(payload) <= MAX_PAYLOAD and len(zlib.compress(payload)) <= MAX_COMPRESSED


def seal(key: bytes, nonce: bytes, payload: bytes) -> bytes:
    compressed = zlib.compress(payload)
    return MARK + SecretBox(key).encrypt(compressed + bytes(-len(compressed) % _PADDING), nonce)


def unseal(key: bytes, body: bytes) -> bytes:
    """Raises `RemoteError`."""
    if len(body) > _MAX_BODY:
        raise RemoteError("malformed", "the sealed message is too large")
    decompressor = zlib.decompressobj()
    try:
        payload = decompressor.decompress(SecretBox(key).decrypt(body.removeprefix(MARK)), MAX_PAYLOAD)
    except CryptoError, zlib.error:
        raise RemoteError("malformed", "the sealed message cannot be opened") from None
    if not decompressor.eof:
        raise RemoteError("malformed", "the sealed payload is too large, or cut off")
    return payload


def is_sealed(path_message: bytes) -> bool:
    """Classifies the payload of a path message (`actors/paths/path_messages.py`) without verifying it."""
    try:
        _, items = unpack(path_message)
    except RemoteError:
        return False
    match items:
        case [b"h", _, _, _, _, _, _, body, _]:
            return body.startswith(MARK)
    return False
