"""Proves that a device's key was generated for one peer, so that no other peer can hijack the device.

A WireGuard key cannot sign. So `device add` derives it from an Ed25519 key, which signs the ids of the mesh and of the
peer, and is then discarded. Anybody can convert the Ed25519 public key to X25519, and compare it with the device's key.
"""

from functools import lru_cache

from nacl.bindings import (
    crypto_sign_ed25519_pk_to_curve25519,
    crypto_sign_ed25519_sk_to_curve25519,
    crypto_sign_seed_keypair,
)
from nacl.exceptions import CryptoError

from smeg.documents.keys import KEY_BYTES, Secret, node_key, sign, verify


def device_key(seed: Secret) -> Secret:
    return Secret(crypto_sign_ed25519_sk_to_curve25519(crypto_sign_seed_keypair(seed.reveal())[1]))


def create_proof(seed: Secret, mesh: str, peer_id: str) -> bytes:
    """Bind a device's key to a peer. The proof is the Ed25519 public key, followed by its signature."""
    return node_key(seed) + sign(seed, _bytes_to_sign(mesh, peer_id))


@lru_cache(maxsize=1024)
def is_proven(claimed_proof: bytes, wireguard: bytes, mesh: str, peer_id: str) -> bool:
    """Whether the holder of the key `wireguard` has made this proof for this peer."""
    public = claimed_proof[:KEY_BYTES]
    signature = claimed_proof[KEY_BYTES:]
    if not verify(public, signature, _bytes_to_sign(mesh, peer_id)):
        return False
    try:
        return crypto_sign_ed25519_pk_to_curve25519(public) == wireguard
    except CryptoError:
        return False


def _bytes_to_sign(mesh: str, peer_id: str) -> bytes:
    return f"smegmesh/1/device-of\0{mesh}\0{peer_id}".encode()
