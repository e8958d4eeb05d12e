"""Writes the names of members into /etc/hosts, or a file like it, and keeps the changes of other programs.

The file is changed in place, because in a container or a sandbox it is mounted by itself and cannot be replaced.
Meanwhile a lease (see fcntl(2)) keeps other programs from opening it. If a program has the file open already, writing
has to wait.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterable
from errno import EAGAIN, EFBIG, ENOSPC, EROFS
from io import FileIO
from ipaddress import IPv4Network, IPv6Network
from signal import SIGURG

from smeg.edges.system import root_helper
from smeg.edges.system.root_requests import WriteHosts
from smeg.errors import LocalError
from smeg.names.hosts_file import HostEntry, LongEntry, MeshZones, Written, own_lines, short_names_in, with_names
from smeg.problems.kind import USUAL
from smeg.problems.names import HOSTS_UNWRITTEN

_MAX_BYTES = 64 * 1024 * 1024
_REPLACED = "another program replaced the file"
BUSY_TIMEOUT = 10.0
"""Seconds to wait for programs that have the file open. Some only read it, but keep it open for long."""
_PAGE = 4096


class HostsFile:
    def __init__(self, path: str, zone: str = "smeg") -> None:
        self._path = path
        self._zone = zone
        self._meshes: dict[IPv4Network | IPv6Network, tuple[str, ...]] = {}
        self._busy_since: float | None = None
        """Since when another program has had the file open."""
        self._written: object = None
        """The names that were written last, and the state of the file after that."""
        self._own_lines: Written = frozenset()
        self.short_names: frozenset[str] = frozenset()
        """The short names of members that the file had after the last write."""

    def fingerprint(self) -> object:
        """A value that is different after each change of the file or of this host's name. If the file cannot be
        examined, the value is different each time."""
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
        long_names: Iterable[LongEntry] = (),
    ) -> bool:
        """Write exactly these names of members into the file: see `with_names`.

        Returns False if another program has the file open. Then call this again later. With `force`, the file is
        written even then. `now` is in monotonic seconds. Raises `LocalError`.
        """
        self._meshes.update(meshes)
        long_names = list(long_names)
        inputs = (list(names), frozenset(resolvable), os.uname().nodename)
        try:
            if self._written == (inputs, long_names, _fingerprint(os.stat(self._path))):
                return True
            with open(self._path, "r+b", buffering=0) as file:
                if not os.fstat(file.fileno()).st_nlink:
                    raise _failed(self._path, f"{_REPLACED}, and this service still sees the old one")
                if _take_lease(file):
                    self._busy_since = None
                else:
                    self._busy_since = now if self._busy_since is None else self._busy_since
                    if now < self._busy_since + BUSY_TIMEOUT and not force:
                        return False
                if os.fstat(file.fileno()).st_size > _MAX_BYTES:
                    raise OSError(EFBIG, os.strerror(EFBIG))
                before = file.readall()
                after = with_names(before, *inputs, self._meshes, self._zone, long_names, self._own_lines)
                _write_difference(file.fileno(), before, after)
                self.short_names, self._own_lines = short_names_in(after), own_lines(after)
                self._written = (inputs, long_names, _fingerprint(os.fstat(file.fileno())))
        except OSError as error:
            # The systemd unit makes /etc read-only except for this file. A file that replaces it is read-only, too.
            why = f"{_REPLACED}, or it is read-only" if error.errno == EROFS else error.strerror or str(error)
            raise _failed(self._path, why, is_full=error.errno == ENOSPC) from error
        return True


class _HostsFileInHelper(HostsFile):
    def write(
        self, names: Iterable[HostEntry], meshes: MeshZones, resolvable: Iterable[str] = (), now: float = 0.0,
        force: bool = False, long_names: Iterable[LongEntry] = (),
    ) -> bool:  # fmt: skip
        packed = [(label, mesh, [each.packed for each in addresses]) for label, mesh, addresses in names]
        zones = {str(network): zones for network, zones in meshes.items()}
        long = tuple((name, [each.packed for each in addresses]) for name, addresses in long_names)
        request = WriteHosts((self._path, self._zone), packed, zones, list(resolvable), force, long)
        is_written, self.short_names = root_helper.ask(request, tuple[bool, frozenset[str]])
        return is_written


hosts_file_at = root_helper.here_or_in_helper(HostsFile, _HostsFileInHelper)


def has_own_lines(path: str) -> bool:
    try:
        with open(path, "rb") as file:
            return bool(own_lines(file.read(_MAX_BYTES)))
    except OSError:
        return False


def _fingerprint(found: os.stat_result) -> tuple[int, ...]:
    """A value that is different after each change of the file."""
    return (found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns)


def _take_lease(file: FileIO) -> bool:
    """Take a lease, which keeps other programs from opening the file until it is closed. Returns False if a program has
    it open already."""
    try:
        # When another program wants to open the file, the holder of the lease gets a signal. The default, SIGIO, would
        # end this process. SIGURG does nothing.
        fcntl.fcntl(file, fcntl.F_SETSIG, SIGURG)
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
    except OSError as error:
        # Some file systems do not support leases. Then go on without one.
        return error.errno != EAGAIN
    return True


def _write_difference(file: int, before: bytes, after: bytes) -> None:
    """Write only the part of the file that differs."""
    if len(after) > len(before):
        # Write the additional bytes at the end first. If the disk is full, the rest of the file is still untouched.
        try:
            _write(file, after, len(before))
        except OSError:
            os.ftruncate(file, len(before))
            raise
    end = min(len(before), len(after))
    old, new = before[:end], after[:end]
    same = next((at for at in range(0, end, _PAGE) if old[at : at + _PAGE] != new[at : at + _PAGE]), end)
    _write(file, new, same)
    if len(after) < len(before):
        os.ftruncate(file, len(after))


def _write(file: int, content: bytes, start: int) -> None:
    view = memoryview(content)
    while start < len(view):
        written = os.pwrite(file, view[start:], start)
        if not written:
            raise OSError(ENOSPC, os.strerror(ENOSPC))
        start += written


def _failed(path: str, why: str, is_full: bool = False) -> LocalError:
    remedy = "full" if is_full else USUAL if os.path.exists(path) else "missing"
    return HOSTS_UNWRITTEN.error(f"cannot write the names of members to {path}: {why}", remedy)
