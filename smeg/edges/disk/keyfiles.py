"""Writes files atomically, removes them, and reads and writes private key files.

A write creates a temporary file, fsyncs and renames it, and then fsyncs the folder, so a crash leaves the old file or
the new one. If any step fails, the file counts as not saved, and an error is raised.

A key file is one line of standard base64, as `wg genkey` prints it. It is read only if no other user can read it. This
module never follows a symlink to a key, fixes modes only on a Kubernetes volume (`volumes.py`), and never puts key
material into an error.
"""

from __future__ import annotations

import errno
import os
import re
import shlex
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from smeg.documents.keys import Secret, from_wireguard_text, wireguard_text
from smeg.edges.disk.volumes import undo_fs_group
from smeg.errors import LocalError
from smeg.problems.daemon import KEY_FILE_DAMAGED, STORE_FAILED
from smeg.problems.kind import DEFAULT_REMEDY

KEY_LINE_BYTES = 45
"""44 characters of base64 for 32 bytes, and the newline."""
PRIVATE_FILE = 0o600
PRIVATE_FOLDER = 0o700
_GROUP_AND_OTHERS = 0o077
_TEMPORARY_NAME = re.compile(r"\.(.+)\.[0-9a-f]{12}\.tmp")
_READ_FLAGS = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
_CREATE_FLAGS = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC


def store_failed(action: str, error: OSError) -> LocalError:
    """The `LocalError` (`store-failed`) for a system call that failed during `action`, such as "write FILE"."""
    match error.errno:
        case errno.ENOSPC | errno.EDQUOT | errno.EFBIG:
            remedy = "full"
        case errno.EACCES | errno.EPERM | errno.EROFS:
            remedy = "forbidden"
        case _:
            remedy = DEFAULT_REMEDY
    return STORE_FAILED.error(f"cannot {action}: {error.strerror or type(error).__name__}", remedy)


@contextmanager
def store_errors(action: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise store_failed(action, error) from error


def append_suffix(path: Path, suffix: str) -> Path:
    return path.with_name(path.name + suffix)


def ensure_private_folder(path: Path) -> None:
    """Create a folder with mode 0700, or check that the existing one is private, and this user's or root's.

    Raises `LocalError`: `folder-exposed` if that check fails, and `store-failed`."""
    with store_errors(f"create the folder {path}"):
        try:
            path.mkdir(mode=PRIVATE_FOLDER, parents=True)
        except FileExistsError:
            undo_fs_group(path)
            status = path.stat()
        else:
            sync_folder(path.parent)
            return
    if not stat.S_ISDIR(status.st_mode):
        raise STORE_FAILED.error(f"{path} is not a folder", "no_folder")
    if path.is_symlink() and path.lstat().st_uid not in (0, os.geteuid()):
        raise LocalError("folder-exposed", f"{path} is a link that another user has made", "remove it")
    if status.st_uid not in (0, os.geteuid()):
        hint = f"chown {os.geteuid()} {shlex.quote(str(path))}"
        raise LocalError("folder-exposed", f"the folder {path} belongs to user {status.st_uid}", hint)
    if status.st_mode & _GROUP_AND_OTHERS:
        mode = stat.S_IMODE(status.st_mode)
        hint = f"chmod 700 {shlex.quote(str(path))}"
        raise LocalError("folder-exposed", f"the folder {path} is accessible to other users (mode {mode:04o})", hint)


def sync_folder(path: Path) -> None:
    """fsync a folder, to make its entries durable. Raises `OSError`."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def clear_temporaries(folder: Path) -> None:
    """Remove the temporary files that interrupted writes have left in a folder. Raises `OSError`."""
    for name in os.listdir(folder):
        if _TEMPORARY_NAME.fullmatch(name):
            (folder / name).unlink(missing_ok=True)


def temporary_for(path: Path) -> Path:
    """The path of a temporary file that will replace `path`. `clear_temporaries` removes it after a crash."""
    return path.with_name(f".{path.name}.{os.urandom(6).hex()}.tmp")


def remove_file(file: Path) -> None:
    """Raises `LocalError` (`store-failed`)."""
    try:
        file.unlink(missing_ok=True)
    except OSError as error:
        raise STORE_FAILED.error(f"cannot remove {file}: {error.strerror}", "remove") from error


def write_file(path: Path, data: bytes, mode: int) -> None:
    """Atomically and durably replace the file `path` by one with this data and exactly this mode.

    Raises `LocalError` (`store-failed`). If the error comes before the rename, the old file is still there. If the last
    fsync fails, the new file is there, but may not survive a power cut, so it counts as not saved."""
    temporary = temporary_for(path)
    try:
        for name in os.listdir(path.parent):
            leftover = _TEMPORARY_NAME.fullmatch(name)
            if leftover and leftover[1] == path.name:
                path.with_name(name).unlink(missing_ok=True)
        descriptor = os.open(temporary, _CREATE_FLAGS, PRIVATE_FILE)
        try:
            unwritten = memoryview(data)
            while unwritten:
                unwritten = unwritten[os.write(descriptor, unwritten) :]
            os.fchmod(descriptor, mode)
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
        os.replace(temporary, path)
        sync_folder(path.parent)
    except OSError as error:
        raise store_failed(f"write {path}", error) from error
    finally:
        with suppress(OSError):
            temporary.unlink()


def write_secret(path: Path, secret: Secret) -> None:
    """Write a key file of mode 0600. Raises `LocalError` (`store-failed`)."""
    write_file(path, (wireguard_text(secret.reveal()) + "\n").encode(), PRIVATE_FILE)


def read_secret(path: Path) -> Secret:
    """The key, 32 bytes, from a key file that only this user can read.

    Raises `LocalError`:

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
            if error.errno in (errno.ELOOP, errno.ENXIO):
                raise _not_regular_error(path) from None
            raise
        cleanup.callback(os.close, descriptor)
        status = os.fstat(descriptor)
        if not stat.S_ISREG(status.st_mode):
            raise _not_regular_error(path)
        if status.st_uid not in (0, os.geteuid()):
            hint = f"run `chown {os.geteuid()} {quoted} && chmod 600 {quoted}`"
            raise LocalError("key-file-exposed", f"the key file {path} belongs to user {status.st_uid}", hint)
        if status.st_mode & _GROUP_AND_OTHERS:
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
