"""Lets two members agree on a key that even a quantum computer cannot find, with ML-KEM-768 (FIPS 203).

One member sends a public key. The other sends the ciphertext of a secret that only the holder of the private key can
open. The two mix a preshared key into their WireGuard handshakes. It is derived from this secret (HKDF, RFC 5869), from
their identities, and from what they sent. So it is valid for no other pair and no other exchange.
"""

from __future__ import annotations

import hashlib
import hmac
from dataclasses import dataclass

from smeg.documents.keys import Entropy, NodeKey, Secret
from smeg.errors import RemoteError
from smeg.paths.ml_kem import CIPHERTEXT_BYTES, PUBLIC_BYTES, SEED_BYTES, SHARED_BYTES, MlKem, answer

NAME_BYTES = 16
"""Bytes of the name by which messages refer to a key."""
NO_KEY = bytes(NAME_BYTES)
"""The name that stands for no key."""
_DOMAIN = b"smegmesh/1/preshared\0"


@dataclass(frozen=True, slots=True)
class Ends:
    """The two members that share a key, and their mesh: the one that asked and the one that answered, each with its
    WireGuard key."""

    mesh: str
    asker: tuple[NodeKey, bytes]
    answerer: tuple[NodeKey, bytes]


def offer(entropy: Entropy, ml_kem: MlKem = answer) -> tuple[Secret, bytes]:
    """The seed that the asker keeps, and the public key that it sends. Raises `LocalError` (`no-ml-kem`)."""
    seed = Secret(entropy(SEED_BYTES))
    return seed, ml_kem(seed.reveal())


def accept(public: bytes, ends: Ends, ml_kem: MlKem = answer) -> tuple[bytes, Secret]:
    """The ciphertext that the answerer sends, and the key.

    Raises `LocalError` (`no-ml-kem`), or `RemoteError` if `public` is not a public key.
    """
    try:
        if len(public) != PUBLIC_BYTES:
            raise ValueError("wrong size")
        content = ml_kem(public)
    except ValueError as error:
        raise RemoteError("bad-key", "this is not a public key of ML-KEM-768") from error
    shared, ciphertext = content[:SHARED_BYTES], content[SHARED_BYTES:]
    return ciphertext, _derive(shared, public, ciphertext, ends)


def complete(seed: Secret, ciphertext: bytes, ends: Ends, ml_kem: MlKem = answer) -> Secret:
    """The same key, for the asker. A false ciphertext gives a different key. Raises `LocalError`, `RemoteError`."""
    if len(ciphertext) != CIPHERTEXT_BYTES:
        raise RemoteError("bad-key", "this is not a ciphertext of ML-KEM-768")
    content = ml_kem(seed.reveal() + ciphertext)
    return _derive(content[:SHARED_BYTES], content[SHARED_BYTES:], ciphertext, ends)


def name_of(key: Secret | None) -> bytes:
    """The name of a key in messages. It reveals nothing about the key."""
    if key is None:
        return NO_KEY
    return hashlib.blake2b(key.reveal(), digest_size=NAME_BYTES, person=b"smeg-preshared").digest()


def _derive(shared: bytes, public: bytes, ciphertext: bytes, ends: Ends) -> Secret:
    """HKDF with SHA-256. The key is as long as one hash, so the first block is enough."""
    about = b"\0".join((ends.mesh.encode(), *ends.asker, *ends.answerer))
    extracted = hmac.digest(hashlib.sha256(public + ciphertext).digest(), shared, "sha256")
    return Secret(hmac.digest(extracted, _DOMAIN + about + b"\1", "sha256"))
