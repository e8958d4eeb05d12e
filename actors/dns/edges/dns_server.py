"""Receives DNS queries on one address, over UDP and TCP (RFC 7766), without blocking. It does not parse them.

Clients are filtered by source address. Binding to a mesh address is not enough: under Linux's weak host model, any host
on the same link could reach that address.
"""

import select
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from msgspec import Struct

from smeg.edges.system.tcp_server import Address, Connection, TcpServer, family_of, source_address
from smeg.problems.names import DNS_UNUSABLE

MAX_CONNECTIONS = 64
"""Beyond this, the TCP connection that has been idle longest is closed."""
IDLE_TIMEOUT = 10.0
"""Seconds within which a complete query has to arrive on a connection."""
MAX_QUERY_BYTES = 4096
UDP_BATCH = 64
"""Queries that are read in one call of `receive`."""
_PORT_ATTEMPTS = 8


class ReceivedQuery(Struct, frozen=True):
    raw: bytes
    client: Address
    tcp: bool
    reply: Callable[[bytes | None], None]
    """Sends the response. Must be called exactly once, now or later; with None to send nothing."""


class DnsServer(TcpServer):
    """Listens from construction until `close`. Raises `LocalError` (`dns-unusable`)."""

    def __init__(self, address: Address, port: int) -> None:
        self.address = address
        # The UDP port that the kernel chooses may be in use for TCP.
        for attempts_left in reversed(range(1 if port else _PORT_ATTEMPTS)):
            self._udp = socket.socket(family_of(address), socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
            try:
                self._udp.bind((str(address), port))
                super().__init__(address, self._udp.getsockname()[1], MAX_CONNECTIONS, IDLE_TIMEOUT)
                break
            except OSError as error:
                self._udp.close()
                if not attempts_left:
                    message = f"cannot serve DNS at {address} port {port}: {error.strerror}"
                    raise DNS_UNUSABLE.error(message) from error
        self._epoll.register(self._udp, select.EPOLLIN)

    def receive(self, is_allowed: Callable[[Address], bool], now: float) -> list[ReceivedQuery]:
        """Read a bounded batch of queries, so that the calling actor's other messages are not starved."""
        queries = [each for each in self._receive_udp() if is_allowed(each.client)]
        self._poll(lambda connection: queries.extend(tcp_queries(self, connection, now)), is_allowed, now)
        return queries

    def close(self) -> None:
        super().close()
        self._udp.close()

    def _receive_udp(self) -> list[ReceivedQuery]:
        queries = []
        with suppress(BlockingIOError):
            for _ in range(UDP_BATCH):
                raw, source = self._udp.recvfrom(MAX_QUERY_BYTES)
                reply = partial(self._reply_udp, source)
                queries.append(ReceivedQuery(raw, source_address(source[0]), tcp=False, reply=reply))
        return queries

    def _reply_udp(self, source: tuple[str, int], response: bytes | None) -> None:
        if response is not None:
            # If sending fails, the client retries.
            with suppress(OSError):
                self._udp.sendto(response, source)


def tcp_queries(server: TcpServer, connection: Connection, now: float) -> list[ReceivedQuery]:
    """Consume the complete, length-prefixed queries in a connection's input buffer."""

    def reply(response: bytes | None) -> None:
        if response is None:
            # Close the connection, or the client would keep waiting.
            connection.is_input_closed = True
        server.send(connection, b"" if response is None else len(response).to_bytes(2) + response)

    queries = []
    unread = connection.unread
    while len(unread) >= 2:
        size = int.from_bytes(unread[:2])
        if size > MAX_QUERY_BYTES:
            connection.is_input_closed = True
        if size > MAX_QUERY_BYTES or len(unread) < 2 + size:
            break
        queries.append(ReceivedQuery(bytes(unread[2 : 2 + size]), connection.client, tcp=True, reply=reply))
        del unread[: 2 + size]
        connection.pending_responses += 1
        connection.timer_started_at = now
    return queries
