"""Keeps room in the kernel's connection tracking table, and reports a nearly full one.

smegmesh's nftables tables turn on conntrack for all traffic of the host, and the kernel drops new connections while the
table is full. Its default limit follows the host's memory, and is about 8,000 entries with 1 GB. A raised limit stays
until the next boot: the connections outlive the daemon, and might not fit under the former one.
"""

import stat
from collections.abc import Callable
from pathlib import Path

from smeg.edges.system.sysctls import read_kernel_file
from smeg.errors import Problem
from smeg.problems.host import CONNTRACK_FULL

MIN_ENTRIES = 65_536
"""The kernel's own default with more than 1 GB. An entry takes about 300 bytes, and only while it is in use."""
NEARLY_FULL = 0.9
HAS_ROOM_AGAIN = 0.8
"""The shares of the limit at which the problem begins and ends."""
MIN_CHECK_SECONDS = 2.0
"""The least time between two checks."""
_SYSCTLS = Path("/proc/sys/net/netfilter")


class ConntrackTable:
    """`on_change` is called with a sysctl's path below /proc/sys/net, its old and its new value, and `on_failure` once
    with each distinct error. Writing needs only the capability NET_ADMIN, which an unprivileged daemon keeps."""

    def __init__(
        self, on_change: Callable[[str, str, str], None], on_failure: Callable[[str], None], folder: Path = _SYSCTLS
    ) -> None:
        self.problems: list[Problem] = []
        self._on_change = on_change
        self._on_failure = on_failure
        self._folder = folder
        self._failure = ""
        self._next_check_at = 0.0

    def check(self, is_in_use: bool, now: float) -> None:
        """`is_in_use` says that smegmesh has an nftables table. This asks for no wake-up, and relies on the actor's."""
        if not is_in_use:
            self.problems = []
            return
        if now < self._next_check_at:
            return
        self._next_check_at = now + MIN_CHECK_SECONDS

        # 0 means no limit, or that no table has loaded the module yet.
        limit = self._read("max")
        if 0 < limit < MIN_ENTRIES:
            self._raise_limit()
            limit = self._read("max")

        count = self._read("count")
        threshold = HAS_ROOM_AGAIN if self.problems else NEARLY_FULL
        is_nearly_full = limit > 0 and count >= threshold * limit
        self.problems = [_nearly_full_problem(limit)] if is_nearly_full else []

    def _raise_limit(self) -> None:
        try:
            if self._is_initial_namespace():
                # The hash table does not grow by itself, and the kernel drops a connection whose chain is too long.
                self._raise("buckets")
                self._raise("max")
        except OSError as error:
            failure = f"cannot write to {self._folder}: {error.strerror}"
            if failure != self._failure:
                self._failure = failure
                self._on_failure(failure)

    def _is_initial_namespace(self) -> bool:
        """The limit is that of the whole machine, so a container leaves it alone, even where it could write it (before
        Linux 5.12). The number of buckets has always been read-only there."""
        return bool(self._path("buckets").stat().st_mode & stat.S_IWUSR)

    def _raise(self, name: str) -> None:
        present = self._read(name)
        if 0 < present < MIN_ENTRIES:
            path = self._path(name)
            path.write_text(str(MIN_ENTRIES))
            self._on_change(f"{_SYSCTLS.name}/{path.name}", str(present), str(MIN_ENTRIES))

    def _read(self, name: str) -> int:
        return int(read_kernel_file(self._path(name)) or 0)

    def _path(self, name: str) -> Path:
        return self._folder / f"nf_conntrack_{name}"


def _nearly_full_problem(limit: int) -> Problem:
    message = f"the conntrack table is near its limit of {limit:,} entries, at which the kernel drops new connections"
    return CONNTRACK_FULL.problem(message, entries=max(2 * limit, MIN_ENTRIES))
