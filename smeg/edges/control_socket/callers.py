"""Gets the peer credentials of Unix socket clients, and checks their group membership.

A message can wait in libzmq until its connection has closed, and its descriptor (`SRCFD`) may have been reused by then.
So the uid and gid come from its `Peer-Address`, which libzmq records on accept. The descriptor provides only the
supplementary groups, and only if it still leads to the same process. `User-Id` is not used, because clients can set it.
"""

import ctypes
import errno
import os
import re
import socket
import stat
import struct
from contextlib import suppress

import zmq
from msgspec import Struct

_CREDENTIALS = struct.Struct("iII")
"""pid, uid and gid: `SO_PEERCRED` in unix(7)."""
_PEER_ADDRESS = re.compile(r"[^:]*:(\d+):(\d+):(\d+)")
"""host:uid:gid:pid."""
_SO_PEERGROUPS = 59
"""From Linux 4.13, see unix(7). Python has no name for it."""
_libc = ctypes.CDLL(None, use_errno=True)


class Caller(Struct, frozen=True):
    process: int
    user: int
    primary_group: int
    other_groups: frozenset[int] | None = frozenset()
    """The supplementary groups. None if it has some, but they cannot be read."""

    def is_authorised(self, group: int | None, user: int | None = None, if_unknown: bool = False) -> bool:
        """Whether the caller is root, is `user` (default: this process's user), or is in `group`. Returns `if_unknown`
        if that depends on supplementary groups that could not be read."""
        allowed_user = os.geteuid() if user is None else user
        if self.user in (0, allowed_user) or self.primary_group == group:
            return True
        if group is None:
            return False
        if self.other_groups is None:
            return if_unknown
        return group in self.other_groups


def caller_of_message(frame: zmq.Frame) -> Caller | None:
    """The sender of an `ipc://` message, without supplementary groups if it has disconnected since. None if libzmq has
    no credentials, as for a ZMTP 1 or 2 client."""
    try:
        recorded = _PEER_ADDRESS.fullmatch(str(frame.get("Peer-Address")))
        descriptor = int(frame.get(zmq.SRCFD))
    except zmq.ZMQError:
        return None
    if recorded is None:
        return None
    user, group, process = map(int, recorded.groups())
    connected = caller_of_connection(descriptor)
    if connected is not None and (connected.process, connected.user, connected.primary_group) == (process, user, group):
        return connected
    return Caller(process, user, group)


def duplicate_socket(descriptor: int) -> socket.socket:
    """Raises `OSError` if the descriptor was reused for something else. `socket.fromfd` would leak its duplicate then,
    and a leaked pipe makes the call of a subprocess hang."""
    if not stat.S_ISSOCK(os.fstat(descriptor).st_mode):  # Closing a file's duplicate would release its POSIX locks.
        raise OSError(errno.ENOTSOCK, os.strerror(errno.ENOTSOCK))
    duplicate = os.dup(descriptor)
    try:
        return socket.socket(fileno=duplicate)
    except OSError:
        os.close(duplicate)
        raise


def caller_of_connection(descriptor: int) -> Caller | None:
    """None if the descriptor is not a socket. It is duplicated first, so that all queries see the same connection."""
    with suppress(OSError), duplicate_socket(descriptor) as connection:
        credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
        process, user, group = _CREDENTIALS.unpack(credentials)
        return Caller(process, user, group, _other_groups(connection))
    return None


def is_authorised(descriptor: int, group: int | None, user: int | None = None) -> bool:
    """`Caller.is_authorised` for the other end of an open connection. False if it cannot be determined."""
    caller = caller_of_connection(descriptor)
    return caller is not None and caller.is_authorised(group, user)


def _other_groups(connection: socket.socket) -> frozenset[int] | None:
    """Python's `getsockopt` has room for only 256 groups. The first call here gets the size that is needed."""
    option = (connection.fileno(), socket.SOL_SOCKET, _SO_PEERGROUPS)
    size = ctypes.c_uint(0)
    fits_in_no_bytes = _libc.getsockopt(*option, None, ctypes.byref(size)) == 0
    if fits_in_no_bytes or ctypes.get_errno() != errno.ERANGE:
        return frozenset()

    count = size.value // ctypes.sizeof(ctypes.c_uint)
    groups = (ctypes.c_uint * count)()
    if _libc.getsockopt(*option, groups, ctypes.byref(size)) != 0:
        return None
    return frozenset(groups)
