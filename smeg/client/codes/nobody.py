"""Drops root to the user `nobody`, without any capabilities, for a process that serves unauthenticated clients."""

import ctypes
import errno
import os
from collections.abc import Callable

from smeg.edges.system.daemon_user import own_capabilities
from smeg.edges.system.sysctls import read_kernel_file

_NOBODY_ID = 65534
# From linux/capability.h and linux/prctl.h.
_CAPABILITIES = {"SETGID": 6, "SETUID": 7}
_CAPABILITY_VERSION = 0x20080522
_SET_NO_NEW_PRIVS = 38


def become_nobody() -> None:
    """Drop root permanently. The process must have only one thread. Raises `OSError`, after which it must not go on.

    Some containers cannot change ids: `nobody` is not mapped in their user namespace, or they lack CAP_SETUID or
    CAP_SETGID. Only there does the process keep root's id, and it still loses all capabilities.
    """
    if read_kernel_file("/proc/self/setgroups") != "deny":
        _change_id(lambda: os.setgroups([]), "SETGID")
    _change_id(lambda: os.setresgid(_NOBODY_ID, _NOBODY_ID, _NOBODY_ID), "SETGID")
    _change_id(lambda: os.setresuid(_NOBODY_ID, _NOBODY_ID, _NOBODY_ID), "SETUID")
    _drop_capabilities()


def _change_id(change: Callable[[], None], capability: str) -> None:
    try:
        change()
    except OSError as error:
        is_unmapped = error.errno == errno.EINVAL
        lacks_capability = error.errno == errno.EPERM and capability not in own_capabilities(_CAPABILITIES)
        if not (is_unmapped or lacks_capability):
            raise


def _drop_capabilities() -> None:
    """Clear the effective, permitted and inheritable sets. `no_new_privs` keeps execve(2) from restoring them."""
    libc = ctypes.CDLL(None, use_errno=True)
    header = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION, 0)
    empty_sets = (ctypes.c_uint32 * 6)()
    if libc.prctl(_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0))) < 0 or libc.capset(header, empty_sets) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
