"""Encrypts a backup with a passphrase, using scrypt (RFC 7914) and ChaCha20-Poly1305 (RFC 8439).

The format is an ASCII header line with the version and the scrypt parameters, the nonce, the ciphertext, and a BLAKE2b
digest. The digest distinguishes a damaged file from a wrong passphrase.

The plaintext is the content as a zlib stream, and then the supplement. So no content can pass for a supplement.
"""

import os
import re
import zlib
from hashlib import blake2b
from typing import NamedTuple
from unicodedata import normalize

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from smeg.documents.keys import KEY_BYTES, Secret
from smeg.errors import LocalError

VERSION = 1
COST = 2**16
BLOCKS = 8
PARALLEL = 2
"""scrypt's N, r and p. A derivation takes half a second and 64 MiB, which even a small router has."""
_MAX_MEMORY = 2**30
"""The most memory that a file's scrypt parameters may require, in bytes."""
_MAX_PARALLEL = 16
_DIGEST_BYTES = 32
_SALT_BYTES = 16
_NONCE_BYTES = 12
_HEADER = re.compile(rb"smegmesh backup (\d{1,9})\b([^\n]{0,200})\n")
_SCRYPT_PARAMETERS = re.compile(rb" scrypt (\d{1,10}) (\d{1,4}) (\d{1,4}) ([0-9a-f]{32})")


class Unsealed(NamedTuple):
    content: bytes
    supplement: bytes


def seal(content: bytes, passphrase: Secret, supplement: bytes = b"") -> bytes:
    """`passphrase` is UTF-8."""
    salt = os.urandom(_SALT_BYTES)
    nonce = os.urandom(_NONCE_BYTES)
    header = f"smegmesh backup {VERSION} scrypt {COST} {BLOCKS} {PARALLEL} {salt.hex()}\n".encode()
    key = _derive_key(passphrase, salt, COST, BLOCKS, PARALLEL)
    sealed = header + nonce + ChaCha20Poly1305(key).encrypt(nonce, zlib.compress(content) + supplement, header)
    return sealed + _digest(sealed)


def unseal(sealed: bytes, passphrase: Secret) -> bytes:
    """Like `unseal_all`, for the content alone."""
    return unseal_all(sealed, passphrase).content


def unseal_all(sealed: bytes, passphrase: Secret) -> Unsealed:
    """The inverse of `seal`. Raises the `LocalError`s of `check_integrity`, and `wrong-passphrase`."""
    check_integrity(sealed)
    header = _HEADER.match(sealed)
    parameters = _SCRYPT_PARAMETERS.fullmatch(header[2]) if header is not None else None
    if header is None or parameters is None:
        raise _damaged_error()

    cost = int(parameters[1])
    blocks = int(parameters[2])
    parallel = int(parameters[3])
    salt = bytes.fromhex(parameters[4].decode())
    body = sealed[header.end() : -_DIGEST_BYTES]
    nonce = body[:_NONCE_BYTES]
    encrypted = body[_NONCE_BYTES:]
    if not encrypted or not _are_valid_scrypt_parameters(cost, blocks, parallel):
        raise _damaged_error()

    key = _derive_key(passphrase, salt, cost, blocks, parallel)
    try:
        plaintext = ChaCha20Poly1305(key).decrypt(nonce, encrypted, header[0])
    except InvalidTag:
        raise LocalError("wrong-passphrase", "wrong passphrase", "try again") from None
    stream = zlib.decompressobj()
    return Unsealed(stream.decompress(plaintext), stream.unused_data)


def check_integrity(sealed: bytes) -> None:
    """Check that this is a complete backup in a supported format, before anybody types a passphrase.

    Raises the `LocalError`s of `check_header`, and `backup-damaged`."""
    check_header(sealed)
    if _digest(sealed[:-_DIGEST_BYTES]) != sealed[-_DIGEST_BYTES:]:
        raise _damaged_error()


def check_header(beginning: bytes) -> None:
    """Raises `LocalError`: `not-a-backup`, `backup-newer`."""
    header = _HEADER.match(beginning)
    if header is None:
        raise LocalError("not-a-backup", "this is not a smegmesh backup", "give a file from `smeg-cli backup`")
    if int(header[1]) > VERSION:
        raise LocalError("backup-newer", "this backup is from a newer smegmesh", "install that version, then try again")


def _are_valid_scrypt_parameters(cost: int, blocks: int, parallel: int) -> bool:
    is_power_of_two = cost.bit_count() == 1
    is_valid_cost = is_power_of_two and 1 < cost.bit_length() <= 16 * blocks  # RFC 7914, section 2.
    memory_bytes = 128 * blocks * cost  # RFC 7914, section 5.
    return is_valid_cost and 0 < memory_bytes <= _MAX_MEMORY and 0 < parallel <= _MAX_PARALLEL


def _damaged_error() -> LocalError:
    return LocalError("backup-damaged", "this backup is damaged or incomplete", "use another copy")


def _derive_key(passphrase: Secret, salt: bytes, cost: int, blocks: int, parallel: int) -> bytes:
    # Keyboards compose accented letters in different ways. The key must be the same for all of them.
    normalized = normalize("NFC", passphrase.reveal().decode("utf-8", "surrogateescape"))
    scrypt = Scrypt(salt=salt, length=KEY_BYTES, n=cost, r=blocks, p=parallel)
    return scrypt.derive(normalized.encode("utf-8", "surrogateescape"))


def _digest(sealed: bytes) -> bytes:
    return blake2b(sealed, digest_size=_DIGEST_BYTES).digest()
