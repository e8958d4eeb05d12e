"""Derives a post-quantum preshared key for the tunnel between two members, with ML-KEM-768 (FIPS 203).

The initiator sends a public key, and the responder encapsulates a secret to it. HKDF (RFC 5869) derives the key from
this secret, both identities and the transcript, so the key is valid for no other pair and no other exchange.
"""

import hashlib
import hmac

from msgspec import Struct

from actors.paths.ml_kem import CIPHERTEXT_BYTES, SEED_BYTES, MlKem
from smeg.documents.keys import Entropy, NodeKey, Secret
from smeg.errors import RemoteError

FINGERPRINT_BYTES = 16
NO_KEY = bytes(FINGERPRINT_BYTES)
_DOMAIN = b"smegmesh/1/preshared\0"


class Parties(Struct, frozen=True):
    """The mesh, and the node key and the WireGuard key of each of the two members."""

    mesh: str
    initiator: tuple[NodeKey, bytes]
    responder: tuple[NodeKey, bytes]


def offer(entropy: Entropy, ml_kem: MlKem) -> tuple[Secret, bytes]:
    """The seed that the initiator keeps, and the public key that it sends."""
    seed = Secret(entropy(SEED_BYTES))
    return seed, ml_kem.public_key(seed.reveal())


def accept(public: bytes, parties: Parties, ml_kem: MlKem) -> tuple[bytes, Secret]:
    """The ciphertext that the responder sends, and the key. Raises `RemoteError`."""
    try:
        shared, ciphertext = ml_kem.encapsulate(public)
    except ValueError as error:
        raise RemoteError("bad-key", "this is not a public key of ML-KEM-768") from error
    return ciphertext, _derive(shared, public, ciphertext, parties)


def complete(seed: Secret, ciphertext: bytes, parties: Parties, ml_kem: MlKem) -> Secret:
    """The same key, for the initiator. An invalid ciphertext gives a different key. Raises `RemoteError`."""
    if len(ciphertext) != CIPHERTEXT_BYTES:
        raise RemoteError("bad-key", "this is not a ciphertext of ML-KEM-768")
    shared = ml_kem.decapsulate(seed.reveal(), ciphertext)
    return _derive(shared, ml_kem.public_key(seed.reveal()), ciphertext, parties)


def fingerprint(key: Secret | None) -> bytes:
    """The hash by which messages refer to a key. It reveals nothing about the key."""
    if key is None:
        return NO_KEY
    return hashlib.blake2b(key.reveal(), digest_size=FINGERPRINT_BYTES, person=b"smeg-preshared").digest()


def _derive(shared: bytes, public: bytes, ciphertext: bytes, parties: Parties) -> Secret:
    salt = hashlib.sha256(public + ciphertext).digest()
    info = _DOMAIN + b"\0".join((parties.mesh.encode(), *parties.initiator, *parties.responder))
    # HKDF for a key of one block. Importing it from `cryptography` would take 7 MiB.
    extracted = hmac.digest(salt, shared, "sha256")
    return Secret(hmac.digest(extracted, info + b"\1", "sha256"))
