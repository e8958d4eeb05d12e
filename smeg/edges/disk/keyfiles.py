"""Reads and writes private key files: one line of standard base64, as `wg genkey` prints it.

A key is read only if no other user can read it, and never through a symlink. Errors never contain key material.
"""

from pathlib import Path

from smeg.documents.keys import Secret, from_wireguard_text, wireguard_text
from smeg.edges.disk.files import PRIVATE_FILE, read_private, store_errors, write_file
from smeg.errors import LocalError
from smeg.problems.daemon import KEY_FILE_DAMAGED

KEY_LINE_BYTES = 45
"""44 characters of base64 for 32 bytes, and the newline."""


def write_secret(path: Path, secret: Secret) -> None:
    """Write a key file of mode 0600. Raises `LocalError` (`store-failed`)."""
    write_file(path, encode_key(secret), PRIVATE_FILE)


def read_secret(path: Path) -> Secret:
    """The key, 32 bytes, from a key file that only this user can read. Raises `LocalError`: `key-file-missing`,
    `key-file-exposed`, `key-file-damaged`, `store-failed`."""
    with store_errors(f"read the key file {path}"):
        try:
            return parse_key(read_private(path))
        except FileNotFoundError:
            raise LocalError("key-file-missing", f"there is no key file {path}", "restore it from a backup") from None
        except ValueError:
            raise KEY_FILE_DAMAGED.error(f"the key file {path} is not one line of base64 with 32 bytes") from None


def encode_key(secret: Secret) -> bytes:
    return (wireguard_text(secret.reveal()) + "\n").encode()


def parse_key(line: bytes) -> Secret:
    """Only the canonical encoding is accepted, because base64 decoding tolerates many mistakes. Raises `ValueError`."""
    try:
        key = from_wireguard_text(line[:KEY_LINE_BYTES].decode("ascii").removesuffix("\n"))
    except ValueError:
        # The error below must not be chained to this one: a decoding error contains the bytes that it could not decode.
        key = b""
    if not key or encode_key(Secret(key)) != line:
        raise ValueError("it is not one line of base64 with 32 bytes")
    return Secret(key)
