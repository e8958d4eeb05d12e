"""Carries TCP connections between this host and the meshes' helpers, and ends those that lose their permission.

Each connection has a thread, which only waits while a helper copies the data.
"""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from threading import BoundedSemaphore, Event, RLock, Thread

from smeg.core import Message
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.helper import Helper
from smeg.edges.netstack.proxy_requests import PING, PING_TEST, ProxyRequest
from smeg.edges.netstack.stacks import STACKS
from smeg.edges.system.sockets import parse_address
from smeg.edges.underlay.http_proxy import HttpProxy, connect_through
from smeg.host.own_pings import SELF_TEST_PREFIX
from smeg.host.userspace_routes import UserspaceRoutes
from smeg.rules.services import Service, read_service

MAX_CONNECTIONS = 512
"""In each direction."""
MAX_PER_SOURCE = 128
_CONNECT_SECONDS = 20.0
_SHORT_NAME_SECONDS = 1.0
_ICMP = next(iter(read_service("icmp")))
Address = IPv4Address | IPv6Address


def run_limited(slots: BoundedSemaphore, connection: socket.socket, serve: Callable[[], None]) -> None:
    """Serve a connection in a thread, and close it: at once if no slot or thread is free."""

    def run() -> None:
        try:
            with connection, suppress(OSError):  # One of its ends has gone.
                serve()
        finally:
            slots.release()

    if slots.acquire(blocking=False):
        with suppress(RuntimeError):
            Thread(target=run, name="connection", daemon=True).start()
            return
        slots.release()
    connection.close()


class Gateway:
    def __init__(
        self, zone: str, published: Mapping[int, int], proxy: HttpProxy | None, warn: Callable[..., None]
    ) -> None:
        """`published` has the local port for each port in the meshes. `proxy` is for other destinations."""
        self._published = published
        self._proxy = proxy
        self._warn = warn
        self._failing: set[Endpoint] = set()
        """The destinations of port forwards and published ports whose last connection has failed."""
        self.routes = UserspaceRoutes(zone)
        self._lock = RLock()
        """Guards `routes`, `_open` and `_sources`."""
        self._open: dict[socket.socket, Callable[[], bool]] = {}
        """The handles, each with the condition under which it may stay."""
        self._sources: list[Address] = []
        self._inbound_slots = BoundedSemaphore(MAX_CONNECTIONS)
        self._is_closed = False

    def update(self, message: Message) -> None:
        with self._lock:
            self.routes.update(message)

    def end_forbidden(self) -> None:
        with self._lock:
            for handle, may_stay in self._open.items():
                if self._is_closed or not may_stay():
                    handle.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._is_closed = True
        self.end_forbidden()

    def _carry(
        self,
        handle: socket.socket,
        local: socket.socket,
        remote: Address,
        prefix: bytes,
        is_allowed: Callable[[], bool],
    ) -> None:
        with self._lock:
            if self._is_closed or not is_allowed():
                return
            socket.send_fds(handle, [b"+" + prefix], [local.fileno()])
            was_member = self.routes.is_member(remote)
            self._open[handle] = lambda: is_allowed() and (not was_member or self.routes.is_member(remote))
        try:
            local.close()
            handle.recv(1)
        finally:
            with self._lock:
                del self._open[handle]

    @contextmanager
    def _logging_failure(self, to: Endpoint) -> Iterator[None]:
        """Log the first of a series of failures, for a caller that sees only a closed connection."""
        try:
            yield
        except OSError as error:
            if to not in self._failing:
                self._failing.add(to)
                self._warn("cannot forward a connection", to=str(to), reason=error.strerror or str(error))
            raise
        self._failing.discard(to)

    # From the meshes.

    def handle_request(self, helper: Helper, message: bytes, handle: socket.socket | None) -> None:
        kind, address, rest = message.split(b" ", 2)
        source = ip_address(address.decode())
        if handle is not None and int(rest) not in self._published:
            handle.close()
        elif handle is not None:
            run_limited(self._inbound_slots, handle, lambda: self._accept(helper, handle, source, int(rest)))
        elif kind == b"packet" and self._allows(helper, source, _ICMP):
            helper.return_packet(message)

    def _allows(self, helper: Helper, source: Address, service: Service) -> bool:
        with self._lock:
            return STACKS.allows(self.routes.present_interface(helper.interface), ip_network(source), service)

    def _accept(self, helper: Helper, handle: socket.socket, source: Address, port: int) -> None:
        def is_allowed() -> bool:
            return not self._is_closed and self._allows(helper, source, Service("tcp", port, port))

        if is_allowed():
            with self._counted(source), self._connect_to_localhost(self._published[port]) as local:
                self._carry(handle, local, source, b"", is_allowed)

    def _connect_to_localhost(self, port: int) -> socket.socket:
        with self._logging_failure(Endpoint("localhost", port)):
            with suppress(ConnectionRefusedError):
                return socket.create_connection(("127.0.0.1", port), _CONNECT_SECONDS)
            return socket.create_connection(("::1", port), _CONNECT_SECONDS)

    @contextmanager
    def _counted(self, source: Address) -> Iterator[None]:
        with self._lock:
            if self._sources.count(source) >= MAX_PER_SOURCE:
                raise ConnectionRefusedError
            self._sources.append(source)
        try:
            yield
        finally:
            with self._lock:
                self._sources.remove(source)

    # From this host.

    def serve(self, client: socket.socket, request: ProxyRequest) -> None:
        """Returns when the connection has ended. Raises `OSError`."""
        try:
            with nullcontext() if request.method else self._logging_failure(request.to):
                remote, in_mesh = self._dial(request)
        except OSError as error:
            client.sendall(request.failure(error))
            return
        with remote:
            client.sendall(request.success())
            if in_mesh is None:
                remote.sendall(request.prefix)
                _copy_both_ways(client, remote)
            elif request.method not in (PING, PING_TEST):
                self._carry(remote, client, in_mesh, request.prefix, lambda: True)

    def _dial(self, request: ProxyRequest) -> tuple[socket.socket, Address | None]:
        """A handle with its destination, or an ordinary connection with None."""
        echo_data = {PING: b"ping", PING_TEST: SELF_TEST_PREFIX}.get(request.method)
        destinations = self._destinations(request.to.host)
        if destinations is None and echo_data is None:
            return connect_through(self._proxy, request.to, _CONNECT_SECONDS), None
        failure = OSError(errno.EHOSTUNREACH, "No mesh has this destination")
        for interface, address in destinations or ():
            try:
                if (helper := STACKS.helpers.get(interface)) is None:
                    raise OSError(errno.ENETDOWN, "The interface of the mesh is down")
                return helper.dial(Endpoint(str(address), request.to.port), _CONNECT_SECONDS, echo_data), address
            except TimeoutError:
                raise
            except OSError as error:
                failure = error
        raise failure

    def _destinations(self, host: str) -> list[tuple[str, Address]] | None:
        """None for a host outside the meshes. A single label means a member only if it means nothing to this host."""
        if (literal := parse_address(host)) is None and not _is_valid_name(host):
            raise OSError(errno.EINVAL, "This is not a host name")
        with self._lock:
            by_name = None if literal or host.lower() == "localhost" else self.routes.by_name(host)
        if by_name is not None and "." in host:
            return by_name
        seconds = _SHORT_NAME_SECONDS if by_name or self._proxy else _CONNECT_SECONDS
        addresses = [literal] if literal is not None else _look_up(host, seconds)
        with self._lock:
            return (self.routes.by_address(addresses) or None) if addresses else by_name


def _look_up(host: str, seconds: float) -> list[Address]:
    """Empty after any failure. Gossip's resolver has few slots, which a busy proxy must not take."""
    pool = ThreadPoolExecutor(1)
    lookup = pool.submit(socket.getaddrinfo, host, None, type=socket.SOCK_STREAM)
    pool.shutdown(wait=False)
    with suppress(OSError):
        return [ip_address(address[0]) for *_, address in lookup.result(seconds)]
    return []


def _is_valid_name(host: str) -> bool:
    labels = host.removesuffix(".").split(".")
    return host.isascii() and all(
        len(each) < 64 and each.replace("-", "").replace("_", "").isalnum() for each in labels
    )


def _copy_both_ways(one: socket.socket, other: socket.socket) -> None:
    """After an error, closing either socket sends a reset, so that a truncated stream does not look complete."""
    failed = Event()
    finished: set[socket.socket] = set()

    def check_for_reset(source: socket.socket) -> None:
        """The kernel reports a reset once. If the sending thread got it, the receiving one sees an ordinary end."""
        try:
            source.send(b"")
        except BrokenPipeError:
            if source not in finished:
                raise

    def copy(source: socket.socket, target: socket.socket) -> None:
        try:
            while data := source.recv(65536):
                target.sendall(data)
            check_for_reset(source)
            finished.add(target)
        except OSError:
            failed.set()
            for each in (source, target):
                each.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        with suppress(OSError):  # SHUT_RD wakes the other thread without sending a FIN.
            target.shutdown(socket.SHUT_RD if failed.is_set() else socket.SHUT_WR)

    for each in (one, other):
        each.settimeout(None)
        each.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    back = Thread(target=copy, args=(other, one), name="connection", daemon=True)
    back.start()
    copy(one, other)
    back.join()
