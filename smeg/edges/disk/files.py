"""Writes files atomically, creates private folders, and turns file system errors into `LocalError`s.

A write creates a temporary file, fsyncs and renames it, and then fsyncs the folder, so a crash leaves the old file or
the new one.
"""

import errno
import os
import re
import shlex
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from smeg.edges.disk.volumes import undo_fs_group
from smeg.errors import LocalError
from smeg.problems.daemon import STORE_FAILED
from smeg.problems.kind import DEFAULT_REMEDY

PRIVATE_FILE = 0o600
PRIVATE_FOLDER = 0o700
_TEMPORARY_NAME = re.compile(r"\.(.+)\.[0-9a-f]{12}\.tmp")
_CREATE_FLAGS = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
_READ_FLAGS = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
_MAX_KEY_FILE_BYTES = 1024


def store_failed(action: str, error: OSError) -> LocalError:
    """The `LocalError` (`store-failed`) for a system call that failed during `action`, such as "write FILE"."""
    match error.errno:
        case errno.ENOSPC | errno.EDQUOT | errno.EFBIG:
            remedy = "full"
        case errno.EACCES | errno.EPERM:
            remedy = "forbidden"
        case errno.EROFS:
            remedy = "read_only"
        case _:
            remedy = DEFAULT_REMEDY
    return STORE_FAILED.error(f"cannot {action}: {error.strerror or type(error).__name__}", remedy)


@contextmanager
def store_errors(action: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise store_failed(action, error) from error


def is_mounted_read_only(path: Path) -> bool:
    """Whether a file is, or would be created, on a read-only mount."""
    for each in (path, *path.parents):
        with suppress(OSError):
            return bool(os.statvfs(each).f_flag & os.ST_RDONLY)
    return False


def append_suffix(path: Path, suffix: str) -> Path:
    return path.with_name(path.name + suffix)


def ensure_private_folder(path: Path) -> None:
    """Create a folder with mode 0700, or check that the existing one is private, and this user's or root's.

    Raises `LocalError`: `folder-exposed` if that check fails, and `store-failed`."""
    with store_errors(f"create the folder {path}"):
        try:
            path.mkdir(mode=PRIVATE_FOLDER, parents=True)
        except FileExistsError:
            undo_fs_group(path)  # Kubernetes opens volumes to the pod's group. No other modes are ever corrected.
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
    if status.st_mode & (stat.S_IRWXG | stat.S_IRWXO):
        mode = stat.S_IMODE(status.st_mode)
        hint = f"chmod 700 {shlex.quote(str(path))}"
        raise LocalError("folder-exposed", f"the folder {path} is accessible to other users (mode {mode:04o})", hint)


def read_private(path: Path) -> bytes:
    """The beginning of a key file. Raises `OSError`, and `LocalError` (`key-file-exposed`) if the group or others have
    any access to the file, if it belongs to another user than root or this one, or if it is not a regular file."""
    quoted = shlex.quote(str(path))
    with ExitStack() as cleanup:
        try:
            descriptor = os.open(path, _READ_FLAGS)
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
        return os.read(descriptor, _MAX_KEY_FILE_BYTES)


def _not_regular_error(path: Path) -> LocalError:
    hint = f"replace it with a file that contains the key, then run `chmod 600 {shlex.quote(str(path))}`"
    return LocalError("key-file-exposed", f"the key file {path} is not a regular file", hint)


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


def clear_archives(folder: Path) -> None:
    """Remove the unencrypted archives that interrupted backups have left in a folder. Raises `OSError`."""
    for leftover in folder.glob(".backup*.tmp"):
        leftover.unlink(missing_ok=True)


def temporary_for(path: Path) -> Path:
    """The path of a temporary file that will replace `path`. `clear_temporaries` removes it after a crash."""
    return path.with_name(f".{path.name}.{os.urandom(6).hex()}.tmp")


def remove_file(file: Path) -> None:
    """Raises `LocalError` (`store-failed`)."""
    try:
        file.unlink(missing_ok=True)
    except OSError as error:
        remedy = "read_only" if error.errno == errno.EROFS else "remove"
        raise STORE_FAILED.error(f"cannot remove {file}: {error.strerror}", remedy) from error


def write_file(path: Path, data: bytes, mode: int) -> None:
    """Atomically and durably replace the file `path` by one with this data and exactly this mode.

    Raises `LocalError` (`store-failed`). If the error comes before the rename, the old file is still there. If the last
    fsync fails, the new file is there, but may not survive a power cut, so it counts as not saved."""
    with staged_file(path, data, mode):
        pass


@contextmanager
def staged_file(path: Path, data: bytes, mode: int) -> Iterator[None]:
    """Like `write_file`, in two phases. The data is written before the block, and replaces the file after it unless the
    block raises. Only the first phase needs free space."""
    temporary = temporary_for(path)
    try:
        with store_errors(f"write {path}"):
            _remove_temporaries_of(path)
            _write_new(temporary, data, mode)
        yield
        with store_errors(f"write {path}"):
            os.replace(temporary, path)
            sync_folder(path.parent)
    finally:
        with suppress(OSError):  # It is gone after the rename. The next write removes any leftover.
            temporary.unlink()


def _remove_temporaries_of(path: Path) -> None:
    for name in os.listdir(path.parent):
        leftover = _TEMPORARY_NAME.fullmatch(name)
        if leftover and leftover[1] == path.name:
            path.with_name(name).unlink(missing_ok=True)


def _write_new(path: Path, data: bytes, mode: int) -> None:
    descriptor = os.open(path, _CREATE_FLAGS, PRIVATE_FILE)
    try:
        unwritten = memoryview(data)
        while unwritten:
            written = os.write(descriptor, unwritten)
            unwritten = unwritten[written:]
        os.fchmod(descriptor, mode)
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
