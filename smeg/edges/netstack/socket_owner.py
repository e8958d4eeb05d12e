"""Finds the user at the other end of a local connection: by SO_PEERCRED, or for TCP by sock_diag(7)."""

from __future__ import annotations

import socket
import struct
from contextlib import suppress
from functools import cache

from smeg.edges.system.sysctls import read_kernel_file

_NETLINK_SOCK_DIAG = 4
_BY_FAMILY = 20
_REQUEST = 1
_OPEN_STATES = 1, 4, 5
"""ESTABLISHED, and after a half-close FIN_WAIT1 and FIN_WAIT2."""
_ANSWER = struct.Struct("=4xH10xxB62xII")
"""The type of the message, and the state, uid and inode of `struct inet_diag_msg`."""


def peer_uid(connection: socket.socket) -> int | None:
    """None if it is unknown. A closed socket has no inode and no owner, although the kernel reports uid 0."""
    with suppress(OSError, struct.error):
        if connection.family == socket.AF_UNIX:
            uid: int | None = struct.unpack("iII", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[1]
        else:
            uid = _tcp_owner(connection.getpeername(), connection.getsockname())
        return None if uid == _uid_of_strangers() else uid
    return None


def _tcp_owner(local: tuple[str, int], remote: tuple[str, int]) -> int | None:
    ends = struct.pack("!HH16s16s", local[1], remote[1], socket.inet_aton(local[0]), socket.inet_aton(remote[0]))
    query = struct.pack("=BB2xi36s4xq", socket.AF_INET, socket.IPPROTO_TCP, -1, ends, -1)  # Any state, and no cookie.
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, _NETLINK_SOCK_DIAG) as netlink:
        netlink.send(struct.pack("=IHH8x", 16 + len(query), _BY_FAMILY, _REQUEST) + query)
        kind, state, uid, inode = _ANSWER.unpack_from(netlink.recv(4096))
    return int(uid) if kind == _BY_FAMILY and state in _OPEN_STATES and inode else None


@cache
def _uid_of_strangers() -> int | None:
    """In a user namespace, all unmapped users have one uid, usually that of nobody."""
    is_complete = read_kernel_file("/proc/self/uid_map").split()[2:] in ([], [str(2**32 - 1)])
    return None if is_complete else int(read_kernel_file("/proc/sys/kernel/overflowuid") or 65534)
