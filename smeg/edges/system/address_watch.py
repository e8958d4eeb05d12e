"""Notices changes of this host's addresses, by the kernel's notifications (rtnetlink)."""

from __future__ import annotations

import socket
from contextlib import suppress

_GROUPS = 0x10 | 0x100
"""RTMGRP_IPV4_IFADDR and RTMGRP_IPV6_IFADDR of linux/rtnetlink.h."""
_READ_AT_ONCE = 64


class AddressWatch:
    """Needs no privilege. If the kernel refuses the socket, `descriptors` is empty and no change is ever reported."""

    def __init__(self) -> None:
        self._socket: socket.socket | None = None
        with suppress(OSError):
            self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE)
            self._socket.setblocking(False)
            self._socket.bind((0, _GROUPS))
        self._buffer = bytearray(1)
        """A buffer of one byte for notifications, because their content is not used. `changed` is called whenever the
        gossip thread wakes, and a buffer for whole notifications would cost more."""

    @property
    def descriptors(self) -> tuple[int, ...]:
        """The file descriptors that become readable when an address has changed."""
        return (self._socket.fileno(),) if self._socket is not None else ()

    def changed(self) -> bool:
        """Whether any address has changed since the last call."""
        if self._socket is None:
            return False
        found = False
        for _ in range(_READ_AT_ONCE):
            try:
                self._socket.recv_into(self._buffer)
            except BlockingIOError:
                break
            except OSError:
                # The kernel's queue has overflowed (ENOBUFS), so something has changed.
                pass
            found = True
        return found

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None
