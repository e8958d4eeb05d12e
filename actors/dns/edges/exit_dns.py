"""Receives and limits the DNS queries that nftables redirects to the daemon from exit node users or containers.

The dual-stack UDP and TCP sockets are bound to an interface, not to an address. So only hosts behind that interface can
reach them, even without a firewall, and they cover addresses added later. They never block or parse messages.
"""

import select
import socket
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from ipaddress import IPv6Address

from actors.dns.edges import dns_server
from actors.dns.edges.dns_server import MAX_QUERY_BYTES, UDP_BATCH, ReceivedQuery, tcp_queries
from smeg.edges.netlink.conntrack import original_destination
from smeg.edges.system.sockets import closed_on_error
from smeg.edges.system.tcp_server import Address, Connection, TcpServer, bind_to_interface, source_address

MAX_PENDING, MAX_PENDING_PER_CLIENT = 512, 192
"""Limits on queries that await an upstream server: in total, and per client address."""
_ALL_ADDRESSES = IPv6Address("::")
_PACKET_INFO_SIZE = socket.CMSG_SPACE(20)
"""Bytes of a `struct in6_pktinfo` as ancillary data."""
_AncillaryData = list[tuple[int, int, bytes]]


class RedirectedQuery(ReceivedQuery, frozen=True):
    original_server: Callable[[], Address]
    """Looks up the query's original destination in conntrack. Raises `OSError`."""


class PendingQueries:
    """Counts the queries that await an upstream server, so that no client can starve the others."""

    def __init__(self) -> None:
        self._by_client: Counter[Address] = Counter()

    def admit(self, query: ReceivedQuery) -> bool:
        """Reserve a slot for the query until `reply`. Returns False if a limit is reached."""
        if self._by_client.total() >= MAX_PENDING or self._by_client[query.client] >= MAX_PENDING_PER_CLIENT:
            return False
        self._by_client[query.client] += 1
        return True

    def reply(self, query: ReceivedQuery, response: bytes | None) -> None:
        self._by_client -= Counter([query.client])
        query.reply(response)


class ExitDnsListener(TcpServer):
    """Listens from construction until `close`. Raises `OSError`."""

    def __init__(self, interface: str, port: int) -> None:
        self._udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        with closed_on_error(self._udp):
            bind_to_interface(self._udp, interface)
            self._udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
            self._udp.bind((str(_ALL_ADDRESSES), port))
            super().__init__(_ALL_ADDRESSES, port, dns_server.MAX_CONNECTIONS, dns_server.IDLE_TIMEOUT, interface)
        self._epoll.register(self._udp, select.EPOLLIN)

    def receive(self, now: float) -> list[RedirectedQuery]:
        """Read a bounded batch of queries, so that the calling actor's other messages are not starved."""
        queries = self._receive_udp()
        self._poll(lambda connection: queries.extend(self._take_tcp_queries(connection, now)), lambda _: True, now)
        return queries

    def close(self) -> None:
        super().close()
        self._udp.close()

    def _receive_udp(self) -> list[RedirectedQuery]:
        queries = []
        with suppress(BlockingIOError):
            for _ in range(UDP_BATCH):
                raw, ancillary, _, source = self._udp.recvmsg(MAX_QUERY_BYTES, _PACKET_INFO_SIZE)
                reply = partial(self._reply_udp, ancillary, source)
                original_server = partial(self._udp_destination, ancillary, source)
                client = source_address(source[0])
                queries.append(RedirectedQuery(raw, client, tcp=False, reply=reply, original_server=original_server))
        return queries

    def _reply_udp(self, ancillary: _AncillaryData, source: tuple[str, int], response: bytes | None) -> None:
        """`ancillary` has the query's destination address, which must be the response's source."""
        if response is not None:
            # If sending fails, the client retries.
            with suppress(OSError):
                self._udp.sendmsg([response], ancillary, 0, source)

    def _take_tcp_queries(self, connection: Connection, now: float) -> list[RedirectedQuery]:
        original_server = partial(self._tcp_destination, connection)
        queries = tcp_queries(self, connection, now)
        return [RedirectedQuery(each.raw, each.client, each.tcp, each.reply, original_server) for each in queries]

    def _udp_destination(self, ancillary: _AncillaryData, source: tuple[str, int]) -> Address:
        ((_, _, packet_info),) = ancillary
        local = IPv6Address(packet_info[:16])
        return original_destination(socket.IPPROTO_UDP, (local, self.port), (source_address(source[0]), source[1]))

    def _tcp_destination(self, connection: Connection) -> Address:
        local = source_address(connection.socket.getsockname()[0])
        client_port = connection.socket.getpeername()[1]
        return original_destination(socket.IPPROTO_TCP, (local, self.port), (connection.client, client_port))
