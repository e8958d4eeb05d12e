"""Wraps ML-KEM-768 from the package `cryptography`."""

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.mlkem import MLKEM768PrivateKey, MLKEM768PublicKey

from actors.paths.ml_kem import SEED_BYTES


class OpenSslMlKem:
    def public_key(self, seed: bytes) -> bytes:
        return MLKEM768PrivateKey.from_seed_bytes(seed).public_key().public_bytes_raw()

    def encapsulate(self, public: bytes) -> tuple[bytes, bytes]:
        return MLKEM768PublicKey.from_public_bytes(public).encapsulate()

    def decapsulate(self, seed: bytes, ciphertext: bytes) -> bytes:
        return MLKEM768PrivateKey.from_seed_bytes(seed).decapsulate(ciphertext)


def load() -> OpenSslMlKem | None:
    """None if this build of OpenSSL lacks ML-KEM."""
    ml_kem = OpenSslMlKem()
    try:
        ml_kem.public_key(bytes(SEED_BYTES))
    except UnsupportedAlgorithm:
        return None
    return ml_kem
