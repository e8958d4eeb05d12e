"""Declares the sizes and the interface of ML-KEM-768 (FIPS 203). `edges/` has the implementations."""

from typing import Protocol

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
