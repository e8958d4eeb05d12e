"""Runs uvicorn with connection limits and idle timeouts, on a main socket and on sockets added at runtime."""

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
"""Above this number, each new connection evicts an idle or unauthenticated one. So only a client with a token can
exhaust the connections."""
FAIR_SHARE_PER_ADDRESS = 8
"""Connections of an address that has more than this are evicted first. A browser opens six."""
AUTHENTICATED = "smeg.authenticated"
"""The ASGI scope key under which `guard.py` records whether a request has a valid token."""
MAX_HEADER_BYTES = 16 * 1024
"""The limit for the request line and the headers together."""
IDLE_SECONDS = 10
"""The interval of the idle check. A connection is closed if it stays idle from one check to the next."""
SHUTDOWN_TIMEOUT = 3
"""Seconds for unfinished responses when the service stops."""


class Connection(H11Protocol):
    """A connection with an idle timeout that also covers the first request and incomplete headers (slowloris). uvicorn
    alone would wait for those for ever."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._opened_at = self.loop.time()
        self._evict_if_crowded()
        # A limit of 0 makes uvicorn respond with 503. Its global limit would also count unauthenticated requests.
        self.limit_concurrency = 0 if len(self.connections) >= MAX_CONNECTIONS else None
        self._idle_at_last_check = False
        self._request_at_last_check = self.cycle
        self._timer = self.loop.call_later(IDLE_SECONDS, self._check_idle)

    @property
    def _is_idle(self) -> bool:
        """Whether no request is being read or answered. uvicorn's `cycle` is the latest request and its response."""
        return self.cycle is None or self.cycle.response_complete

    @property
    def _is_authenticated(self) -> bool:
        return self.cycle is not None and bool(self.cycle.scope.get(AUTHENTICATED))

    @property
    def _is_evictable(self) -> bool:
        return not self._is_authenticated or (self._is_idle and not self.transport.get_write_buffer_size())

    @property
    def _client_address(self) -> str | None:
        return self.client[0] if self.client else None

    def _evict_if_crowded(self) -> None:
        """If too many connections are open, abort an evictable one. Prefer the address that is furthest above its fair
        share, then unauthenticated connections, then the oldest."""
        if len(self.connections) <= CLOSE_IDLE_ABOVE:
            return
        others = (each for each in self.connections if isinstance(each, Connection) and each is not self)
        evictable = [each for each in others if each._is_evictable]
        if not evictable:
            return
        counts = Counter(each._client_address for each in evictable)

        def eviction_order(connection: Connection) -> tuple[int, bool, float]:
            # All addresses within their fair share rank the same.
            crowding = max(counts[connection._client_address], FAIR_SHARE_PER_ADDRESS)
            return -crowding, connection._is_authenticated, connection._opened_at

        victim = min(evictable, key=eviction_order)
        # `close` would wait for a client that does not read.
        victim.transport.abort()
        self.connections.discard(victim)

    def _check_idle(self) -> None:
        had_new_request = self.cycle is not self._request_at_last_check
        if self._is_idle and self._idle_at_last_check and not had_new_request:
            self.transport.close()
            return
        self._idle_at_last_check = self._is_idle
        self._request_at_last_check = self.cycle
        self._timer = self.loop.call_later(IDLE_SECONDS, self._check_idle)

    def connection_lost(self, exc: Exception | None) -> None:
        self._timer.cancel()
        super().connection_lost(exc)


@dataclass(frozen=True, slots=True)
class ExtraSocket:
    """An additional listening socket. It has its own connection limit, so it cannot starve the other sockets."""

    acceptor: asyncio.Server
    state: ServerState

    def close(self) -> None:
        """Stop listening. Unfinished responses get `SHUTDOWN_TIMEOUT`."""
        self.acceptor.close()
        for connection in list(self.state.connections):
            connection.shutdown()
            asyncio.get_running_loop().call_later(SHUTDOWN_TIMEOUT, connection.transport.abort)


class Server(uvicorn.Server):
    """A uvicorn server that notifies systemd when it is ready (sd_notify), and can listen on additional sockets."""

    background: Callable[[], Coroutine[None, None, None]] | None = None
    """A task that runs as long as the server does. If it raises, the server stops with that exception."""

    async def main_loop(self) -> None:
        async with asyncio.TaskGroup() as group:
            task = group.create_task(self.background()) if self.background else None
            await super().main_loop()
            if task is not None:
                task.cancel()

    async def add_socket(self, listening: socket.socket) -> ExtraSocket:
        state = ServerState()
        loop = asyncio.get_running_loop()
        acceptor = await loop.create_server(lambda: Connection(self.config, state, {}), sock=listening)
        return ExtraSocket(acceptor, state)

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


def make_server(app: ASGIApp, certificate: str | None = None, key: str | None = None) -> Server:
    """The server's method `run` serves until SIGTERM or SIGINT. With these two PEM files, it serves HTTPS."""
    config = uvicorn.Config(
        app,
        http=Connection,
        ssl_certfile=certificate,
        ssl_keyfile=key,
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
