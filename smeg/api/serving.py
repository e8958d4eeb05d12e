"""The server: uvicorn on one socket and on further sockets that come and go, with limits for connections."""

from __future__ import annotations

import asyncio
import socket
from collections import Counter
from collections.abc import Callable, Coroutine
from dataclasses import dataclass

import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from smeg.edges.system.sd_notify import READY, notify
from smeg.errors import LocalError

MAX_CONNECTIONS = 64
CLOSE_IDLE_ABOVE = 56
"""If more connections are open, each new one closes one that serves no request with a token. So only those who have a
token can keep others out."""
FAIR_SHARE_PER_ADDRESS = 8
"""An address with more connections than this loses its own first. A browser opens six."""
AUTHENTICATED = "smeg.authenticated"
"""The key under which the guard notes in the scope of a request whether it has a valid token."""
MAX_HEADER_BYTES = 16 * 1024
"""The most bytes of a request's first line and headers."""
IDLE_SECONDS = 10
"""Seconds between two checks whether a connection is idle. It is closed if it was idle from one check to the next."""
SHUTDOWN_TIMEOUT = 3
"""Seconds for unfinished responses when the service stops."""


class Connection(H11Protocol):
    """A connection that is closed if no complete request arrives. uvicorn alone would wait for ever for the first
    request, or for the rest of one."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._opened_at = self.loop.time()
        self._evict_if_crowded()
        # With this limit, uvicorn answers 503. A limit in its configuration would also count requests without a token.
        self.limit_concurrency = 0 if len(self.connections) >= MAX_CONNECTIONS else None
        self._was_idle = False
        """Whether the connection was idle at the last check."""
        self._checked_request = self.cycle
        """The newest request at the last check."""
        self._timer = self.loop.call_later(IDLE_SECONDS, self._check_idle)

    @property
    def _is_idle(self) -> bool:
        """Whether no request is being read or answered."""
        return self.cycle is None or self.cycle.response_complete

    @property
    def _is_authenticated(self) -> bool:
        """Whether the newest request had a valid token."""
        return self.cycle is not None and bool(self.cycle.scope.get(AUTHENTICATED))

    @property
    def _is_expendable(self) -> bool:
        return not self._is_authenticated or (self._is_idle and not self.transport.get_write_buffer_size())

    @property
    def _sender(self) -> str | None:
        return self.client[0] if self.client else None

    def _evict_if_crowded(self) -> None:
        """If there are too many connections, close an expendable one of the address that has the most. Those without a
        token go first, and of these the oldest."""
        if len(self.connections) <= CLOSE_IDLE_ABOVE:
            return
        others = (each for each in self.connections if isinstance(each, Connection) and each is not self)
        if expendable := [each for each in others if each._is_expendable]:
            held = Counter(each._sender for each in expendable)
            closed = min(
                expendable,
                key=lambda each: (
                    -max(held[each._sender], FAIR_SHARE_PER_ADDRESS),
                    each._is_authenticated,
                    each._opened_at,
                ),
            )
            # `close` would wait for a sender that does not read.
            closed.transport.abort()
            self.connections.discard(closed)

    def _check_idle(self) -> None:
        if self._is_idle and self._was_idle and self.cycle is self._checked_request:
            self.transport.close()
            return
        self._was_idle = self._is_idle
        self._checked_request = self.cycle
        self._timer = self.loop.call_later(IDLE_SECONDS, self._check_idle)

    def connection_lost(self, exc: Exception | None) -> None:
        self._timer.cancel()
        super().connection_lost(exc)


@dataclass(frozen=True, slots=True)
class ExtraSocket:
    """A further socket of a `Server`. It has its own limit of connections, so it cannot crowd out the other sockets."""

    acceptor: asyncio.Server
    state: ServerState

    def close(self) -> None:
        """Stop listening. Unfinished responses get `SHUTDOWN_TIMEOUT`."""
        self.acceptor.close()
        for connection in list(self.state.connections):
            connection.shutdown()
            asyncio.get_running_loop().call_later(SHUTDOWN_TIMEOUT, connection.transport.abort)


class Server(uvicorn.Server):
    """A server that tells systemd when it answers. `systemctl start` waits for that."""

    background: Callable[[], Coroutine[None, None, None]] | None = None
    """Runs as long as the server does. If it fails, the server ends with its exception."""

    async def main_loop(self) -> None:
        async with asyncio.TaskGroup() as group:
            task = group.create_task(self.background()) if self.background else None
            await super().main_loop()
            if task is not None:
                task.cancel()

    async def serve_also(self, listening: socket.socket) -> ExtraSocket:
        state = ServerState()
        loop = asyncio.get_running_loop()
        return ExtraSocket(await loop.create_server(lambda: Connection(self.config, state, {}), sock=listening), state)

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await super().startup(sockets)
        if self.started:
            notify(READY)


def listen(address: str, port: int, interface: str | None = None) -> socket.socket:
    """Open a listening socket. With `interface`, it accepts only connections that come through that interface. Raises
    `LocalError` (`cannot-listen`)."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    listening = socket.socket(family, socket.SOCK_STREAM)
    try:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if interface is not None:
            listening.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
        listening.bind((address, port))
        listening.listen(MAX_CONNECTIONS)
    except OSError as error:
        listening.close()
        message = f"cannot listen on {address} port {port}: {error.strerror}"
        raise LocalError("cannot-listen", message, "choose another address or port with --listen or --port") from error
    return listening


def make_server(app: ASGIApp) -> Server:
    """A server for an application. Its method `run` serves until SIGTERM or SIGINT."""
    config = uvicorn.Config(
        app,
        http=Connection,
        ws="none",
        loop="asyncio",
        lifespan="off",
        log_config=None,
        log_level="warning",
        access_log=False,
        server_header=False,
        proxy_headers=False,
        h11_max_incomplete_event_size=MAX_HEADER_BYTES,
        timeout_keep_alive=IDLE_SECONDS,
        timeout_graceful_shutdown=SHUTDOWN_TIMEOUT,
    )
    return Server(config)
