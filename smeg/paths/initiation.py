"""Builds a WireGuard handshake initiation in userspace, to test whether a peer responds at an endpoint.

WireGuard responds only if the sender is one of its peers. The current session goes on, but there is a side effect: the
peer stores the unconfirmed session keys. If it starts the next handshake itself, they displace the keys of the current
session, and the packets in flight are dropped.

The protocol is Noise_IKpsk2, as in section 5.4 of the WireGuard paper (https://www.wireguard.com/papers/wireguard.pdf).
"""

import hmac
import struct
from hashlib import blake2s

from nacl.bindings import crypto_aead_chacha20poly1305_ietf_encrypt as encrypt

from smeg.documents.keys import Secret, shared_secret, x25519_public
from smeg.wire.wireguard import COOKIE, COOKIE_BYTES, INITIATION, RESPONSE, RESPONSE_BYTES, mac1, mac_key

ENTROPY_BYTES = 36
"""The random bytes for one handshake: its ephemeral private key, and its sender index."""
_CONSTRUCTION = b"Noise_IKpsk2_25519_ChaChaPoly_BLAKE2s"
_IDENTIFIER = b"WireGuard v1 zx2c4 Jason@zx2c4.com"
_TAI64 = 2**62 + 10
"""The number that TAI64 adds to seconds since 1970."""
_TIMESTAMP = struct.Struct(">QI")
_NONCE = bytes(12)
"""The nonce for every key, because each key encrypts only once."""


def initiation(own: Secret, peer: bytes, unix_time: float, entropy: bytes) -> bytes:
    """The 148 bytes that start a handshake between the holder of the private key `own` and that of the public key
    `peer`. The peer accepts only a later `unix_time` than in the last handshake. Raises `RemoteError` if no handshake
    is possible with the key `peer`."""
    ephemeral = Secret(entropy[:32])
    index = entropy[32:ENTROPY_BYTES]
    public = x25519_public(ephemeral)

    # The paper calls these two the chaining key C and the hash H.
    chain = _hash(_CONSTRUCTION)
    digest = _hash(_hash(chain + _IDENTIFIER) + peer)
    digest = _hash(digest + public)
    chain, _ = _derive(chain, public)

    chain, key = _derive(chain, shared_secret(ephemeral, peer))
    static = encrypt(x25519_public(own), digest, _NONCE, key)
    digest = _hash(digest + static)

    chain, key = _derive(chain, shared_secret(own, peer))
    nanoseconds = int(unix_time % 1 * 1e9)
    tai64n = _TIMESTAMP.pack(_TAI64 + int(unix_time), nanoseconds)
    timestamp = encrypt(tai64n, digest, _NONCE, key)

    message = INITIATION + index + public + static + timestamp
    return message + mac1(message, mac_key(peer)) + bytes(16)  # mac2 is zero without a cookie.


def is_response_to(packet: bytes, entropy: bytes) -> bool:
    """Whether this packet is the response or the cookie reply to the initiation that was built from `entropy`."""
    index = entropy[32:ENTROPY_BYTES]
    # Both replies repeat this index as their receiver index. In a response, the responder's own index precedes it.
    if packet.startswith(RESPONSE):
        return len(packet) == RESPONSE_BYTES and packet[8:12] == index
    return packet.startswith(COOKIE) and len(packet) == COOKIE_BYTES and packet[4:8] == index


def _hash(data: bytes) -> bytes:
    return blake2s(data).digest()


def _derive(chain: bytes, data: bytes) -> tuple[bytes, bytes]:
    """The next chaining key and an encryption key (HKDF with BLAKE2s, the KDF2 of the paper)."""
    secret = hmac.digest(chain, data, "blake2s")
    next_chain = hmac.digest(secret, b"\x01", "blake2s")
    return next_chain, hmac.digest(secret, next_chain + b"\x02", "blake2s")
