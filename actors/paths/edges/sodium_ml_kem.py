"""Wraps ML-KEM-768 from the libsodium that libzmq is linked to. PyNaCl has no binding for it.

The C functions take no lengths, so the size of each input is checked here.
"""

import ctypes
import inspect

import zmq.backend

from actors.paths.ml_kem import CIPHERTEXT_BYTES, PUBLIC_BYTES, SEED_BYTES, SHARED_BYTES

_PRIVATE_BYTES = 2400


class SodiumMlKem:
    def __init__(self, library: ctypes.CDLL) -> None:
        self._library = library

    def public_key(self, seed: bytes) -> bytes:
        public, _ = self._key_pair(seed)
        return public

    def encapsulate(self, public: bytes) -> tuple[bytes, bytes]:
        _check_size(public, PUBLIC_BYTES)
        ciphertext, shared = map(ctypes.create_string_buffer, (CIPHERTEXT_BYTES, SHARED_BYTES))
        _check_status(self._library.crypto_kem_mlkem768_enc(ciphertext, shared, public))
        return shared.raw, ciphertext.raw

    def decapsulate(self, seed: bytes, ciphertext: bytes) -> bytes:
        _check_size(ciphertext, CIPHERTEXT_BYTES)
        _, private = self._key_pair(seed)
        shared = ctypes.create_string_buffer(SHARED_BYTES)
        _check_status(self._library.crypto_kem_mlkem768_dec(shared, ciphertext, private))
        return shared.raw

    def _key_pair(self, seed: bytes) -> tuple[bytes, bytes]:
        _check_size(seed, SEED_BYTES)
        public, private = map(ctypes.create_string_buffer, (PUBLIC_BYTES, _PRIVATE_BYTES))
        _check_status(self._library.crypto_kem_mlkem768_seed_keypair(public, private, seed))
        return public.raw, private.raw


def load() -> SodiumMlKem | None:
    """None if libzmq was built without libsodium, or with one that lacks ML-KEM."""
    # dlsym(3) also searches the libraries that pyzmq's extension module depends on.
    library = ctypes.CDLL(inspect.getfile(zmq.backend.Context))
    if not hasattr(library, "crypto_kem_mlkem768_enc") or library.sodium_init() < 0:
        return None
    return SodiumMlKem(library)


def _check_size(data: bytes, size: int) -> None:
    if len(data) != size:
        raise ValueError(f"ML-KEM-768 needs {size} bytes here, not {len(data)}")


def _check_status(status: int) -> None:
    if status != 0:
        raise ValueError("libsodium has refused this input to ML-KEM-768")
