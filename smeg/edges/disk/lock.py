"""Locks a state folder with flock(2), so that only one daemon uses it.

The kernel releases the lock even after a crash, so a leftover lock file blocks nobody. The file contains the holder's
pid, for users and for `smeg/edges/system/delayed_cleanup.py`. The lock is never taken from a running process.
"""

import fcntl
import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

from smeg.edges.disk.files import PRIVATE_FILE, ensure_private_folder, store_errors
from smeg.edges.disk.state_files import LOCK
from smeg.edges.disk.symlinks import refuse_links
from smeg.errors import LocalError

LOCK_FILE = LOCK.name
_OPEN_FLAGS = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
_ATTEMPTS = 100
"""How often to retry when the file vanishes between `open` and `flock`, because its holder has just released it."""
_POLL_SECONDS = 0.05


def wait_until_unlocked(folder: Path, seconds: float, clean_up_seconds: float = 0.0) -> None:
    """Give the holder of a folder's lock `seconds` to exit, or `clean_up_seconds` if it is `smeg-node --clean-up`,
    which exits by itself. A timeout is no error here: the caller finds out when it tries to take the lock."""
    started_at = time.monotonic()
    clean_up_pid = None
    while is_locked(folder):
        pid = _read_pid(folder / LOCK_FILE)
        # A process that exits loses its command line before its lock. So the holder is recognized by its pid.
        if _is_clean_up_process(pid):
            clean_up_pid = pid
        timeout = clean_up_seconds if pid == clean_up_pid else seconds
        if time.monotonic() >= started_at + timeout:
            return
        time.sleep(_POLL_SECONDS)


def _read_pid(path: Path) -> str:
    try:
        return path.read_text().strip()
    except OSError, ValueError:
        return ""


def _is_clean_up_process(pid: str) -> bool:
    try:
        return pid.isdecimal() and b"--clean-up" in Path("/proc", pid, "cmdline").read_bytes().split(b"\0")
    except OSError:
        return False


def is_locked(folder: Path) -> bool:
    """The probe holds a free lock for an instant, so `StateLock` can fail just then. `actors/daemon.py` retries it."""
    try:
        descriptor = os.open(folder / LOCK_FILE, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except OSError:
        return False
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError:
        return True
    finally:
        os.close(descriptor)
    return False


class StateLock:
    """Holds `folder/lock` from construction to `close`.

    Raises `LocalError`: `already-running` if another process holds the lock, `store-failed`.
    """

    def __init__(self, folder: Path) -> None:
        self._path = folder / LOCK_FILE
        self._descriptor: int | None = self._acquire()
        with suppress(OSError):
            # The lock works without the pid, so a full disk must not keep the daemon from starting.
            os.ftruncate(self._descriptor, 0)
            os.pwrite(self._descriptor, f"{os.getpid()}\n".encode(), 0)

    def _acquire(self) -> int:
        for _ in range(_ATTEMPTS):
            with store_errors(f"open the lock file {self._path}"):
                descriptor = os.open(self._path, _OPEN_FLAGS, PRIVATE_FILE)
            with ExitStack() as on_failure, store_errors(f"lock {self._path}"):
                on_failure.callback(os.close, descriptor)
                try:
                    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    raise self._already_running_error(descriptor) from None
                # The last holder may have removed the file after it was opened here. Then this lock protects nothing.
                if self._is_at_path(descriptor):
                    on_failure.pop_all()
                    return descriptor
        hint = "find out which program removes it"
        raise LocalError("store-failed", f"cannot lock {self._path}: it keeps disappearing", hint)

    def _is_at_path(self, descriptor: int) -> bool:
        """Whether the path still leads to the open file."""
        try:
            return os.path.samestat(os.stat(self._path, follow_symlinks=False), os.fstat(descriptor))
        except FileNotFoundError:
            return False

    def _already_running_error(self, descriptor: int) -> LocalError:
        try:
            pid = os.pread(descriptor, 32, 0).decode("ascii", "replace").strip()
        except OSError:
            pid = ""
        folder = self._path.parent
        if not pid.isdecimal():
            hint = "stop it first, or use another state folder"
            return LocalError("already-running", f"another process uses {folder}", hint)
        hint = f"stop process {pid} first, or use another state folder"
        return LocalError("already-running", f"another smeg-node (pid {pid}) already uses {folder}", hint)

    def close(self) -> None:
        """Release the lock and remove its file. May be called again."""
        descriptor, self._descriptor = self._descriptor, None
        if descriptor is None:
            return
        with suppress(OSError):
            # The file is removed while the lock is still held. A process that locks the removed file afterwards notices
            # that the path no longer leads to it.
            if self._is_at_path(descriptor):
                self._path.unlink()
        os.close(descriptor)


def refuse_if_locked(folder: Path) -> None:
    """Raises `LocalError`: `already-running`."""
    if is_locked(folder):
        # Locking raises the error with the holder's pid, or succeeds if the holder has just exited.
        StateLock(folder).close()


@contextmanager
def early_lock(folder: Path) -> Iterator[None]:
    """Hold the lock of an existing state folder during the daemon's imports, which are slow on a busy machine.
    Otherwise the timer that a stopped daemon leaves behind could remove the interfaces that this one will adopt.
    Errors are ignored here, because the daemon takes the lock again when it loads its state, and reports them then."""
    with ExitStack() as stack:
        with suppress(LocalError):
            if os.path.isdir(folder):
                ensure_private_folder(folder)
                refuse_links(folder)
                stack.enter_context(closing(StateLock(folder)))
        yield
