"""Tries to connect to any of several addresses by TCP, without blocking."""

from __future__ import annotations

import errno
import select
import socket
from collections.abc import Iterable

from smeg.config.values import PublicEndpoint
from smeg.edges.system.sockets import underlay_socket


class TcpProbe:
    """The connections bypass this host's own tunnels."""

    def __init__(self, targets: Iterable[PublicEndpoint]) -> None:
        self._sockets: list[socket.socket] = []
        self.reached = False
        """Whether a connection has been established."""
        for target in targets:
            self._dial(target)

    def poll(self) -> bool:
        """Check the connections. Returns whether the attempt is over: one has been established, or all have failed."""
        if self._sockets and not self.reached:
            poller = select.poll()
            for one in self._sockets:
                poller.register(one, select.POLLOUT)
            ended = {descriptor for descriptor, _ in poller.poll(0)}
            for one in [one for one in self._sockets if one.fileno() in ended]:
                self._end(one, one.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))
        return self.reached or not self._sockets

    def close(self) -> None:
        for one in self._sockets:
            one.close()
        self._sockets.clear()

    def _dial(self, target: PublicEndpoint) -> None:
        one = underlay_socket(socket.AF_INET6, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self._sockets.append(one)
        error = one.connect_ex((target.host, target.port or 0))
        if error != errno.EINPROGRESS:
            self._end(one, error)

    def _end(self, one: socket.socket, error: int) -> None:
        if not error:
            self.reached = True
        self._sockets.remove(one)
        one.close()
