"""Multiplexes ZeroMQ sockets onto one epoll descriptor, and tracks which of them may have input.

A ZeroMQ socket's descriptor is edge-triggered, and any operation on the socket may consume the edge. So after an
operation, the socket must be checked until it is found empty. zmq_poll would check every socket on every call.
"""

from __future__ import annotations

import select
from collections.abc import Iterable

import zmq

from smeg.edges.gossip.zmq_sockets import RouterInbox, readable


class SocketPoller:
    """Not thread-safe. Nothing else may poll these sockets."""

    def __init__(self, monitors: Iterable[zmq.Socket[bytes]], inboxes: Iterable[RouterInbox]) -> None:
        self._inboxes = {inbox.socket: inbox for inbox in inboxes}
        self._epoll = select.epoll()
        self._sockets: dict[int, zmq.Socket[bytes]] = {}
        self._to_check: set[zmq.Socket[bytes]] = set()
        for socket in (*monitors, *self._inboxes):
            self._register(socket)

    def _register(self, socket: zmq.Socket[bytes]) -> None:
        self._sockets[socket.fileno()] = socket
        self._epoll.register(socket.fileno(), select.EPOLLIN)
        self._to_check.add(socket)

    def add_descriptor(self, descriptor: int) -> None:
        """Make this poller's descriptor readable while a level-triggered one is."""
        self._epoll.register(descriptor, select.EPOLLIN)

    def replace(self, old: RouterInbox, new: RouterInbox) -> None:
        """Call this before the old socket is closed."""
        self._epoll.unregister(old.socket.fileno())
        del self._sockets[old.socket.fileno()], self._inboxes[old.socket]
        self._to_check.discard(old.socket)
        self._inboxes[new.socket] = new
        self._register(new.socket)

    @property
    def descriptor(self) -> int:
        """Readable after a new edge on any socket. Check `pending` before waiting for it."""
        return self._epoll.fileno()

    def recheck(self, *sockets: zmq.Socket[bytes]) -> None:
        """Mark sockets for checking, because an operation on them may have consumed an edge."""
        self._to_check.update(sockets)

    def take_message(self, socket: zmq.Socket[bytes]) -> tuple[zmq.Frame, list[bytes]] | None:
        """The next message of a ROUTER, if any: its routing id frame, and its other frames."""
        message = self._inboxes[socket].take()
        if message is None:
            self._to_check.discard(socket)
        return message

    def ready(self) -> set[zmq.Socket[bytes]]:
        """Collect new edges, and return the sockets that may have input. Each stays marked until it is found empty."""
        self._to_check.update(self._sockets[each] for each, _ in self._epoll.poll(0) if each in self._sockets)
        return set(self._to_check)

    def pending(self) -> bool:
        """Check the marked sockets, and unmark the empty ones. Returns whether any has input."""
        self._to_check = set(filter(self._has_input, self._to_check))
        return bool(self._to_check)

    def _has_input(self, socket: zmq.Socket[bytes]) -> bool:
        inbox = self._inboxes.get(socket)
        return inbox.has_message() if inbox is not None else readable(socket)

    def close(self) -> None:
        """Call this before the sockets are closed. May be called again."""
        self._epoll.close()
