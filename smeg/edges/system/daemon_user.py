"""Drops privileges to the daemon's user, and lets root safely use that user's files.

Root never trusts or loads what that user can write: a symlink in the state folder could lead to any file of the host.
So root leaves such work to a child process that has dropped to that user.
"""

import ctypes
import os
import pwd
import re
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from msgspec import DecodeError, msgpack

from smeg.edges.system.sysctls import read_kernel_file
from smeg.errors import LocalError, Problem, SmegError
from smeg.util.default_paths import config_files

USER_NAME = "smeg-node"
TMPFS_FOLDER = Path("/run", USER_NAME)
"""A tmpfs folder in which the user can write even while the disk is full."""
CAPABILITIES = {"NET_ADMIN": 12, "NET_RAW": 13, "NET_BIND_SERVICE": 10}
"""The capabilities that the daemon keeps, with their numbers in linux/capability.h."""
_CAPABILITY_VERSION = 0x20080522
_MAX_CAPABILITIES = 64
# From linux/prctl.h.
_SET_DUMPABLE = 4
_SET_KEEPCAPS = 8
_CAPBSET_READ = 23
_CAPBSET_DROP = 24
_SET_NO_NEW_PRIVS = 38
_CAP_AMBIENT = 47
_CAP_AMBIENT_RAISE = 2


class User(NamedTuple):
    uid: int
    gid: int


def daemon_user() -> User | None:
    """None if the user does not exist, or has root's id."""
    try:
        entry = pwd.getpwnam(USER_NAME)
    except KeyError:
        return None
    return User(entry.pw_uid, entry.pw_gid) if entry.pw_uid else None


def is_daemon_user(uid: int) -> bool:
    user = daemon_user()
    return user is not None and user.uid == uid


def belongs_to_daemon(path: Path) -> bool:
    """Whether the daemon's user owns this file, or a folder or link on the path to it."""
    user = daemon_user()
    if user is None:
        return False
    for component in traversed_paths(path, seen_links=set()):
        # A path that this process cannot look up is harmless, because the process cannot open it either.
        with suppress(FileNotFoundError, NotADirectoryError, PermissionError):
            if component.lstat().st_uid == user.uid:
                return True
    return False


def traversed_paths(path: Path, seen_links: set[Path]) -> Iterator[Path]:
    """Each folder, link and file that a lookup of `path` passes. Links in `seen_links` are not followed again."""
    for component in (*reversed(path.absolute().parents), path.absolute()):
        yield component
        if not os.path.islink(component):
            continue
        link = component.parent.resolve() / component.name
        if link not in seen_links:
            seen_links.add(link)
            yield from traversed_paths(link.parent / link.readlink(), seen_links)


def trusted_config_files(root: bool) -> tuple[Path, ...]:
    """`config_files`, without the file in the state folder if the daemon's user could have written that file."""
    default, *others = config_files(root, os.environ)
    return default, *(file for file in others if not belongs_to_daemon(file))


def own_capabilities(numbers: Mapping[str, int]) -> list[str]:
    """Those of the capabilities in `numbers` that are in this process's effective set."""
    found = re.search(r"^CapEff:\s*(\w+)", read_kernel_file("/proc/self/status"), re.MULTILINE)
    if found is None:
        return []
    effective_mask = int(found[1], 16)
    return [name for name, number in numbers.items() if effective_mask & (1 << number)]


def drop_privileges(user: User) -> None:
    """Drop root permanently, and keep those of `CAPABILITIES` that this process has. Child processes inherit them as
    ambient capabilities. The process must have only one thread. Raises `OSError`."""
    libc = ctypes.CDLL(None, use_errno=True)

    def check(result: int) -> None:
        if result < 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))

    def prctl(option: int, first: int, second: int = 0) -> int:
        return int(libc.prctl(option, *map(ctypes.c_ulong, (first, second, 0, 0))))

    # Give up all other capabilities for good.
    bounding_set = {number for number in range(_MAX_CAPABILITIES) if prctl(_CAPBSET_READ, number) == 1}
    kept = bounding_set & set(CAPABILITIES.values())
    for number in bounding_set - kept:
        check(prctl(_CAPBSET_DROP, number))
    check(prctl(_SET_NO_NEW_PRIVS, 1))

    # Become the user. Without KEEPCAPS, that would clear the permitted set.
    check(prctl(_SET_KEEPCAPS, 1))
    os.setgroups([])
    os.setresgid(user.gid, user.gid, user.gid)
    os.setresuid(user.uid, user.uid, user.uid)
    check(prctl(_SET_DUMPABLE, 0))

    # Enable the kept capabilities with capset(2), and pass them on to child processes.
    mask = sum(1 << number for number in kept)
    header = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION, 0)  # The pid 0 means this thread.
    sets = (ctypes.c_uint32 * 6)(mask, mask, mask)  # Effective, permitted and inheritable. Their upper halves stay 0.
    check(libc.capset(header, sets))
    for number in kept:
        check(prctl(_CAP_AMBIENT, _CAP_AMBIENT_RAISE, number))


def as_owner[T](path: Path, work: Callable[[], T], result: type[T]) -> T:
    """Call `work`, as the daemon's user if the path belongs to that user: see `as_user`."""
    user = daemon_user()
    if user is not None and belongs_to_daemon(path):
        return as_user(user, work, result)
    return work()


def as_user[T](user: User, work: Callable[[], T], result: type[T]) -> T:
    """If this process is root, do the work in a child that has become the user, and otherwise do the work here.
    `result` is the type that the work returns. Raises `LocalError`."""
    if os.geteuid() != 0 or user.uid == 0:
        return work()

    read_end, write_end = os.pipe()
    if (child := os.fork()) == 0:
        try:
            os.close(read_end)
            with open(write_end, "wb") as pipe:
                pipe.write(msgpack.encode(_work_in_child(user, work)))
        finally:
            os._exit(0)
    os.close(write_end)
    with open(read_end, "rb") as reader:
        packed = reader.read()
    os.waitpid(child, 0)

    try:
        problem, value = msgpack.decode(packed, type=tuple[Problem | None, bytes])
        if problem is None:
            return msgpack.decode(value, type=result)
    except DecodeError as error:
        problem = Problem("internal", f"the process of user {user.uid} gave no valid answer: {error}", "try again")
    raise LocalError(problem.code, problem.message, problem.hint)


def _work_in_child(user: User, work: Callable[[], object]) -> tuple[Problem | None, bytes]:
    """Returns the problem if the work has failed, or else None and its result in MessagePack."""
    try:
        # The user could take over any subprocess of the work, so drop root's terminal and environment first.
        os.setsid()
        null = os.open(os.devnull, os.O_RDWR)
        for descriptor in (0, 1, 2):
            os.dup2(null, descriptor)
        for name in set(os.environ) - {"PATH"}:
            del os.environ[name]
        drop_privileges(user)
        return None, msgpack.encode(work())
    except SmegError as error:
        return error.problem, b""
    except Exception:
        return Problem("internal", f"the process of user {user.uid} has failed: {traceback.format_exc()}"), b""
