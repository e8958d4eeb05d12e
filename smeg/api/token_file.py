"""Reads the API's bearer token from a private file, which is created on the first start."""

import os
import re
import secrets
import shlex
import stat
from pathlib import Path

from smeg.documents.keys import Secret
from smeg.edges.system.user_files import PRIVATE, new_file
from smeg.errors import LocalError

_TOKEN_PATTERN = re.compile(r"[\x21-\x7e]{32,512}")
_OPEN_FLAGS = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC


def read_or_create_token(path: Path) -> Secret:
    """The token in the file. If the file does not exist, it is created with 256 random bits.

    Raises `LocalError`: `token-file-exposed`, `token-file-damaged`, `token-file-unreadable`, `file-failed`.
    """
    try:
        descriptor = os.open(path, _OPEN_FLAGS)
    except FileNotFoundError:
        return _create(path)
    except OSError as error:
        message = f"cannot read {path}: {error.strerror}"
        raise LocalError("token-file-unreadable", message, "choose another file with --token-file") from None
    try:
        return Secret(_read(path, descriptor))
    finally:
        os.close(descriptor)


def _read(path: Path, descriptor: int) -> bytes:
    status = os.fstat(descriptor)
    quoted = shlex.quote(str(path))
    mode = stat.S_IMODE(status.st_mode)
    if not stat.S_ISREG(status.st_mode) or status.st_uid not in (0, os.geteuid()):
        message = f"{path} is not a regular file that this user owns"
        raise LocalError("token-file-exposed", message, "choose another file with --token-file")
    if mode & 0o077:
        message = f"{path} is accessible to other users (mode {mode:04o}), who may know the token"
        raise LocalError("token-file-exposed", message, f"run `rm {quoted}`; the next start creates a new one")
    text = os.read(descriptor, 1024).decode("ascii", "replace").strip()
    if not _TOKEN_PATTERN.fullmatch(text):
        message = f"{path} does not contain one line of 32 to 512 characters"
        raise LocalError("token-file-damaged", message, f"run `rm {quoted}`; the next start creates a new one")
    return text.encode()


def _create(path: Path) -> Secret:
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        message = f"cannot create the folder {path.parent}: {error.strerror}"
        raise LocalError("file-failed", message, "choose another file with --token-file") from None
    token = secrets.token_urlsafe(32)
    with new_file(path, PRIVATE, for_sudo_user=False) as write:
        write(f"{token}\n")
    return Secret(token.encode())
