"""Defines the types and sizes of WireGuard's packets, and computes `mac1`, which tells whom a handshake is for."""

from hashlib import blake2s

INITIATION, RESPONSE, COOKIE, DATA = (bytes((kind, 0, 0, 0)) for kind in (1, 2, 3, 4))
"""The first four octets of each kind of packet."""
RESPONSE_BYTES = 92
COOKIE_BYTES = 64
MIN_DATA_BYTES = 32
_LABEL_MAC1 = b"mac1----"


def mac_key(public: bytes) -> bytes:
    """The key of `mac1` in packets to the holder of this WireGuard key."""
    return blake2s(_LABEL_MAC1 + public).digest()


def is_addressed_to(handshake: bytes, key: bytes) -> bool:
    """Whether an initiation or a response is for the owner of this `mac_key`. Both end with `mac1` and `mac2`."""
    return mac1(handshake[:-32], key) == handshake[-32:-16]


def mac1(signed: bytes, key: bytes) -> bytes:
    return blake2s(signed, key=key, digest_size=16).digest()
