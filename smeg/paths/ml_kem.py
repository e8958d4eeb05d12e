"""ML-KEM-768 (FIPS 203) as a function from bytes to bytes, so that it can run in another process.

- A seed gives the public key.
- A public key gives a shared secret and its ciphertext.
- A seed followed by a ciphertext gives the shared secret and the public key.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from smeg.errors import LocalError

if TYPE_CHECKING:
    from types import ModuleType

MlKem = Callable[[bytes], bytes]
"""Answers a request. Raises `ValueError` if the request is invalid, and `LocalError` if there is no answer:
`no-ml-kem` if there will never be one on this host, `ml-kem-failed` if there may be one later."""
SEED_BYTES, PUBLIC_BYTES, CIPHERTEXT_BYTES, SHARED_BYTES = 64, 1184, 1088, 32
LONGEST = max(PUBLIC_BYTES + SHARED_BYTES, SEED_BYTES + CIPHERTEXT_BYTES)
"""Bytes of the longest request or answer."""


def answer(request: bytes) -> bytes:
    """An `MlKem` that runs in this process. Its random numbers come from OpenSSL, and cannot be handed in."""
    mlkem = _mlkem()
    if len(request) == PUBLIC_BYTES:
        shared, ciphertext = mlkem.MLKEM768PublicKey.from_public_bytes(request).encapsulate()
        return bytes(shared + ciphertext)
    private = mlkem.MLKEM768PrivateKey.from_seed_bytes(request[:SEED_BYTES])
    public = bytes(private.public_key().public_bytes_raw())
    ciphertext = request[SEED_BYTES:]
    return bytes(private.decapsulate(ciphertext)) + public if ciphertext else public


def lacking() -> LocalError:
    hint = "install version 48 or later of the Python package cryptography, then restart smeg-node"
    return LocalError("no-ml-kem", "the Python package cryptography has no ML-KEM here", hint)


def _mlkem() -> ModuleType:
    """The module, if it works. Older versions of `cryptography` lack it, and some builds of OpenSSL lack the
    algorithm."""
    try:
        from cryptography.hazmat.backends.openssl.backend import backend
    except ImportError as error:
        # This happens, for example, while an upgrade replaces the files of a running daemon.
        message = f"the Python package cryptography cannot be loaded: {error}"
        raise LocalError("ml-kem-failed", message, "restart smeg-node") from error
    try:
        from cryptography.hazmat.primitives.asymmetric import mlkem

        if backend.mlkem_supported():
            return mlkem
    except ImportError:
        pass
    raise lacking()
