"""Owns the three UDP sockets for heartbeats. It does not parse datagrams.

- The *listening* socket is bound to the gossip port. Datagrams to a client leave from it, because the client's NAT
  accepts only packets from the address and port that the client sent to.
- The *sending* socket has an ephemeral port, and is never read.
- The *return* socket has an ephemeral port too. It opens a NAT mapping, and receives a peer's datagrams through it.
"""

import select
import socket
import struct
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Protocol

from msgspec import Struct

from actors.gossip.edges.heartbeat_format import MAX_DATAGRAM_BYTES
from actors.gossip.edges.listener import ALL_ADDRESSES
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.sockets import set_receive_buffer, set_send_buffer, underlay_socket

DATAGRAMS_PER_SECOND = 4096
RECEIVE_BUFFER = DATAGRAMS_PER_SECOND * 1024
"""In bytes. The kernel doubles the value and charges nearly 1 KiB per datagram, so it holds 2 s of heartbeats."""
MAX_WAITING = 3 * DATAGRAMS_PER_SECOND
"""Bounds one `read` during a flood. It exceeds the buffer's capacity, so `read` normally drains the socket."""
SEND_BUFFER = RECEIVE_BUFFER
"""A peer sends to all its clients at once."""
_SO_TIMESTAMP = 29
"""From asm-generic/socket.h."""
_TIMEVAL = struct.Struct("ll")
_IN6_PKTINFO_BYTES = 20
_ANCILLARY_BYTES = socket.CMSG_SPACE(_IN6_PKTINFO_BYTES) + socket.CMSG_SPACE(_TIMEVAL.size)
_ANY_INTERFACE = bytes(4)


class Origin(Struct, frozen=True):
    """The source and destination of a datagram that reached the listening socket."""

    source: tuple[object, ...]
    """The sender's socket address."""
    packet_info: list[tuple[int, int, bytes]]
    """The IP_PKTINFO or IPV6_PKTINFO ancillary data, with the local address."""

    def without_interface(self) -> Origin:
        """A copy with the interface index zeroed, so that routing chooses the interface for replies."""
        info: list[tuple[int, int, bytes]] = []
        for level, kind, data in self.packet_info:
            if level == socket.IPPROTO_IP:  # `in_pktinfo` begins with the index.
                info.append((level, kind, _ANY_INTERFACE + data[4:]))
            else:  # `in6_pktinfo` has it after the address.
                info.append((level, kind, data[:16] + _ANY_INTERFACE))
        return Origin(self.source, info)


class DatagramSockets(Protocol):
    """The interface of `HeartbeatSockets`, which the simulator implements too."""

    @property
    def descriptor(self) -> int: ...
    def set_polling_enabled(self, enabled: bool) -> None: ...
    def listen(self, address_and_port: tuple[str, int]) -> bool: ...
    def read(self) -> Iterator[tuple[bytes, Origin | None, float]]: ...
    def send(self, datagram: bytes, endpoint: Endpoint) -> None: ...
    def send_from_return_socket(self, datagram: bytes, endpoint: Endpoint) -> None: ...
    def send_back(self, datagram: bytes, origin: Origin) -> None: ...
    def close(self) -> None: ...


class HeartbeatSockets:
    """Opens each socket on first use. Send errors are treated as packet loss."""

    def __init__(self, on_error: Callable[[OSError], None] | None = None) -> None:
        """`on_error` is told why a socket cannot be opened or bound, once for each error number."""
        self._on_error = on_error
        self._reported_errnos: set[int | None] = set()
        # Callers poll this descriptor, which stays the same when a socket is opened or rebound.
        self._epoll = select.epoll()
        self._listening: socket.socket | None = None
        self._sending: socket.socket | None = None
        self._return_socket: socket.socket | None = None
        self._bound_to: tuple[str, int] | None = None
        """The address and port of the last attempt to bind, even if it has failed."""

    @property
    def descriptor(self) -> int:
        return self._epoll.fileno()

    def set_polling_enabled(self, enabled: bool) -> None:
        """While disabled, waiting datagrams do not make `descriptor` readable."""
        for each in filter(None, (self._listening, self._return_socket)):
            self._epoll.modify(each, select.EPOLLIN if enabled else 0)

    def close(self) -> None:
        for each in filter(None, (self._listening, self._sending, self._return_socket)):
            each.close()
        self._epoll.close()

    def listen(self, address_and_port: tuple[str, int]) -> bool:
        """Bind the listening socket, unless binding to this address has failed before. Returns whether it is bound."""
        if address_and_port != self._bound_to:
            if self._listening is not None:
                self._epoll.unregister(self._listening)
                self._listening.close()
            self._listening = self._bound_to = None
            address, port = address_and_port
            host = "" if address == ALL_ADDRESSES else address
            with self._reporting_errors():
                unbound = _open_listening(host)  # Without a free descriptor, the next call tries again.
                self._bound_to = address_and_port
                self._listening = _bind_or_close(unbound, host, port)
            if self._listening is not None:
                self._epoll.register(self._listening, select.EPOLLIN)
        return self._listening is not None

    def read(self) -> Iterator[tuple[bytes, Origin | None, float]]:
        """Yield (datagram, origin, age in seconds) for all waiting datagrams. The return socket's have no origin."""
        wall_time = time.time()
        for each in filter(None, (self._listening, self._return_socket)):
            with suppress(OSError):  # `BlockingIOError` ends the loop when the socket is drained.
                for _ in range(MAX_WAITING):
                    datagram, info, _, source = each.recvmsg(MAX_DATAGRAM_BYTES + 1, _ANCILLARY_BYTES)
                    # The kernel puts the timestamp first.
                    _, _, timestamp = info.pop(0)
                    seconds, microseconds = _TIMEVAL.unpack(timestamp)
                    age = wall_time - seconds - microseconds / 1e6
                    origin = Origin(source, info) if each is self._listening else None
                    yield datagram, origin, age

    def send(self, datagram: bytes, endpoint: Endpoint) -> None:
        if self._sending is None:
            with self._reporting_errors():
                self._sending = _open_dual_stack()
        if self._sending is not None:
            _send_to(self._sending, datagram, endpoint)

    def send_from_return_socket(self, datagram: bytes, endpoint: Endpoint) -> None:
        if self._return_socket is None:
            with self._reporting_errors():
                self._return_socket = _open_dual_stack()
                self._return_socket.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMP, 1)
                self._epoll.register(self._return_socket, select.EPOLLIN)
        if self._return_socket is not None:
            _send_to(self._return_socket, datagram, endpoint)

    def send_back(self, datagram: bytes, origin: Origin) -> None:
        if self._listening is not None:
            with suppress(OSError):
                self._listening.sendmsg([datagram], origin.packet_info, 0, origin.source)

    @contextmanager
    def _reporting_errors(self) -> Iterator[None]:
        """Report an `OSError` instead of raising it, because heartbeats fall back to TCP."""
        try:
            yield
        except OSError as error:
            if self._on_error is not None and error.errno not in self._reported_errnos:
                self._reported_errnos.add(error.errno)
                self._on_error(error)


def _send_to(sender: socket.socket, datagram: bytes, endpoint: Endpoint) -> None:
    needs_mapping = sender.family is socket.AF_INET6 and ":" not in endpoint.host
    host = f"::ffff:{endpoint.host}" if needs_mapping else endpoint.host
    with suppress(OSError):
        sender.sendto(datagram, (host, endpoint.port))


def _open_dual_stack() -> socket.socket:
    """Open a dual-stack socket, or an IPv4 one on a host without IPv6. It bypasses the tunnels: heartbeats detect the
    failure of an exit node, so they must not be routed through one."""
    try:
        sock = underlay_socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    except OSError:
        sock = underlay_socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    return sock


def _open_listening(address: str) -> socket.socket:
    """An unbound socket that can listen at `address`, which is empty for all addresses."""
    is_ipv4 = bool(address) and ":" not in address
    sock = underlay_socket(socket.AF_INET, socket.SOCK_DGRAM) if is_ipv4 else _open_dual_stack()
    sock.setblocking(False)
    set_receive_buffer(sock, RECEIVE_BUFFER)
    set_send_buffer(sock, SEND_BUFFER)
    sock.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMP, 1)
    if sock.family is socket.AF_INET6:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    else:
        sock.setsockopt(socket.IPPROTO_IP, socket.IP_PKTINFO, 1)
    return sock


def _bind_or_close(sock: socket.socket, address: str, port: int) -> socket.socket:
    try:
        sock.bind((address, port))
    except OSError:
        sock.close()
        raise
    return sock
