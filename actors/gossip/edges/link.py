"""Runs one outbound gossip connection: a non-blocking TCP socket, and the client's side of `curve.py`."""

import errno
import select
import socket
from collections import deque
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Protocol

from actors.gossip.edges.curve import CurveClient, RejectedError, Stage
from actors.gossip.edges.descriptors import is_backing_off, local_address, round_trip
from actors.gossip.edges.events import Reason
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.zmtp import ProtocolError
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret
from smeg.edges.system.shortages import SHORTAGES
from smeg.edges.system.sockets import closed_on_error, family_of
from smeg.model.host_setup.kernel_routing import GOSSIP_DSCP
from smeg.model.tunnels.round_trip import RoundTrip

_READ_BYTES_PER_MESSAGE = 256
"""One read takes this many bytes for each message of `Limits.batch`."""


class LinkError(Exception):
    """The connection has failed, or has ended. `violation` says what the holder of the server's key has done wrong."""

    def __init__(self, reason: Reason, violation: str = "") -> None:
        super().__init__(reason)
        self.reason = reason
        self.violation = violation


class OutboundLink(Protocol):
    """The interface of `Link`, which the simulator implements too."""

    descriptor: int
    has_more: bool

    @property
    def stage(self) -> Stage | None: ...
    def set_keepalive(self, idle: float, interval: float, user_timeout: float) -> None: ...
    def round_trip(self) -> RoundTrip: ...
    def local_address(self) -> str: ...
    def is_backing_off(self) -> bool: ...
    def advance(self, messages: list[list[bytes]]) -> None: ...
    def send(self, parts: Sequence[bytes]) -> bool: ...
    def close(self) -> None: ...


class Connector(Protocol):
    def connect(self, server: bytes, endpoint: Endpoint, limits: Limits) -> OutboundLink:
        """Begin to connect to the holder of the key `server`, or raise `LinkError`."""

    def ready(self) -> Iterable[int]:
        """The descriptors of the links that can advance."""


class TcpConnector:
    accepts_names = False

    def __init__(self, own: Secret) -> None:
        self._own = own
        self._poller = select.epoll()
        self.descriptor = self._poller.fileno()
        """Readable while a link is ready."""

    def connect(self, server: bytes, endpoint: Endpoint, limits: Limits) -> Link:
        return Link(self._own, server, endpoint, limits, self._poller)

    def ready(self) -> Iterable[int]:
        return [descriptor for descriptor, _ in self._poller.poll(0)]

    def close(self) -> None:
        self._poller.close()


class Link:
    """Construction begins to connect to the holder of the key `server`, or raises `LinkError`. Call `advance` whenever
    `poller` reports the descriptor."""

    is_proxied = False

    def __init__(self, own: Secret, server: bytes, endpoint: Endpoint, limits: Limits, poller: select.epoll) -> None:
        self._own = own
        self._server = server
        self._poller = poller
        self._max_queued = limits.send_queue
        self._read_size = limits.batch * _READ_BYTES_PER_MESSAGE
        self.has_more = False
        """Whether the last read may have left input behind."""
        self._session: CurveClient | None = None
        """None until TCP is connected."""
        self._unsent: deque[bytes] = deque()
        self._awaits_room = True
        try:
            self._open(endpoint, limits)
        except OSError as error:
            raise LinkError(_why_not_connected(error.errno)) from error
        self.descriptor = self._socket.fileno()

    def _open(self, endpoint: Endpoint, limits: Limits) -> None:
        self._socket = socket.socket(family_of(endpoint.host), socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        with closed_on_error(self._socket):
            self._set_options(limits)
            with suppress(BlockingIOError):
                self._socket.connect((endpoint.host, endpoint.port))
            self._poller.register(self._socket, select.EPOLLIN | select.EPOLLOUT)

    def _finish_connecting(self) -> None:
        if error_number := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise LinkError(_why_not_connected(error_number))

    def _set_options(self, limits: Limits) -> None:
        traffic_class = GOSSIP_DSCP << 2  # The code point is in the upper six bits.
        self._socket.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, traffic_class)
        if self._socket.family == socket.AF_INET6:
            self._socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_TCLASS, traffic_class)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        self.set_keepalive(limits.keepalive, limits.keepalive_interval, limits.first_user_timeout)

    def set_keepalive(self, idle: float, interval: float, user_timeout: float) -> None:
        """Set TCP's keepalive times, and how long sent data may stay unacknowledged. All are seconds."""
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, max(1, round(idle)))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, max(1, round(interval)))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, round(user_timeout * 1000))

    @property
    def stage(self) -> Stage | None:
        """None until TCP is connected."""
        return self._session.stage if self._session is not None else None

    def round_trip(self) -> RoundTrip:
        return round_trip(self.descriptor)

    def local_address(self) -> str:
        return local_address(self.descriptor)

    def is_backing_off(self) -> bool:
        return is_backing_off(self.descriptor)

    def advance(self, messages: list[list[bytes]]) -> None:
        """Finish connecting or read once, and write. Appends complete messages, even if it raises `LinkError`."""
        try:
            if self._session is None:
                self._finish_connecting()
                self._session = CurveClient(self._own, self._server)
            else:
                self._session.feed(self._read(), messages)
        except RejectedError as error:
            raise LinkError(Reason.DENIED) from error
        except ProtocolError as error:
            if error.is_authenticated:
                raise LinkError(Reason.VIOLATION, str(error)) from error
            raise self._ended() from error
        if self._session.has_output and len(self._unsent) < self._max_queued:
            self._unsent.append(self._session.take_output())
        self._write()

    def send(self, parts: Sequence[bytes]) -> bool:
        """Queue a message, after the handshake. Returns False if the queue is full."""
        assert self._session is not None
        if len(self._unsent) >= self._max_queued:
            return False
        self._unsent.append(self._session.seal(parts))
        if not self._awaits_room:
            self._write()
        return True

    def close(self) -> None:
        self._poller.unregister(self._socket)
        self._socket.close()

    def _read(self) -> bytes:
        try:
            data = self._socket.recv(self._read_size)
        except BlockingIOError:
            self.has_more = False
            return b""
        except OSError as error:
            raise self._ended() from error
        if not data:
            raise self._ended()
        self.has_more = len(data) == self._read_size
        return data

    def _ended(self) -> LinkError:
        has_proven_key = self.stage in (Stage.AUTHENTICATION, Stage.READY)
        return LinkError(Reason.CLOSED if has_proven_key else Reason.NO_HANDSHAKE)

    def _write(self) -> None:
        unsent = self._unsent
        with suppress(OSError):  # The socket's buffer is full, or the connection has ended, which `_read` will report.
            while unsent:
                sent = self._socket.send(unsent[0], socket.MSG_NOSIGNAL)
                if sent < len(unsent[0]):
                    unsent[0] = unsent[0][sent:]
                    break
                unsent.popleft()
        if self._awaits_room != bool(unsent):
            self._awaits_room = bool(unsent)
            self._poller.modify(self._socket, select.EPOLLIN | (select.EPOLLOUT if unsent else 0))


def _why_not_connected(error_number: int | None) -> Reason:
    if error_number in SHORTAGES:
        return Reason.NO_SOCKET
    return Reason.REFUSED if error_number == errno.ECONNREFUSED else Reason.UNREACHABLE
