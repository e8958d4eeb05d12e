"""Multiplexes ZeroMQ sockets and plain descriptors onto one epoll descriptor, and tracks which sockets may have input.

A ZeroMQ socket's descriptor is edge-triggered, and any operation on the socket may consume the edge. So after an
operation, the socket must be checked until it is found empty. zmq_poll would check every socket on every call.
"""

import select
from collections.abc import Iterable

import zmq

from smeg.edges.system.zmq_monitor import readable


class SocketPoller:
    """Not thread-safe. Nothing else may poll these sockets. `descriptors` are level-triggered."""

    def __init__(self, sockets: Iterable[zmq.Socket[bytes]], descriptors: Iterable[int]) -> None:
        self._epoll = select.epoll()
        self._sockets = {socket.fileno(): socket for socket in sockets}
        self._to_check = set(self._sockets)
        for descriptor in (*self._sockets, *descriptors):
            self._epoll.register(descriptor, select.EPOLLIN)
        self._descriptors = {socket: descriptor for descriptor, socket in self._sockets.items()}

    @property
    def descriptor(self) -> int:
        """Readable after a new edge on any socket. Check `pending` before waiting for it."""
        return self._epoll.fileno()

    def recheck(self, *sockets: zmq.Socket[bytes]) -> None:
        """Mark sockets for checking, because an operation on them may have consumed an edge."""
        self._to_check.update(self._descriptors[socket] for socket in sockets)

    def ready(self) -> set[zmq.Socket[bytes] | int]:
        """The readable descriptors, and the sockets that may have input. A socket stays marked until `pending` finds it
        empty."""
        found = self._to_check.union(descriptor for descriptor, _ in self._epoll.poll(0))
        self._to_check = found & self._sockets.keys()
        return {self._sockets.get(descriptor, descriptor) for descriptor in found}

    def pending(self) -> bool:
        """Check the marked sockets, and unmark the empty ones. Returns whether any has input."""
        self._to_check = {descriptor for descriptor in self._to_check if readable(self._sockets[descriptor])}
        return bool(self._to_check)

    def close(self) -> None:
        """Call this before the sockets are closed. May be called again."""
        self._epoll.close()
