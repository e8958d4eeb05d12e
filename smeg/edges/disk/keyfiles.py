"""Reads and writes private key files: one line of standard base64, as `wg genkey` prints it.

A key is read only if no other user can read it, and never through a symlink. Errors never contain key material.
"""

from __future__ import annotations

import errno
import os
import shlex
import stat
from contextlib import ExitStack
from pathlib import Path

from smeg.documents.keys import Secret, from_wireguard_text, wireguard_text
from smeg.edges.disk.files import PRIVATE_FILE, store_errors, write_file
from smeg.errors import LocalError
from smeg.problems.daemon import KEY_FILE_DAMAGED

KEY_LINE_BYTES = 45
"""44 characters of base64 for 32 bytes, and the newline."""
_READ_FLAGS = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC


def write_secret(path: Path, secret: Secret) -> None:
    """Write a key file of mode 0600. Raises `LocalError` (`store-failed`)."""
    write_file(path, (wireguard_text(secret.reveal()) + "\n").encode(), PRIVATE_FILE)


def read_secret(path: Path) -> Secret:
    """The key, 32 bytes, from a key file that only this user can read. Raises `LocalError`:

    - `key-file-missing`
    - `key-file-exposed` if the group or others have any access to the file, if it belongs to another user than root or
      this one, or if it is not a regular file
    - `key-file-damaged` if it is not one line of base64 with 32 bytes
    - `store-failed`
    """
    quoted = shlex.quote(str(path))
    with ExitStack() as cleanup, store_errors(f"read the key file {path}"):
        try:
            descriptor = os.open(path, _READ_FLAGS)
        except FileNotFoundError:
            raise LocalError("key-file-missing", f"there is no key file {path}", "restore it from a backup") from None
        except OSError as error:
            if error.errno in (errno.ELOOP, errno.ENXIO):  # A symlink, or a socket.
                raise _not_regular_error(path) from None
            raise
        cleanup.callback(os.close, descriptor)
        status = os.fstat(descriptor)
        if not stat.S_ISREG(status.st_mode):
            raise _not_regular_error(path)
        if status.st_uid not in (0, os.geteuid()):
            hint = f"run `chown {os.geteuid()} {quoted} && chmod 600 {quoted}`"
            raise LocalError("key-file-exposed", f"the key file {path} belongs to user {status.st_uid}", hint)
        if status.st_mode & (stat.S_IRWXG | stat.S_IRWXO):
            mode = stat.S_IMODE(status.st_mode)
            message = f"the key file {path} is accessible to other users (mode {mode:04o})"
            raise LocalError("key-file-exposed", message, f"chmod 600 {quoted}")
        return _parse_key(path, os.read(descriptor, KEY_LINE_BYTES + 1))


def _parse_key(path: Path, line: bytes) -> Secret:
    """Decode a key file. Only the canonical encoding is accepted, because base64 decoding tolerates many mistakes."""
    try:
        key = from_wireguard_text(line.decode("ascii").removesuffix("\n"))
    except ValueError:
        # The error below must not be chained to this one: a decoding error contains the bytes that it could not decode.
        key = b""
    if not key or (wireguard_text(key) + "\n").encode() != line:
        raise KEY_FILE_DAMAGED.error(f"the key file {path} is not one line of base64 with 32 bytes")
    return Secret(key)


def _not_regular_error(path: Path) -> LocalError:
    hint = f"replace it with a file that contains the key, then run `chmod 600 {shlex.quote(str(path))}`"
    return LocalError("key-file-exposed", f"the key file {path} is not a regular file", hint)
