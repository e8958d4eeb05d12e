"""Chooses the implementation of ML-KEM. Without any, tunnels get no preshared keys, and `status` says why."""

from actors.paths.edges import sodium_ml_kem
from actors.paths.ml_kem import MlKem


def _choose() -> MlKem | None:
    # libzmq has loaded libsodium already, whereas `cryptography` would take another 9 MiB.
    if sodium := sodium_ml_kem.load():
        return sodium
    from actors.paths.edges import openssl_ml_kem

    return openssl_ml_kem.load()


INSTALLED = _choose()
