"""Finds the user at the other end of a local connection: by SO_PEERCRED, or for TCP by sock_diag(7)."""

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
_CREDENTIALS = struct.Struct("iII")
"""`struct ucred`: the pid, uid and gid."""
_HEADER = struct.Struct("=IHH8x")
"""The length, type and flags of `struct nlmsghdr`."""
_ANY_STATE = -1
_NO_COOKIE = -1
_ANSWER = struct.Struct("=4xH10xxB62xII")
"""The type of the message, and the state, uid and inode of `struct inet_diag_msg`."""


def peer_uid(connection: socket.socket) -> int | None:
    """None if it is unknown. A closed socket has no inode and no owner, although the kernel reports uid 0."""
    with suppress(OSError, struct.error):
        uid: int | None
        if connection.family == socket.AF_UNIX:
            credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
            _pid, uid, _gid = _CREDENTIALS.unpack(credentials)
        else:
            uid = _tcp_owner(connection.getpeername()[:2], connection.getsockname()[:2])
        return None if uid == _uid_of_strangers() else uid
    return None


def _tcp_owner(local: tuple[str, int], remote: tuple[str, int]) -> int | None:
    local_host, local_port = local
    remote_host, remote_port = remote
    ends = struct.pack(
        "!HH16s16s", local_port, remote_port, socket.inet_aton(local_host), socket.inet_aton(remote_host)
    )
    # `struct inet_diag_req_v2`
    query = struct.pack("=BB2xi36s4xq", socket.AF_INET, socket.IPPROTO_TCP, _ANY_STATE, ends, _NO_COOKIE)

    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, _NETLINK_SOCK_DIAG) as netlink:
        netlink.send(_HEADER.pack(_HEADER.size + len(query), _BY_FAMILY, _REQUEST) + query)
        kind, state, uid, inode = _ANSWER.unpack_from(netlink.recv(4096))

    is_open = kind == _BY_FAMILY and state in _OPEN_STATES
    return int(uid) if is_open and inode else None


@cache
def _uid_of_strangers() -> int | None:
    """In a user namespace, all unmapped users have one uid, usually that of nobody."""
    # A line of the map has the first uid inside, the first uid outside, and a count: user_namespaces(7).
    uid_map = read_kernel_file("/proc/self/uid_map").split()
    maps_all_users = uid_map[2:] in ([], [str(2**32 - 1)])
    if maps_all_users:
        return None
    return int(read_kernel_file("/proc/sys/kernel/overflowuid") or 65534)
