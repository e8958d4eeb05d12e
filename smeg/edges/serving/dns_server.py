"""The sockets of the DNS server at one address: UDP, and TCP by RFC 7766. They never wait, and do not interpret queries
or answers.

Clients are checked by their source addresses. It is not enough to listen on an address of the mesh, because a host
answers for each of its addresses on all its interfaces. So another host on the same link could reach the server, too.
"""

from __future__ import annotations

import select
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from msgspec import Struct

from smeg.edges.serving.tcp_server import Address, Connection, TcpServer, family_of, source_address
from smeg.problems.names import DNS_UNUSABLE

MAX_CONNECTIONS = 64
"""TCP connections. One more ends the one that has been quiet for the longest."""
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
    """Sends the answer. It has to be called once, now or later; with None if the query gets no answer."""


class DnsServer(TcpServer):
    """Raises `LocalError`: `dns-unusable`."""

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
        """The queries that have arrived. Their number is limited, so that the actor's other messages get their turn."""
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
                queries.append(ReceivedQuery(raw, source_address(source[0]), False, partial(self._reply_udp, source)))
        return queries

    def _reply_udp(self, source: tuple[str, int], answer: bytes | None) -> None:
        if answer is not None:
            # If the answer cannot be sent, the client will ask again.
            with suppress(OSError):
                self._udp.sendto(answer, source)


def tcp_queries(server: TcpServer, connection: Connection, now: float) -> list[ReceivedQuery]:
    """Take the complete queries that a connection has received. Each begins with its length."""

    def reply(answer: bytes | None) -> None:
        if answer is None:
            # Otherwise the client would wait for an answer.
            connection.ended = True
        server.send(connection, b"" if answer is None else len(answer).to_bytes(2) + answer)

    queries, unread = [], connection.unread
    while len(unread) >= 2:
        size = int.from_bytes(unread[:2])
        if size > MAX_QUERY_BYTES:
            connection.ended = True
        if size > MAX_QUERY_BYTES or len(unread) < 2 + size:
            break
        queries.append(ReceivedQuery(bytes(unread[2 : 2 + size]), connection.client, True, reply))
        del unread[: 2 + size]
        connection.awaited += 1
        connection.since = now
    return queries
