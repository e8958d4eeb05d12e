"""Identifies the process at the other end of a local connection, and says whether it is in a group.

A message can wait in libzmq until its connection has ended, and the descriptor that it names (`SRCFD`) may by then
belong to another connection. So the user and the primary group of a message come from its `Peer-Address`, which libzmq
records when it accepts the connection. The descriptor only tells the other groups, and only while the same process is
at its other end. `User-Id` is not used, because a client can set it.
"""

from __future__ import annotations

import errno
import os
import re
import socket
import struct
from contextlib import suppress

import zmq
from msgspec import Struct

_CREDENTIALS = struct.Struct("iII")
"""The process, the user and the primary group: `SO_PEERCRED` in unix(7)."""
_PEER_ADDRESS = re.compile(r"[^:]*:(\d+):(\d+):(\d+)")
"""The host, the user, the primary group and the process."""
_SO_PEERGROUPS = 59
"""From Linux 4.13, see unix(7). Python has no name for it."""
_MAX_OPTION_SIZE = 1024
"""Bytes that Python reads of a socket option. That is enough for 256 groups."""


class Caller(Struct, frozen=True):
    process: int
    user: int
    primary_group: int
    other_groups: frozenset[int] | None = frozenset()
    """None if the process has too many to be listed."""

    def is_in(self, group: int | None, user: int | None = None, if_unknown: bool = False) -> bool:
        """Whether the process runs as this daemon's user or root, or is in the group. `user` is let in instead of the
        daemon's user. The answer is `if_unknown` if the process has too many groups."""
        if self.user in (0, os.geteuid() if user is None else user) or self.primary_group == group:
            return True
        return group is not None and (if_unknown if self.other_groups is None else group in self.other_groups)


def caller_of_message(frame: zmq.Frame) -> Caller | None:
    """The process that has sent a message over `ipc://`. It has no other groups if it has hung up since. None if libzmq
    has not recorded it, as for a client that speaks ZMTP 1 or 2."""
    try:
        recorded, descriptor = _PEER_ADDRESS.fullmatch(str(frame.get("Peer-Address"))), int(frame.get(zmq.SRCFD))
    except zmq.ZMQError:
        return None
    if recorded is None:
        return None
    user, group, process = map(int, recorded.groups())
    connected = caller_of_connection(descriptor)
    if connected is not None and (connected.process, connected.user, connected.primary_group) == (process, user, group):
        return connected
    return Caller(process, user, group)


def caller_of_connection(descriptor: int) -> Caller | None:
    """None if the descriptor is not a socket. It is duplicated first, so all answers are about one connection."""
    with suppress(OSError), socket.fromfd(descriptor, socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
        process, user, group = _CREDENTIALS.unpack(credentials)
        return Caller(process, user, group, _other_groups(connection))
    return None


def is_in_group(descriptor: int, group: int | None, user: int | None = None, if_unknown: bool = True) -> bool:
    """`Caller.is_in` for the process at the other end of a connection that this process holds open."""
    caller = caller_of_connection(descriptor)
    return caller is not None and caller.is_in(group, user, if_unknown)


def _other_groups(connection: socket.socket) -> frozenset[int] | None:
    try:
        packed = connection.getsockopt(socket.SOL_SOCKET, _SO_PEERGROUPS, _MAX_OPTION_SIZE)
    except OSError as error:
        return None if error.errno == errno.ERANGE else frozenset()
    return frozenset(group for (group,) in struct.iter_unpack("I", packed))
