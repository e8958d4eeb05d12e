"""Keeps the connections that helpers carry, and ends those that lose their permission.

Each connection has a thread, which only waits while a helper copies the data.
"""

import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import BoundedSemaphore, RLock, Thread

from actors.userspace.userspace_routes import UserspaceRoutes
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.lookups import Address
from smeg.edges.netstack.streams import reset_at_close
from smeg.errors import Problem

MAX_CONNECTIONS = 512
"""In each direction."""
CONNECT_SECONDS = 20.0
Report = Callable[[Problem], None]


def run_limited(slots: BoundedSemaphore, connection: socket.socket, serve: Callable[[], None]) -> bool:
    """Serve a connection in a thread, and close it. Returns False if no slot or thread is free."""

    def run() -> None:
        try:
            with connection, suppress(OSError):  # One of its ends has gone.
                serve()
        finally:
            slots.release()

    if slots.acquire(blocking=False):
        with suppress(RuntimeError):
            Thread(target=run, name="connection", daemon=True).start()
            return True
        slots.release()
    connection.close()
    return False


class Connections:
    """The open connections through the meshes. Each has a *handle*, a socket to the helper that copies its data."""

    def __init__(self, routes: UserspaceRoutes, warn: Callable[..., None]) -> None:
        self.routes = routes
        self.lock = RLock()
        """Guards `routes` and `_open`."""
        self.is_closed = False
        self._warn = warn
        self._open: dict[socket.socket, Callable[[], bool]] = {}
        """The handles, each with the condition under which it may stay."""
        self._failing: set[Endpoint] = set()
        """The destinations of port forwards and published ports whose last connection has failed."""

    def end_forbidden(self) -> None:
        with self.lock:
            for handle, may_stay in self._open.items():
                if self.is_closed or not may_stay():
                    handle.shutdown(socket.SHUT_RDWR)

    def carry(
        self,
        handle: socket.socket,
        local: socket.socket,
        remote: Address,
        is_allowed: Callable[[], bool] = lambda: True,
    ) -> None:
        with self.carrying(handle, local, remote, is_allowed):
            pass

    @contextmanager
    def carrying(
        self,
        handle: socket.socket,
        local: socket.socket,
        remote: Address,
        is_allowed: Callable[[], bool] = lambda: True,
    ) -> Iterator[None]:
        """Give `local` to the helper. After the block, wait until the connection has ended. Raises `OSError`."""
        with local, self.lock:
            if self.is_closed or not is_allowed():
                reset_at_close(local)
                raise ConnectionAbortedError
            socket.send_fds(handle, [b"+"], [local.fileno()])
            was_member = self.routes.is_member(remote)

            def may_stay() -> bool:
                if not is_allowed():
                    return False
                return not was_member or self.routes.is_member(remote)

            self._open[handle] = may_stay

        try:
            yield
            handle.recv(1)
        finally:
            with self.lock:
                del self._open[handle]

    @contextmanager
    def logging_failure(self, to: Endpoint) -> Iterator[None]:
        """Log the first of a series of failures, for a caller that sees only a closed connection."""
        try:
            yield
        except OSError as error:
            if to not in self._failing:
                self._failing.add(to)
                self._warn("cannot forward a connection", to=str(to), reason=error.strerror or str(error))
            raise
        self._failing.discard(to)
