"""Creates and verifies non-interactive proofs that a node holds its certified X25519 keys (WireGuard, ZeroMQ CURVE).

X25519 keys cannot sign by themselves. XEdDSA (Signal, revision 1, section 2.3) makes an Ed25519 signature with one. For
this it converts the key to the corresponding point of the Edwards curve with an even x. A proof names the mesh and the
identity of the node, so it cannot be used for another node.
"""

from hashlib import blake2b

from nacl.bindings import (
    crypto_core_ed25519_scalar_add,
    crypto_core_ed25519_scalar_mul,
    crypto_core_ed25519_scalar_negate,
    crypto_core_ed25519_scalar_reduce,
    crypto_hash_sha512,
    crypto_scalarmult_ed25519_base_noclamp,
)

from smeg.documents.keys import KEY_BYTES, SIGNATURE_BYTES, NodeKey, Secret, verify

PROOF_BYTES = 2 * SIGNATURE_BYTES
_P = 2**255 - 19
_SIGN_BIT = 0x80
"""The bit of a point's last byte that says whether x is odd."""
_SIGNATURE_DOMAIN = b"smegmesh/1/possession\0"


def prove_keys(mesh: str, node: NodeKey, wireguard: Secret, curve: Secret) -> bytes:
    """Two XEdDSA signatures, `PROOF_BYTES` in all, that prove that the node holds both secret keys."""
    message = _message(mesh, node)
    return _sign(wireguard, message) + _sign(curve, message)


def is_valid_proof(proof: bytes, mesh: str, node: NodeKey, wireguard: bytes, curve: bytes) -> bool:
    """Whether the proof shows that the node with this identity holds both keys. Never raises."""
    message = _message(mesh, node)
    first = proof[:SIGNATURE_BYTES]
    second = proof[SIGNATURE_BYTES:]
    return verify(_edwards_point(wireguard), first, message) and verify(_edwards_point(curve), second, message)


def _message(mesh: str, node: NodeKey) -> bytes:
    return _SIGNATURE_DOMAIN + mesh.encode() + b"\0" + node


def _sign(secret: Secret, message: bytes) -> bytes:
    scalar = _clamped_scalar(secret)
    point = crypto_scalarmult_ed25519_base_noclamp(scalar)
    if point[-1] & _SIGN_BIT:
        scalar = crypto_core_ed25519_scalar_negate(scalar)
        point = point[:-1] + bytes([point[-1] & ~_SIGN_BIT])
    # As in Ed25519, the nonce is computed from the secret key and the message. So no two messages ever share one.
    nonce = blake2b(message, key=scalar, digest_size=64, person=b"smeg-nonce").digest()
    nonce = crypto_core_ed25519_scalar_reduce(nonce)
    commitment = crypto_scalarmult_ed25519_base_noclamp(nonce)
    challenge = crypto_core_ed25519_scalar_reduce(crypto_hash_sha512(commitment + point + message))
    return commitment + crypto_core_ed25519_scalar_add(nonce, crypto_core_ed25519_scalar_mul(challenge, scalar))


def _clamped_scalar(secret: Secret) -> bytes:
    """The number by which X25519 multiplies (RFC 7748, section 5), modulo the order of the group."""
    octets = bytearray(secret.reveal())
    octets[0] &= 248
    octets[31] = octets[31] & 127 | 64
    return crypto_core_ed25519_scalar_reduce(bytes(octets) + bytes(KEY_BYTES))


def _edwards_point(key: bytes) -> bytes:
    """The Ed25519 key for an X25519 key: y = (u - 1) / (u + 1)."""
    u = int.from_bytes(key, "little") & ((1 << 255) - 1)
    # For u = -1 there is no such point. The result is then 0, which is no key that anybody holds.
    return ((u - 1) * pow(u + 1, _P - 2, _P) % _P).to_bytes(KEY_BYTES, "little")
