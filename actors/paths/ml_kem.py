"""Wraps ML-KEM-768 (FIPS 203) from the package `cryptography`.

Older versions of that package lack it, and so do some builds of OpenSSL. Then `INSTALLED` is None, tunnels get no
preshared keys, and `status` says why.
"""

from typing import Protocol

from cryptography.exceptions import UnsupportedAlgorithm

try:
    from cryptography.hazmat.primitives.asymmetric import mlkem
except ImportError:
    _HAS_MODULE = False
else:
    _HAS_MODULE = True

SEED_BYTES = 64
PUBLIC_BYTES = 1184
CIPHERTEXT_BYTES = 1088
SHARED_BYTES = 32


class MlKem(Protocol):
    """A private key is given as its seed. The simulator has its own implementation, so that runs can be repeated."""

    def public_key(self, seed: bytes) -> bytes: ...

    def encapsulate(self, public: bytes) -> tuple[bytes, bytes]:
        """A new shared secret, and its ciphertext. Raises `ValueError` if `public` is not a public key."""

    def decapsulate(self, seed: bytes, ciphertext: bytes) -> bytes:
        """The shared secret. An invalid ciphertext gives a different one."""


class OpenSslMlKem:
    """Uses OpenSSL's random number generator, so its results cannot be reproduced."""

    def public_key(self, seed: bytes) -> bytes:
        return mlkem.MLKEM768PrivateKey.from_seed_bytes(seed).public_key().public_bytes_raw()

    def encapsulate(self, public: bytes) -> tuple[bytes, bytes]:
        return mlkem.MLKEM768PublicKey.from_public_bytes(public).encapsulate()

    def decapsulate(self, seed: bytes, ciphertext: bytes) -> bytes:
        return mlkem.MLKEM768PrivateKey.from_seed_bytes(seed).decapsulate(ciphertext)


def _installed() -> MlKem | None:
    if not _HAS_MODULE:
        return None
    ml_kem = OpenSslMlKem()
    try:
        ml_kem.public_key(bytes(SEED_BYTES))
    except UnsupportedAlgorithm:
        return None
    return ml_kem


INSTALLED = _installed()
