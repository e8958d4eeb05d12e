"""The sockets of the DNS server at one address: UDP, and TCP by RFC 7766. They never wait, and do not interpret queries
or answers.

Clients are checked by their source addresses. It is not enough to listen on an address of the mesh, because a host
answers for each of its addresses on all its interfaces. So another host on the same link could reach the server, too.
"""

from __future__ import annotations

import select
import socket
from collections.abc import Callable

from smeg.edges.serving.tcp_server import Address, Connection, TcpServer, family_of, source_address
from smeg.problems.names import DNS_UNUSABLE

MAX_CONNECTIONS = 64
"""TCP connections. One more ends the one that has been quiet for the longest."""
IDLE_TIMEOUT = 10.0
"""Seconds within which a complete query has to arrive on a connection."""
MAX_QUERY_BYTES = 4096
UDP_BATCH = 64
"""Queries that are answered in one call of `serve`."""
_PORT_ATTEMPTS = 8

Answer = Callable[[bytes, bool, float], bytes | None]
"""Takes a query, whether it came by TCP, and the time. Returns the answer, or None."""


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
                    message = f"cannot serve names at {address} port {port}: {error.strerror}"
                    raise DNS_UNUSABLE.error(message) from error
        self._epoll.register(self._udp, select.EPOLLIN)

    def serve(self, answer: Answer, is_allowed: Callable[[Address], bool], now: float) -> None:
        """Answer the queries that have arrived. Their number is limited, so that the actor's other messages get their
        turn."""
        self._answer_udp(answer, is_allowed, now)
        self._poll(lambda connection: _answer_tcp(connection, answer, now), is_allowed, now)

    def close(self) -> None:
        super().close()
        self._udp.close()

    def _answer_udp(self, answer: Answer, is_allowed: Callable[[Address], bool], now: float) -> None:
        for _ in range(UDP_BATCH):
            try:
                query, source = self._udp.recvfrom(MAX_QUERY_BYTES)
                response = answer(query, False, now) if is_allowed(source_address(source[0])) else None
                if response is not None:
                    self._udp.sendto(response, source)
            except BlockingIOError:
                return
            except OSError:
                # This answer cannot be sent, or an earlier one could not be. The client will ask again.
                continue


def _answer_tcp(connection: Connection, answer: Answer, now: float) -> None:
    """Answer the complete queries that a connection has received. Each begins with its length."""
    unread = connection.unread
    while len(unread) >= 2:
        size = int.from_bytes(unread[:2], "big")
        if size <= MAX_QUERY_BYTES and len(unread) < 2 + size:
            return
        response = answer(bytes(unread[2 : 2 + size]), True, now) if size <= MAX_QUERY_BYTES else None
        if response is None:
            # This is not a query, or the rate limit is exceeded. The connection ends, because with TCP the client
            # would wait for an answer.
            connection.ended = True
            return
        connection.unsent += len(response).to_bytes(2, "big") + response
        connection.since = now
        del unread[: 2 + size]
