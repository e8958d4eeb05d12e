"""Lets two members agree on a key that even a quantum computer cannot find, with ML-KEM-768 (FIPS 203).

One member sends a public key. The other sends the ciphertext of a secret that only the holder of the private key can
open. The two mix a preshared key into their WireGuard handshakes. It is derived from this secret (HKDF, RFC 5869), from
their identities, and from what they sent. So it is valid for no other pair and no other exchange.
"""

from __future__ import annotations

import hashlib

from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from msgspec import Struct

from smeg.documents.keys import KEY_BYTES, Entropy, NodeKey, Secret
from smeg.errors import RemoteError
from smeg.paths.agreements.ml_kem import CIPHERTEXT_BYTES, SEED_BYTES, MlKem

FINGERPRINT_BYTES = 16
"""Bytes of the name by which messages refer to a key."""
NO_KEY = bytes(FINGERPRINT_BYTES)
"""The name that stands for no key."""
_DOMAIN = b"smegmesh/1/preshared\0"


class Ends(Struct, frozen=True):
    """The two members that share a key, and their mesh: the one that asked and the one that answered, each with its
    WireGuard key."""

    mesh: str
    asker: tuple[NodeKey, bytes]
    answerer: tuple[NodeKey, bytes]


def offer(entropy: Entropy, ml_kem: MlKem) -> tuple[Secret, bytes]:
    """The seed that the asker keeps, and the public key that it sends."""
    seed = Secret(entropy(SEED_BYTES))
    return seed, ml_kem.public_key(seed.reveal())


def accept(public: bytes, ends: Ends, ml_kem: MlKem) -> tuple[bytes, Secret]:
    """The ciphertext that the answerer sends, and the key. Raises `RemoteError`."""
    try:
        shared, ciphertext = ml_kem.encapsulate(public)
    except ValueError as error:
        raise RemoteError("bad-key", "this is not a public key of ML-KEM-768") from error
    return ciphertext, _derive(shared, public, ciphertext, ends)


def complete(seed: Secret, ciphertext: bytes, ends: Ends, ml_kem: MlKem) -> Secret:
    """The same key, for the asker. A false ciphertext gives a different key. Raises `RemoteError`."""
    if len(ciphertext) != CIPHERTEXT_BYTES:
        raise RemoteError("bad-key", "this is not a ciphertext of ML-KEM-768")
    shared = ml_kem.decapsulate(seed.reveal(), ciphertext)
    return _derive(shared, ml_kem.public_key(seed.reveal()), ciphertext, ends)


def fingerprint(key: Secret | None) -> bytes:
    """The name of a key in messages. It reveals nothing about the key."""
    if key is None:
        return NO_KEY
    return hashlib.blake2b(key.reveal(), digest_size=FINGERPRINT_BYTES, person=b"smeg-preshared").digest()


def _derive(shared: bytes, public: bytes, ciphertext: bytes, ends: Ends) -> Secret:
    salt = hashlib.sha256(public + ciphertext).digest()
    info = _DOMAIN + b"\0".join((ends.mesh.encode(), *ends.asker, *ends.answerer))
    return Secret(HKDF(SHA256(), KEY_BYTES, salt, info).derive(shared))
