"""Notices when another program may have changed settings of this host that meshes need.

The kernel reports when an IPv6 address was added or removed, when an interface, one of smegmesh's routes or any routing
rule was removed, and when the rules of nftables have changed. A BPF filter in the kernel drops all other notifications,
such as those about a router's routes, which may change all day.
"""

from __future__ import annotations

import ctypes
import socket
import struct
from collections.abc import Iterable
from contextlib import suppress

PROTOCOL_OF_ROUTES = 0x53
"""The protocol number that marks smegmesh's own routes and rules."""

_NETLINK_NETFILTER = 12
_SO_ATTACH_FILTER = 26
_DELLINK, _NEWADDR, _DELADDR, _DELROUTE, _DELRULE = 17, 20, 21, 25, 33
"""RTM_* of linux/rtnetlink.h."""
_ROUTE_GROUPS = 1 | 0x40 | 0x80 | 0x100 | 0x400 | 1 << 18
"""The groups for links, for IPv4 routes and rules, and for IPv6 addresses, routes and rules."""
_NFTABLES_GROUP = 1 << 6
_GETGEN, _NEWGEN = 10 << 8 | 16, 10 << 8 | 15
"""NFT_MSG_* of linux/netfilter/nf_tables.h. Each change of the rules ends with a new generation number."""
_LOAD_TWO, _LOAD_ONE, _IF_EQUAL, _ANSWER = 0x28, 0x30, 0x15, 0x06
"""Instructions of BPF (linux/bpf_common.h)."""
_TYPE, _ROUTE_PROTOCOL = 4, 21
"""The offsets of a message's type, and of the protocol in a message about a route."""
_READ_AT_ONCE = 64

Instruction = tuple[int, int, int, int]


class HostWatch:
    """If the kernel refuses a socket, its file descriptor is missing from `descriptors`, and its changes are not
    noticed."""

    def __init__(self) -> None:
        routes = _asks_for(_DELLINK, _NEWADDR, _DELADDR, _DELRULE, route=_DELROUTE)
        opened = (
            _listen(socket.NETLINK_ROUTE, _ROUTE_GROUPS, routes),
            _listen(_NETLINK_NETFILTER, _NFTABLES_GROUP, _asks_for(_NEWGEN)),
        )
        self._sockets = [one for one in opened if one is not None]

    @property
    def descriptors(self) -> tuple[int, ...]:
        """The file descriptors that become readable when something has changed."""
        return tuple(one.fileno() for one in self._sockets)

    def has_changed(self) -> bool:
        """Whether something has changed since the last call."""
        found = False
        for one in self._sockets:
            for _ in range(_READ_AT_ONCE):
                try:
                    one.recv(1)
                except BlockingIOError:
                    break
                except OSError:
                    # The kernel's queue has overflowed (ENOBUFS), so something has changed.
                    pass
                found = True
        return found

    def close(self) -> None:
        for one in self._sockets:
            one.close()
        self._sockets.clear()


def filter_generation() -> int:
    """The generation number of nftables' rules. 0 if the kernel has no nftables, or does not answer."""
    with suppress(OSError, struct.error), socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER) as one:
        one.settimeout(1.0)
        one.sendto(struct.pack("=IHHIIBBH", 20, _GETGEN, 1, 1, 0, 0, 0, 0), (0, 0))
        answer = one.recv(4096)
        if struct.unpack_from("=H", answer, 4) == (_NEWGEN,):
            # The generation comes after the netlink header, the netfilter header and the header of the attribute.
            return int(struct.unpack_from("!I", answer, 16 + 4 + 4)[0])
    return 0


def _listen(protocol: int, groups: int, program: Iterable[Instruction]) -> socket.socket | None:
    code = b"".join(struct.pack("=HBBI", *instruction) for instruction in program)
    kept = ctypes.create_string_buffer(code)
    with suppress(OSError):
        one = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol)
        try:
            one.setblocking(False)
            fprog = struct.pack("@HP", len(code) // 8, ctypes.addressof(kept))
            one.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, fprog)
            one.bind((0, groups))
        except OSError:
            one.close()
            raise
        return one
    return None


def _asks_for(*types: int, route: int | None = None) -> list[Instruction]:
    """A BPF program that accepts messages of these types. Messages of the type `route` it accepts only if they are
    about smegmesh's own routes."""
    accept, refuse = (_ANSWER, 0, 0, 0xFFFFFFFF), (_ANSWER, 0, 0, 0)
    # A comparison says how many instructions to skip if it is true: here all up to the last one, which accepts.
    checks = [(_IF_EQUAL, len(types) - at + 3, 0, _as_read(kind)) for at, kind in enumerate(types)]
    of_ours = [
        (_IF_EQUAL, 0, 2, _as_read(route or 0)),
        (_LOAD_ONE, 0, 0, _ROUTE_PROTOCOL),
        (_IF_EQUAL, 1, 0, PROTOCOL_OF_ROUTES),
    ]
    return [(_LOAD_TWO, 0, 0, _TYPE), *checks, *of_ours, refuse, accept]


def _as_read(kind: int) -> int:
    """BPF loads numbers in network byte order, but the kernel writes the type in the byte order of the processor."""
    return int(struct.unpack("!H", struct.pack("=H", kind))[0])
