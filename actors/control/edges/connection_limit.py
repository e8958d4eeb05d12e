"""Limits each local user's connections to the control socket, because libzmq aborts when descriptors run out."""

import os
import socket
from contextlib import suppress

import zmq

from smeg.edges.control_socket.callers import caller_of_connection, duplicate_socket
from smeg.edges.system.zmq_monitor import monitor_events, open_monitor

MAX_CONNECTIONS_PER_USER = 256
"""Root and the daemon's own user have no limit."""
_MAX_EVENTS = 65536


class ConnectionLimit:
    """Closes a user's oldest connections. Call `enforce` whenever the edge-triggered `descriptor` is readable."""

    def __init__(self, server: zmq.Socket[bytes]) -> None:
        self._monitor = open_monitor(server.context, server, "control", zmq.EVENT_ACCEPTED | zmq.EVENT_DISCONNECTED)
        self.descriptor = self._monitor.fileno()
        self._open: dict[int, int] = {}
        """The user of each limited connection, by descriptor. The oldest is first."""

    def enforce(self) -> bool:
        """Returns whether all events were read."""
        count = 0
        for event in monitor_events(self._monitor, _MAX_EVENTS):
            count += 1
            self._open.pop(event.value, None)
            user = _user_of(event.value) if event.kind == zmq.EVENT_ACCEPTED else None
            if user is not None and user not in (0, os.geteuid()):
                self._open[event.value] = user
                if len(self._open) > MAX_CONNECTIONS_PER_USER:
                    self._close_excess_of(user)
        return count < _MAX_EVENTS

    def _close_excess_of(self, user: int) -> None:
        descriptors = [descriptor for descriptor, each in self._open.items() if each == user]
        for descriptor in descriptors[:-MAX_CONNECTIONS_PER_USER]:
            del self._open[descriptor]
            # libzmq may have closed the descriptor, and another connection may have it. A duplicate cannot change.
            with suppress(OSError), duplicate_socket(descriptor) as connection:
                if _user_of(connection.fileno()) == user:
                    connection.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._monitor.close()


def _user_of(descriptor: int) -> int | None:
    caller = caller_of_connection(descriptor)
    return caller.user if caller is not None else None
