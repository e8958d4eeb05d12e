"""Provides a non-blocking, epoll-based TCP server with buffers and timeouts, for the DNS and metrics servers."""

import select
import socket
from collections.abc import Callable, Collection
from ipaddress import IPv4Address, IPv6Address, ip_address

from msgspec import Struct, field

from smeg.edges.system.sockets import closed_on_error
from smeg.util.schedule import Schedule

MAX_UNSENT = 64 * 1024
"""Backpressure: while more bytes than this are queued for a client, its requests are not read."""
READ_SIZE = 1024
"""Kept small, because the responses to one read may overshoot `MAX_UNSENT`."""
MAX_ACCEPTS_IN_A_ROW = 64
ACCEPT_PAUSE = 1.0
"""Seconds without new connections after the file descriptors ran out."""
_BACKLOG = 64

Address = IPv4Address | IPv6Address


class Connection(Struct):
    socket: socket.socket
    client: Address
    timer_started_at: float
    unread: bytearray = field(default_factory=bytearray)
    unsent: bytearray = field(default_factory=bytearray)
    is_input_closed: bool = False
    """Whether reading has stopped. The connection closes once all responses are sent."""
    pending_responses: int = 0
    """Requests whose response is still to be passed to `TcpServer.send`."""

    @property
    def is_reading(self) -> bool:
        return not self.is_input_closed and len(self.unsent) <= MAX_UNSENT

    def abort(self) -> None:
        self.is_input_closed = True
        self.pending_responses = 0
        self.unsent.clear()


class TcpServer:
    """A base class. A subclass calls `_poll` whenever `descriptor` is readable, and parses `Connection.unread`.

    It listens from construction (which raises `OSError`) until `close`. Port 0 picks a free one. With `interface`, the
    socket is dual-stack, and bound to that interface. A connection is closed `timeout` seconds after it was accepted,
    unless the subclass advances its `timer_started_at`. Beyond `max_connections`, the next to time out is closed.
    """

    def __init__(self, address: Address, port: int, max_connections: int, timeout: float, interface: str = "") -> None:
        self._max_connections = max_connections
        self._timeout = timeout
        self._connections: dict[int, Connection] = {}
        self._paused_until: float | None = None
        self._listener = socket.socket(family_of(address), socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        with closed_on_error(self._listener):
            self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if interface:
                bind_to_interface(self._listener, interface)
            self._listener.bind((str(address), port))
            self._listener.listen(_BACKLOG)
        self.port: int = self._listener.getsockname()[1]
        self.endpoint = f"[{address}]:{self.port}" if address.version == 6 else f"{address}:{self.port}"
        self._epoll = select.epoll()
        self._epoll.register(self._listener, select.EPOLLIN)

    @property
    def descriptor(self) -> int:
        """Readable when there is something to serve."""
        return self._epoll.fileno()

    @property
    def connections(self) -> Collection[Connection]:
        return list(self._connections.values())

    def act(self, schedule: Schedule) -> None:
        """Close the connections whose timeout has passed, and accept new ones again after a pause."""
        for connection in self.connections:
            if schedule.is_due(connection.timer_started_at + self._timeout):
                self._disconnect(connection)
        if schedule.is_due(self._paused_until):
            self._paused_until = None
            self._epoll.register(self._listener, select.EPOLLIN)

    def send(self, connection: Connection, response: bytes) -> None:
        """Send one of the pending responses, unless the connection has closed."""
        if self._connections.get(connection.socket.fileno()) is connection:
            connection.pending_responses -= 1
            connection.unsent += response
            self._write(connection)

    def close(self) -> None:
        for connection in self.connections:
            self._disconnect(connection)
        self._listener.close()
        self._epoll.close()

    def _poll(self, on_data: Callable[[Connection], None], is_allowed: Callable[[Address], bool], now: float) -> None:
        """Accept, read and write whatever is ready. `on_data` is called for each connection with new input. It may
        append to `unsent`, but must not call `send`, which can close the connection."""
        for descriptor, events in self._epoll.poll(0):
            if descriptor == self._listener.fileno():
                self._accept(is_allowed, now)
            elif (connection := self._connections.get(descriptor)) is not None:
                may_read = events & ~select.EPOLLOUT and connection.is_reading
                if may_read and _read(connection):
                    on_data(connection)
                elif events & (select.EPOLLERR | select.EPOLLHUP):
                    connection.abort()
                self._write(connection)

    def _accept(self, is_allowed: Callable[[Address], bool], now: float) -> None:
        for _ in range(MAX_ACCEPTS_IN_A_ROW):
            try:
                sock, (host, *_) = self._listener.accept()
            except BlockingIOError:
                return
            except ConnectionError:
                continue
            except OSError:  # Such as running out of file descriptors.
                self._paused_until = now + ACCEPT_PAUSE
                self._epoll.unregister(self._listener)
                return

            client = source_address(host)
            if not is_allowed(client):
                sock.close()
                continue
            sock.setblocking(False)
            if len(self._connections) >= self._max_connections:
                next_to_time_out = min(self.connections, key=lambda each: each.timer_started_at)
                self._disconnect(next_to_time_out)
            self._connections[sock.fileno()] = Connection(sock, client, now)
            self._epoll.register(sock, select.EPOLLIN)

    def _write(self, connection: Connection) -> None:
        """Send what the socket takes. Then close the connection if it is finished, or update what epoll waits for."""
        try:
            if connection.unsent:
                sent_bytes = connection.socket.send(connection.unsent)
                del connection.unsent[:sent_bytes]
        except BlockingIOError:
            pass
        except OSError:
            connection.abort()

        if connection.is_input_closed and not connection.unsent and not connection.pending_responses:
            self._disconnect(connection)
            return

        events = 0
        if connection.is_reading:
            events |= select.EPOLLIN
        if connection.unsent:
            events |= select.EPOLLOUT
        self._epoll.modify(connection.socket, events)

    def _disconnect(self, connection: Connection) -> None:
        del self._connections[connection.socket.fileno()]
        # Closing alone does not unregister while a forked child still holds a copy of the descriptor.
        self._epoll.unregister(connection.socket)
        connection.socket.close()


def _read(connection: Connection) -> bool:
    """Returns whether new bytes have arrived."""
    try:
        data = connection.socket.recv(READ_SIZE)
    except BlockingIOError:
        return False
    except OSError:
        connection.abort()
        return False
    connection.is_input_closed = not data
    connection.unread += data
    return bool(data)


def bind_to_interface(sock: socket.socket, interface: str) -> None:
    """Make an IPv6 socket dual-stack, and restrict it to one interface."""
    sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())


def family_of(address: Address) -> socket.AddressFamily:
    return socket.AF_INET6 if address.version == 6 else socket.AF_INET


def source_address(host: str) -> Address:
    return ip_address(host.partition("%")[0])
