"""Encrypts a join token under the six words of a long code. Anybody may fetch the result, the code's *box*.

A box is a random salt, followed by a NaCl secretbox whose key is Argon2id of the words. The words have 48 bits, and the
token expires after ten minutes. The cost is fixed, so that a server cannot choose it.
"""

from contextlib import suppress

from nacl.exceptions import CryptoError
from nacl.pwhash import argon2id
from nacl.secret import SecretBox

from smeg.documents.keys import Entropy
from smeg.errors import LocalError

_PASSES = 3
_MEMORY_BYTES = 64 * 1024 * 1024
_NONCE = bytes(SecretBox.NONCE_SIZE)  # Each key is used once.


def seal_box(token: str, words: str, entropy: Entropy) -> bytes:
    """Raises `LocalError`."""
    salt = entropy(argon2id.SALTBYTES)
    return salt + _secret_box(words, salt).encrypt(token.encode(), _NONCE).ciphertext


def open_box(box: bytes, words: str) -> str | None:
    """The token, or None if the box is not for these words. Raises `LocalError`."""
    salt = box[: argon2id.SALTBYTES]
    ciphertext = box[argon2id.SALTBYTES :]
    if ciphertext:
        with suppress(CryptoError):
            return _secret_box(words, salt).decrypt(ciphertext, _NONCE).decode("ascii", "replace")
    return None


def _secret_box(words: str, salt: bytes) -> SecretBox:
    try:
        return SecretBox(argon2id.kdf(SecretBox.KEY_SIZE, words.encode(), salt, _PASSES, _MEMORY_BYTES))
    except CryptoError as error:
        message = f"cannot derive the key of the code, which needs {_MEMORY_BYTES >> 20} MiB of memory: {error}"
        raise LocalError("code-failed", message, "use a token from `smeg-cli invite --output FILE`") from error
