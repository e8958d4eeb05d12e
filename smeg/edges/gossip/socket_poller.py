"""Waits for several ZeroMQ sockets by one descriptor, and finds those that may have input.

The descriptor of a ZeroMQ socket is edge-triggered, and any operation on the socket may consume the edge. So after an
operation, a socket has to be checked until it is found empty. ZeroMQ's own poll would check every socket each time.
"""

from __future__ import annotations

import select
from collections.abc import Iterable

import zmq

from smeg.edges.gossip.zmq_sockets import RouterInbox, readable


class SocketPoller:
    """For the sockets of one thread. Nothing else may poll them."""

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

    def replace(self, old: RouterInbox, new: RouterInbox) -> None:
        """Call this before the old socket is closed."""
        self._epoll.unregister(old.socket.fileno())
        del self._sockets[old.socket.fileno()], self._inboxes[old.socket]
        self._to_check.discard(old.socket)
        self._inboxes[new.socket] = new
        self._register(new.socket)

    @property
    def descriptor(self) -> int:
        """Readable when one of the sockets may have something new. It does not report what is `pending` already."""
        return self._epoll.fileno()

    def touched(self, *sockets: zmq.Socket[bytes]) -> None:
        """Something was done with these sockets, so their descriptors may no longer report what is waiting."""
        self._to_check.update(sockets)

    def take_message(self, socket: zmq.Socket[bytes]) -> tuple[zmq.Frame, list[bytes]] | None:
        """The next message of a ROUTER: see `RouterInbox`."""
        message = self._inboxes[socket].take()
        if message is None:
            self._to_check.discard(socket)
        return message

    def ready(self) -> set[zmq.Socket[bytes]]:
        """The sockets that may have input. Each is returned again until it is found empty."""
        self._to_check.update(self._sockets[descriptor] for descriptor, _ in self._epoll.poll(0))
        return set(self._to_check)

    def pending(self) -> bool:
        """Whether a socket has something that the descriptor may no longer report."""
        if self._to_check:
            self._to_check = set(filter(self._has_more, self._to_check))
        return bool(self._to_check)

    def _has_more(self, socket: zmq.Socket[bytes]) -> bool:
        inbox = self._inboxes.get(socket)
        return inbox.has_message() if inbox is not None else readable(socket)

    def close(self) -> None:
        """Call this before the sockets are closed. May be called again."""
        self._epoll.close()
