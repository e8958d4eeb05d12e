"""Tests whether any of several IPv6 endpoints accepts a TCP connection, using non-blocking connects in parallel."""

import errno
import select
import socket
from collections.abc import Iterable

from smeg.config.values import HostPort
from smeg.edges.system.sockets import underlay_socket


class TcpProbe:
    """The connections bypass this host's own tunnels."""

    def __init__(self) -> None:
        self._sockets: list[socket.socket] = []
        self.reached = False

    @classmethod
    def start(cls, targets: Iterable[HostPort]) -> TcpProbe:
        probe = cls()
        for target in targets:
            probe._dial(target)
        return probe

    def poll(self) -> bool:
        """Check the connects. Returns whether the probe is over: one has succeeded, or all have failed."""
        if self._sockets and not self.reached:
            poller = select.poll()
            for sock in self._sockets:
                poller.register(sock, select.POLLOUT)
            finished = {descriptor for descriptor, _ in poller.poll(0)}
            for sock in [sock for sock in self._sockets if sock.fileno() in finished]:
                self._finish(sock, sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))
        return self.reached or not self._sockets

    def close(self) -> None:
        for sock in self._sockets:
            sock.close()
        self._sockets.clear()

    def _dial(self, target: HostPort) -> None:
        sock = underlay_socket(socket.AF_INET6, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self._sockets.append(sock)
        error = sock.connect_ex((target.host, target.port or 0))
        if error != errno.EINPROGRESS:
            self._finish(sock, error)

    def _finish(self, sock: socket.socket, error: int) -> None:
        if not error:
            self.reached = True
        self._sockets.remove(sock)
        sock.close()
