"""The sockets of the DNS server at one address: UDP, and TCP by RFC 7766. They never wait, and do not interpret queries
or answers.

Clients are checked by their source addresses. It is not enough to listen on an address of the mesh, because a host
answers for each of its addresses on all its interfaces. So another host on the same link could reach the server, too.
"""

from __future__ import annotations

import select
import socket
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address

from smeg.errors import LocalError

MAX_CONNECTIONS = 64
"""TCP connections. One more ends the one that has been quiet for the longest."""
IDLE = 10.0
"""seconds within which a complete query has to arrive on a connection."""
MAX_QUERY = 4096
"""bytes."""
MAX_UNREAD = 64 * 1024
"""bytes of answers that a client has not read yet. Above this number no more of its queries are read."""
BATCH = 64
"""UDP queries, and new connections, that are taken at once."""
READ_SIZE = 1024
"""bytes that are read from a connection at once. The answers to the queries in them are all that a connection may hold
beyond `MAX_UNREAD`."""
ACCEPT_PAUSE = 1.0
"""seconds without new connections after the file descriptors ran out."""
_BACKLOG = 64
_PORTS_TRIED = 8

Source = IPv4Address | IPv6Address
Answer = Callable[[bytes, bool, float], bytes | None]
"""Takes a query, whether it came by TCP, and the time. Returns the answer, or None."""


@dataclass(slots=True)
class Connection:
    socket: socket.socket
    since: float
    """When the last complete query came."""
    unread: bytearray = field(default_factory=bytearray)
    unsent: bytearray = field(default_factory=bytearray)
    ended: bool = False
    """Whether no more queries are read from this connection."""


class DnsServer:
    """Listens from construction to `close`. With `port` 0 a free port is taken. Raises `LocalError`: `dns-unusable`."""

    def __init__(self, address: Source, port: int) -> None:
        self.address = address
        self._connections: dict[int, Connection] = {}
        self._paused_until: float | None = None
        self._udp, self._listener = _bind(address, port)
        self.port: int = self._udp.getsockname()[1]
        self._epoll = select.epoll()
        for sock in (self._udp, self._listener):
            self._epoll.register(sock, select.EPOLLIN)

    def __str__(self) -> str:
        return f"[{self.address}]:{self.port}" if self.address.version == 6 else f"{self.address}:{self.port}"

    @property
    def descriptor(self) -> int:
        """Readable when `serve` has something to do."""
        return self._epoll.fileno()

    def serve(self, answer: Answer, is_allowed: Callable[[Source], bool], now: float) -> None:
        """Answer queries that have come. Their number is limited, so that others get their turn."""
        for descriptor, events in self._epoll.poll(0):
            connection = self._connections.get(descriptor)
            if descriptor == self._udp.fileno():
                self._receive(answer, is_allowed, now)
            elif descriptor == self._listener.fileno():
                self._accept(is_allowed, now)
            elif connection is not None:
                if events & ~select.EPOLLOUT:
                    self._read(connection, answer, now)
                self._write(connection)

    def next_deadline(self) -> float | None:
        timeouts = [connection.since + IDLE for connection in self._connections.values()]
        return min([*timeouts, *([self._paused_until] if self._paused_until is not None else [])], default=None)

    def tick(self, now: float) -> None:
        """End connections that have been quiet for too long."""
        for connection in [each for each in self._connections.values() if now >= each.since + IDLE]:
            self._end(connection)
        if self._paused_until is not None and now >= self._paused_until:
            self._paused_until = None
            self._epoll.register(self._listener, select.EPOLLIN)

    def close(self) -> None:
        for connection in list(self._connections.values()):
            self._end(connection)
        for sock in (self._udp, self._listener):
            sock.close()
        self._epoll.close()

    # UDP.

    def _receive(self, answer: Answer, is_allowed: Callable[[Source], bool], now: float) -> None:
        for _ in range(BATCH):
            try:
                query, source = self._udp.recvfrom(MAX_QUERY)
                response = answer(query, False, now) if is_allowed(_address(source)) else None
                if response is not None:
                    self._udp.sendto(response, source)
            except BlockingIOError:
                return
            except OSError:
                # This answer cannot be sent, or an earlier one could not be. The client will ask again.
                continue

    # TCP.

    def _accept(self, is_allowed: Callable[[Source], bool], now: float) -> None:
        for _ in range(BATCH):
            try:
                sock, source = self._listener.accept()
            except BlockingIOError:
                return
            except ConnectionError:
                continue
            except OSError:
                self._paused_until = now + ACCEPT_PAUSE
                self._epoll.unregister(self._listener)
                return
            if not is_allowed(_address(source)):
                sock.close()
                continue
            sock.setblocking(False)
            if len(self._connections) >= MAX_CONNECTIONS:
                self._end(min(self._connections.values(), key=lambda each: each.since))
            self._connections[sock.fileno()] = Connection(sock, now)
            self._epoll.register(sock, select.EPOLLIN)

    def _read(self, connection: Connection, answer: Answer, now: float) -> None:
        if connection.ended or len(connection.unsent) > MAX_UNREAD:
            return
        try:
            data = connection.socket.recv(READ_SIZE)
        except BlockingIOError:
            return
        except OSError:
            connection.ended = True
            connection.unsent.clear()
            return
        connection.ended = not data
        connection.unread += data
        at = 0
        while len(connection.unread) >= at + 2:
            size = int.from_bytes(connection.unread[at : at + 2], "big")
            end = at + 2 + size
            if size <= MAX_QUERY and end > len(connection.unread):
                break
            response = answer(bytes(connection.unread[at + 2 : end]), True, now) if size <= MAX_QUERY else None
            if response is None:
                # This is not a query, or there is no time to answer it. The connection ends, because with TCP the
                # client would wait for an answer.
                connection.ended = True
                break
            connection.unsent += len(response).to_bytes(2, "big") + response
            connection.since = now
            at = end
        del connection.unread[:at]

    def _write(self, connection: Connection) -> None:
        try:
            if connection.unsent:
                del connection.unsent[: connection.socket.send(connection.unsent)]
        except BlockingIOError:
            pass
        except OSError:
            connection.ended = True
            connection.unsent.clear()
        if connection.ended and not connection.unsent:
            self._end(connection)
            return
        reading = not connection.ended and len(connection.unsent) <= MAX_UNREAD
        events = (select.EPOLLIN if reading else 0) | (select.EPOLLOUT if connection.unsent else 0)
        self._epoll.modify(connection.socket, events)

    def _end(self, connection: Connection) -> None:
        del self._connections[connection.socket.fileno()]
        connection.socket.close()


def _address(source: Iterable[object]) -> Source:
    text = str(next(iter(source))).partition("%")[0]
    return IPv6Address(text) if ":" in text else IPv4Address(text)


def _bind(address: Source, port: int) -> tuple[socket.socket, socket.socket]:
    """A UDP socket and a listening TCP socket on the same port."""
    for _ in range(1 if port else _PORTS_TRIED):
        family = socket.AF_INET6 if address.version == 6 else socket.AF_INET
        udp = socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        tcp = socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            udp.bind((str(address), port))
            tcp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            tcp.bind((str(address), udp.getsockname()[1]))
            tcp.listen(_BACKLOG)
        except OSError as error:
            failure = error
            udp.close()
            tcp.close()
        else:
            return udp, tcp
    hint = "choose another dnsPort or dnsAddress; ports below 1024 need the capability NET_BIND_SERVICE"
    message = f"cannot serve names at {address} port {port}: {failure.strerror}"
    raise LocalError("dns-unusable", message, hint)
