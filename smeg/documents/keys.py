"""Defines Ed25519 identities and X25519 keys (WireGuard, CURVE), their base32 and base64 forms, and sets of keys.

`Secret` keeps private keys out of logs. libsodium does the cryptography (RFC 7748, RFC 8032), and rejects points of
small order and malleated signatures. `check_ed25519` also checks public keys when a document is parsed.
"""

import hashlib
import hmac
from base64 import b32encode, standard_b64decode, standard_b64encode, urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable
from typing import NewType, final
from weakref import WeakValueDictionary

from nacl.bindings import (
    crypto_scalarmult,
    crypto_scalarmult_base,
    crypto_sign,
    crypto_sign_open,
    crypto_sign_seed_keypair,
)
from nacl.exceptions import CryptoError

from smeg.errors import RemoteError

NodeKey = NewType("NodeKey", bytes)
"""A node's Ed25519 public key, 32 bytes. It names the node in every map. Keys are ordered by their bytes."""

KEY_BYTES = 32
SIGNATURE_BYTES = 64
Entropy = Callable[[int], bytes]
"""A source of random bytes: `os.urandom` in production, a seeded generator in the simulator."""

_P = 2**255 - 19
_D = -121665 * pow(121666, -1, _P) % _P
"""The parameters of the curve edwards25519 (RFC 8032, 5.1)."""
_INTERNED: WeakValueDictionary[int, frozenset[NodeKey]] = WeakValueDictionary()


@final
class Secret:
    """Secret bytes that `repr`, `str` and pickling never show. Only `reveal` does, which is easy to search for."""

    __slots__ = ("_value",)

    def __init__(self, value: bytes) -> None:
        self._value = bytes(value)

    def reveal(self) -> bytes:
        return self._value

    def __repr__(self) -> str:
        return "Secret(…)"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Secret) and hmac.compare_digest(self._value, other._value)

    def __hash__(self) -> int:
        return hash((Secret, self._value))

    def __reduce__(self) -> tuple[object, ...]:
        raise TypeError("a Secret is not pickled")


def new_secret(entropy: Entropy) -> Secret:
    """Generate a 32-byte secret, usable as an Ed25519 seed or an X25519 private key."""
    return Secret(entropy(KEY_BYTES))


def node_key(seed: Secret) -> NodeKey:
    public, _ = crypto_sign_seed_keypair(_key_bytes(seed))
    return NodeKey(public)


def sign(seed: Secret, message: bytes) -> bytes:
    _, private = crypto_sign_seed_keypair(_key_bytes(seed))
    return crypto_sign(message, private)[:SIGNATURE_BYTES]


def verify(key: bytes, signature: bytes, message: bytes) -> bool:
    """Whether `signature` is a signature of `message` by `key`. Never raises."""
    # The bindings always read the full length of a key, even if fewer bytes are there.
    if len(key) != KEY_BYTES or len(signature) != SIGNATURE_BYTES:
        return False
    try:
        crypto_sign_open(signature + message, key)
    except CryptoError:
        return False
    return True


def x25519_public(secret: Secret) -> bytes:
    """The X25519 public key, 32 bytes, as WireGuard and CURVE use it."""
    return crypto_scalarmult_base(_key_bytes(secret))


def shared_secret(secret: Secret, other: bytes) -> bytes:
    """The Diffie-Hellman value of a secret and the X25519 key `other`. Raises `RemoteError`.

    `other` may have a small order even in a valid certificate, because certificates are not checked for that."""
    if len(other) != KEY_BYTES:
        raise RemoteError("bad-key", f"an X25519 key has {KEY_BYTES} bytes, not {len(other)}")
    try:
        return crypto_scalarmult(_key_bytes(secret), other)
    except CryptoError as error:
        raise RemoteError("bad-key", "the X25519 key has a small order, so it proves nothing") from error


def possession_proof(secret: Secret, other: bytes, message: bytes) -> bytes:
    """Prove to the holder of the X25519 key `other` that this node holds `secret`. The proof is bound to `message`.

    It is a BLAKE2b MAC of 32 bytes, keyed with the Diffie-Hellman value of the two sides. Raises `RemoteError`.
    """
    mac_key = shared_secret(secret, other)
    return hashlib.blake2b(message, key=mac_key, digest_size=32, person=b"smeg-possession").digest()


def _key_bytes(secret: Secret) -> bytes:
    value = secret.reveal()
    if len(value) != KEY_BYTES:
        raise ValueError(f"a key's secret has {KEY_BYTES} bytes")
    return value


def check_ed25519(key: bytes) -> NodeKey:
    """`key` as a `NodeKey`. Raises `RemoteError` if it is not canonical or has a small order.

    The eight points of small order have y in {0, 1, -1, ±y8}. On the curve, y8 and -y8 solve d·y⁴ + 2·y² - 1 = 0,
    because the doubling of a point of order 8 has y = 0 exactly when that holds.
    """
    if len(key) != KEY_BYTES:
        raise RemoteError("bad-key", f"an Ed25519 key has 32 bytes, not {len(key)}")
    y = int.from_bytes(key, "little") & ((1 << 255) - 1)  # The top bit is the sign of x (RFC 8032, 5.1.2).
    if y >= _P:
        raise RemoteError("bad-key", "the Ed25519 key is not in canonical form")
    y2 = y * y % _P
    if y in (0, 1, _P - 1) or (_D * y2 * y2 + 2 * y2 - 1) % _P == 0:
        raise RemoteError("bad-key", "the Ed25519 key has a small order, so it can be nobody's")
    return NodeKey(key)


def base32(data: bytes) -> str:
    """Lower-case base32 without padding. Users see this form. Up to 39 bytes give a valid DNS label."""
    return b32encode(data).decode().rstrip("=").lower()


def base64(data: bytes) -> str:
    """URL-safe base64 without padding: the form of bytes in JSON."""
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def from_base64(text: str) -> bytes:
    """Inverse of `base64`. It is strict, and accepts only the canonical text of some bytes. Raises `ValueError`."""
    data = urlsafe_b64decode(text + "=" * (-len(text) % 4))
    # Decoding skips characters outside the alphabet, and surplus bits at the end. Encoding again reveals both.
    if base64(data) != text:
        raise ValueError("not canonical base64")
    return data


def from_base64_or_empty(value: object) -> bytes:
    """Like `from_base64`, for an optional field that is ignored if it is malformed."""
    try:
        return from_base64(value) if isinstance(value, str) else b""
    except ValueError:
        return b""


def wireguard_text(key: bytes) -> str:
    """A key as `wg` prints it: standard base64 with padding."""
    return standard_b64encode(key).decode()


def from_wireguard_text(text: str) -> bytes:
    """Inverse of `wireguard_text`. Raises `ValueError`."""
    data = standard_b64decode(text)
    if len(data) != KEY_BYTES:
        raise ValueError("a WireGuard key has 32 bytes")
    return data


def interned(keys: frozenset[NodeKey]) -> frozenset[NodeKey]:
    """Intern a set, which saves memory when thousands of simulated nodes list the same offline members."""
    shared = _INTERNED.get(hash(keys))
    if shared is not None and shared == keys:
        return shared
    _INTERNED[hash(keys)] = keys
    return keys
