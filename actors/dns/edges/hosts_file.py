"""Maintains the members' entries in /etc/hosts (or a file like it), preserving all other lines.

The file is edited in place, because in a container or sandbox it is a bind mount and cannot be replaced. A write lease
(fcntl(2)) keeps other processes from opening it meanwhile. If one already has it open, the write is postponed. Every
name lookup of the host waits for the lease, so the new contents are computed first, and then compared and swapped.
"""

import fcntl
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from errno import EAGAIN, EFBIG, ENOSPC, EROFS
from io import FileIO
from signal import SIGURG
from typing import NamedTuple

from actors.dns.hosts_file import (
    FqdnEntry,
    HostEntry,
    MeshZones,
    OwnPairs,
    own_pairs,
    removed_from_unmarked_lines,
    short_names_in,
    with_names,
)
from smeg.edges.system import root_helper
from smeg.edges.system.root_requests import WriteHosts
from smeg.errors import LocalError
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.problems.names import HOSTS_FILE_UNWRITABLE
from smeg.util.prefixes import Network

_MAX_BYTES = 64 * 1024 * 1024
_REPLACED_REASON = "another program replaced the file"
BUSY_TIMEOUT = 10.0
"""Seconds after which the file is written without a lease. Some readers keep it open for a long time."""
_PAGE = 4096
_FORCED_ATTEMPTS = 3


class _Inputs(NamedTuple):
    """What one call of `HostsFile.write` asks for. The fields are arguments of `with_names`."""

    names: list[HostEntry]
    resolvable: frozenset[str]
    hostname: str
    long_names: list[FqdnEntry]


class HostsFile:
    """Edits one hosts file. It remembers its last write, to skip a repetition and to recognise its own lines."""

    def __init__(self, path: str, zone: str = "smeg") -> None:
        self._path = path
        self._zone = zone
        self._all_meshes: dict[Network, tuple[str, ...]] = {}
        """Every mesh ever passed to `write`, so that lines of meshes that this node has left are recognised."""
        self._busy_since: float | None = None
        """Since when the lease has been refused. None if the last attempt got it."""
        self._last_write: tuple[_Inputs, tuple[int, ...]] | None = None
        """The inputs of the last write and the file's fingerprint after it, for skipping redundant writes."""
        self._own_lines: OwnPairs = frozenset()
        """The address and FQDN of each line that this daemon wrote last."""
        self.short_names: frozenset[str] = frozenset()
        """The members' single-label names in the file after the last write."""
        self._removals: list[str] = []

    def take_removals(self) -> list[str]:
        """The names removed from lines without the daemon's comment since the last call, each as `ADDRESS NAME`."""
        removals, self._removals = self._removals, []
        return removals

    def fingerprint(self) -> object:
        """An opaque value that changes with the file or the hostname, and on every call if stat(2) fails."""
        try:
            return _fingerprint(os.stat(self._path)), os.uname().nodename
        except OSError:
            return object()

    def write(
        self,
        names: Iterable[HostEntry],
        meshes: MeshZones,
        resolvable: Iterable[str] = (),
        now: float = 0.0,
        force: bool = False,
        long_names: Iterable[FqdnEntry] = (),
    ) -> bool:
        """Replace the members' entries with `names` and `long_names` (FQDNs without a single-label alias).

        Labels in `resolvable` get no single-label alias, because the host's resolver already knows them. Returns False
        if another process has the file open, or keeps changing it. The caller then retries, and must pass the monotonic
        time as `now` for `BUSY_TIMEOUT` to expire. With `force`, which is for the caller's last attempt and needs no
        `now`, an open file is written anyway. Raises `LocalError`.
        """
        self._all_meshes.update(meshes)
        inputs = _Inputs(list(names), frozenset(resolvable), os.uname().nodename, list(long_names))
        try:
            if self._last_write == (inputs, _fingerprint(os.stat(self._path))):
                return True
            attempts = _FORCED_ATTEMPTS if force else 1
            return any(self._try_rewrite(inputs, now, force) for _ in range(attempts))
        except OSError as error:
            reason = error.strerror or str(error)
            if error.errno == EROFS:
                # The systemd unit makes /etc read-only except for this file. A file that replaces it is read-only, too.
                reason = f"{_REPLACED_REASON}, or it is read-only"
            raise _write_error(self._path, reason, is_full=error.errno == ENOSPC) from error

    def _try_rewrite(self, inputs: _Inputs, now: float, force: bool) -> bool:
        """One compare-and-swap. Returns False if the file is busy, or has changed since it was read."""
        with self._open() as file:
            old = _read(file)
        new = with_names(old, **inputs._asdict(), meshes=self._all_meshes, zone=self._zone, written=self._own_lines)

        with self._open() as file:
            may_write = self._may_write(file, now)  # Takes the lease, so it is called even with `force`.
            if not may_write and not force:
                return False
            if _read(file) != old:
                return False
            _write_difference(file.fileno(), old, new)
            self._last_write = inputs, _fingerprint(os.fstat(file.fileno()))

        self.short_names = short_names_in(new)
        self._own_lines = own_pairs(new)
        self._removals += removed_from_unmarked_lines(old, new)
        return True

    @contextmanager
    def _open(self) -> Iterator[FileIO]:
        with open(self._path, "r+b", buffering=0) as file:
            is_deleted = os.fstat(file.fileno()).st_nlink == 0
            if is_deleted:
                raise _write_error(self._path, f"{_REPLACED_REASON}, and this service still sees the old one")
            yield file

    def _may_write(self, file: FileIO, now: float) -> bool:
        """Take the lease. Returns whether that has worked, or has failed for `BUSY_TIMEOUT`."""
        if _try_take_lease(file):
            self._busy_since = None
            return True
        if self._busy_since is None:
            self._busy_since = now
        return now >= self._busy_since + BUSY_TIMEOUT


class _HostsFileInHelper(HostsFile):
    """Has the root helper, the daemon's privileged process, write the file. It uses its own clock instead of `now`."""

    def write(
        self,
        names: Iterable[HostEntry],
        meshes: MeshZones,
        resolvable: Iterable[str] = (),
        now: float = 0.0,
        force: bool = False,
        long_names: Iterable[FqdnEntry] = (),
    ) -> bool:
        packed = [(label, mesh, [each.packed for each in addresses]) for label, mesh, addresses in names]
        zones = {str(network): mesh_zones for network, mesh_zones in meshes.items()}
        fqdns = tuple((name, [each.packed for each in addresses]) for name, addresses in long_names)
        file = self._path, self._zone
        request = WriteHosts(file, packed, zones, resolvable=list(resolvable), last=force, long_names=fqdns)
        is_written, self.short_names, removals = root_helper.ask(request, tuple[bool, frozenset[str], list[str]])
        self._removals += removals
        return is_written


hosts_file_at = root_helper.here_or_in_helper(HostsFile, _HostsFileInHelper)


def has_own_lines(path: str) -> bool:
    try:
        with open(path, "rb") as file:
            return bool(own_pairs(file.read(_MAX_BYTES)))
    except OSError:
        return False


def _read(file: FileIO) -> bytes:
    if os.fstat(file.fileno()).st_size > _MAX_BYTES:
        raise OSError(EFBIG, os.strerror(EFBIG))
    return file.readall()


def _fingerprint(status: os.stat_result) -> tuple[int, ...]:
    return (status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)


def _try_take_lease(file: FileIO) -> bool:
    """Take a write lease, which lasts until the file is closed. Returns False if another process has the file open."""
    try:
        # A lease break is signalled with SIGIO, which would kill this process. SIGURG is ignored by default.
        fcntl.fcntl(file, fcntl.F_SETSIG, SIGURG)
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
    except OSError as error:
        # Some file systems do not support leases. Then go on without one.
        return error.errno != EAGAIN
    return True


def _write_difference(file: int, before: bytes, after: bytes) -> None:
    """Change the file's contents from `before` to `after`, starting at the first page that differs."""
    if len(after) > len(before):
        # Write the additional bytes at the end first. If the disk is full, the rest of the file is still untouched.
        try:
            _write(file, after, len(before))
        except OSError:
            os.ftruncate(file, len(before))
            raise

    end = min(len(before), len(after))
    old = before[:end]
    new = after[:end]
    changed_pages = (at for at in range(0, end, _PAGE) if old[at : at + _PAGE] != new[at : at + _PAGE])
    first_change = next(changed_pages, end)
    _write(file, new, first_change)

    if len(after) < len(before):
        os.ftruncate(file, len(after))


def _write(file: int, content: bytes, start: int) -> None:
    view = memoryview(content)
    while start < len(view):
        written = os.pwrite(file, view[start:], start)
        if not written:
            raise OSError(ENOSPC, os.strerror(ENOSPC))
        start += written


def _write_error(path: str, reason: str, is_full: bool = False) -> LocalError:
    message = f"cannot write the names of members to {path}: {reason}"
    if is_full:
        return HOSTS_FILE_UNWRITABLE.error(message, "full")
    return HOSTS_FILE_UNWRITABLE.error(message, DEFAULT_REMEDY if os.path.exists(path) else "missing")
