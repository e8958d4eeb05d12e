"""The sockets at which the daemon gets redirected DNS queries: UDP and TCP of both families, at one interface.

They are bound to the interface, not to an address. So only the members or containers behind that interface reach them,
even without a packet filter, and they work for addresses that the interface gets later. They never wait, and do not
interpret queries or answers.
"""

from __future__ import annotations

import select
import socket
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from ipaddress import IPv6Address

from smeg.edges.netlink.conntrack import original_destination
from smeg.edges.serving.dns_server import (
    IDLE_TIMEOUT,
    MAX_CONNECTIONS,
    MAX_QUERY_BYTES,
    UDP_BATCH,
    ReceivedQuery,
    tcp_queries,
)
from smeg.edges.serving.tcp_server import Address, Connection, TcpServer, bind_to_interface, source_address

MAX_PENDING, MAX_PENDING_OF_CLIENT = 512, 192
"""Queries that wait for another server: in all, and from one address."""
_ANY = IPv6Address("::")
_PACKET_INFO_SIZE = socket.CMSG_SPACE(20)
"""Bytes of a `struct in6_pktinfo` as ancillary data."""


class RedirectedQuery(ReceivedQuery, frozen=True):
    named_server: Callable[[], Address]
    """Finds the address to which the client has sent the query. Raises `OSError`."""


class PendingQueries:
    """Counts the queries that wait for another server, so that no client can crowd out the others."""

    def __init__(self) -> None:
        self._by_client: Counter[Address] = Counter()

    def admit(self, query: ReceivedQuery) -> bool:
        """False if too many queries wait. Otherwise the query counts until `reply`."""
        if self._by_client.total() >= MAX_PENDING or self._by_client[query.client] >= MAX_PENDING_OF_CLIENT:
            return False
        self._by_client[query.client] += 1
        return True

    def reply(self, query: ReceivedQuery, answer: bytes) -> None:
        self._by_client -= Counter([query.client])
        query.reply(answer)


class ExitDnsListener(TcpServer):
    """Raises `OSError`."""

    def __init__(self, interface: str, port: int) -> None:
        self._udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        try:
            bind_to_interface(self._udp, interface)
            self._udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
            self._udp.bind((str(_ANY), port))
            super().__init__(_ANY, port, MAX_CONNECTIONS, IDLE_TIMEOUT, interface)
        except OSError:
            self._udp.close()
            raise
        self._epoll.register(self._udp, select.EPOLLIN)

    def receive(self, now: float) -> list[RedirectedQuery]:
        """The queries that have arrived. Their number is limited, so that the actor's other messages get their turn."""
        queries = self._receive_udp()
        self._poll(lambda connection: queries.extend(self._split(connection, now)), lambda _: True, now)
        return queries

    def close(self) -> None:
        super().close()
        self._udp.close()

    def _receive_udp(self) -> list[RedirectedQuery]:
        queries = []
        with suppress(BlockingIOError):
            for _ in range(UDP_BATCH):
                raw, arrival, _, source = self._udp.recvmsg(MAX_QUERY_BYTES, _PACKET_INFO_SIZE)
                reply = partial(self._reply_udp, arrival, source)
                named_server = partial(self._named_by_udp, arrival, source)
                queries.append(RedirectedQuery(raw, source_address(source[0]), False, reply, named_server))
        return queries

    def _reply_udp(self, arrival: list[tuple[int, int, bytes]], source: tuple[str, int], answer: bytes | None) -> None:
        """`arrival` has the address to which the query was sent. The answer has to come from there."""
        if answer is not None:
            # If the answer cannot be sent, the client will ask again.
            with suppress(OSError):
                self._udp.sendmsg([answer], arrival, 0, source)

    def _split(self, connection: Connection, now: float) -> list[RedirectedQuery]:
        named_server = partial(self._named_by_tcp, connection)
        queries = tcp_queries(self, connection, now)
        return [RedirectedQuery(each.raw, each.client, True, each.reply, named_server) for each in queries]

    def _named_by_udp(self, arrival: list[tuple[int, int, bytes]], source: tuple[str, int]) -> Address:
        ((_, _, packet_info),) = arrival
        own = IPv6Address(packet_info[:16])
        return original_destination(socket.IPPROTO_UDP, (own, self.port), (source_address(source[0]), source[1]))

    def _named_by_tcp(self, connection: Connection) -> Address:
        own, client_port = source_address(connection.socket.getsockname()[0]), connection.socket.getpeername()[1]
        return original_destination(socket.IPPROTO_TCP, (own, self.port), (connection.client, client_port))
