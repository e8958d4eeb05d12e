"""Admits pings from the meshes, and connections to the published ports, as far as the ACL allows."""

import socket
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from ipaddress import ip_address, ip_network
from threading import BoundedSemaphore

from actors.userspace.edges.connections import CONNECT_SECONDS, MAX_CONNECTIONS, Connections, Report, run_limited
from smeg.acl.services import Service, read_service
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.helper import Helper
from smeg.edges.netstack.lookups import Address
from smeg.edges.netstack.stacks import STACKS
from smeg.problems.interfaces import CONNECTION_LIMIT

MAX_PER_SOURCE = 128
_ICMP = next(iter(read_service("icmp")))


class Inbound:
    def __init__(self, connections: Connections, published: Mapping[int, int], report: Report) -> None:
        self._connections = connections
        self._lock = connections.lock
        self._published = published
        self._report = report
        self._sources: list[Address] = []
        self._slots = BoundedSemaphore(MAX_CONNECTIONS)

    def handle_request(self, helper: Helper, message: bytes, handle: socket.socket | None) -> None:
        kind, address, rest = message.split(b" ", 2)
        source = ip_address(address.decode())
        if handle is not None and int(rest) not in self._published:
            handle.close()
        elif handle is not None:
            if not run_limited(self._slots, handle, lambda: self._accept(helper, handle, source, int(rest))):
                self._report(
                    CONNECTION_LIMIT.problem(
                        f"a connection from a mesh found no free slot, of at most {MAX_CONNECTIONS}"
                    )
                )
        elif kind == b"packet" and self._allows(helper, source, _ICMP):
            helper.return_packet(message)

    def _allows(self, helper: Helper, source: Address, service: Service) -> bool:
        with self._lock:
            return STACKS.allows(
                self._connections.routes.present_interface(helper.interface), ip_network(source), service
            )

    def _accept(self, helper: Helper, handle: socket.socket, source: Address, port: int) -> None:
        def is_allowed() -> bool:
            return not self._connections.is_closed and self._allows(helper, source, Service("tcp", port, port))

        if is_allowed():
            with self._counted(source), self._connect_to_localhost(self._published[port]) as local:
                self._connections.carry(handle, local, source, is_allowed)

    def _connect_to_localhost(self, port: int) -> socket.socket:
        with self._connections.logging_failure(Endpoint("localhost", port)):
            with suppress(ConnectionRefusedError):
                return socket.create_connection(("127.0.0.1", port), CONNECT_SECONDS)
            return socket.create_connection(("::1", port), CONNECT_SECONDS)

    @contextmanager
    def _counted(self, source: Address) -> Iterator[None]:
        with self._lock:
            if self._sources.count(source) >= MAX_PER_SOURCE:
                self._report(CONNECTION_LIMIT.problem(f"{source} reached its limit of {MAX_PER_SOURCE} connections"))
                raise ConnectionRefusedError
            self._sources.append(source)
        try:
            yield
        finally:
            with self._lock:
                self._sources.remove(source)
