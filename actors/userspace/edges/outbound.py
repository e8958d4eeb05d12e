"""Connects a local program to its destination: through a mesh, directly, or through another proxy."""

import errno
import socket
import time
from contextlib import nullcontext

from actors.userspace.edges.connections import CONNECT_SECONDS, Connections
from actors.userspace.edges.plain_http import Exchange
from actors.userspace.join_grace import JoinGrace
from actors.userspace.userspace_routes import Destinations
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.lookups import SHORT_NAME_SECONDS, Address, is_valid_name, look_up
from smeg.edges.netstack.proxy_requests import PING, PING_TEST, ProxyRequest
from smeg.edges.netstack.stacks import STACKS
from smeg.edges.netstack.streams import copy_both_ways, reset_at_close, tcp_pair
from smeg.edges.system.interfaces import all_addresses, is_container_bridge
from smeg.edges.system.sockets import parse_address
from smeg.edges.underlay.http_proxy import HttpProxy, connect_through
from smeg.util.prefixes import Network
from smeg.wire.own_pings import SELF_TEST_PREFIX

_RETRY_SECONDS = 0.25


class Outbound:
    """Serves the requests of the local proxy and of port forwards: it dials the destination, and copies the data.

    A connection into a mesh is a *handle*: a socket that stands for a connection in the helper, `smeg-netstack`.
    """

    def __init__(self, connections: Connections, grace: JoinGrace, proxy: HttpProxy | None) -> None:
        self._connections = connections
        self._routes = connections.routes
        self._lock = connections.lock
        self._grace = grace
        self._proxy = proxy

    def serve(self, client: socket.socket, request: ProxyRequest) -> None:
        is_port_forward = not request.method
        try:
            with self._connections.logging_failure(request.to) if is_port_forward else nullcontext():
                remote, in_mesh = self._dial(request, is_probe=client.family == socket.AF_UNIX)
        except OSError as error:
            client.sendall(request.failure(error))
            if is_port_forward:
                reset_at_close(client)
            return

        with remote:
            if request.is_plain_http:
                self._serve_plain_http(client, request, remote, in_mesh)
                return
            if reply := request.success():
                client.sendall(reply)
            if in_mesh is None:
                copy_both_ways(client, remote)
            elif request.method not in (PING, PING_TEST):
                self._connections.carry(remote, client, in_mesh)

    def _serve_plain_http(
        self, client: socket.socket, request: ProxyRequest, remote: socket.socket, in_mesh: Address | None
    ) -> None:
        if in_mesh is None:
            proxy = self._proxy_for(request)
            remote.sendall(request.head_for_proxy(proxy.authorization) if proxy else request.head_for_server())
            Exchange(client, remote, request).run()
            return

        near, far = tcp_pair()
        with near, self._connections.carrying(remote, far, in_mesh), client:
            near.sendall(request.head_for_server())
            Exchange(client, near, request).run()
            near.close()

    def _proxy_for(self, request: ProxyRequest) -> HttpProxy | None:
        if self._proxy and self._proxy.serves(request.to.host.lower()):
            return self._proxy
        return None

    def _dial(self, request: ProxyRequest, is_probe: bool) -> tuple[socket.socket, Address | None]:
        """A handle with its destination, or an ordinary connection with None. A probe of `why` is never retried."""
        to = request.to
        echo_data = {PING: b"ping", PING_TEST: SELF_TEST_PREFIX}.get(request.method)
        destinations = self._destinations(to.host)
        if destinations is None and echo_data is None:
            proxy = self._proxy_for(request)
            if proxy and request.is_plain_http:
                return proxy.connect(CONNECT_SECONDS), None  # Proxies seldom allow CONNECT to port 80.
            return connect_through(proxy, to, CONNECT_SECONDS), None

        deadline = None
        while True:
            try:
                return _dial_first(destinations or [], to.port, echo_data)
            except ConnectionRefusedError:
                if deadline is None:
                    deadline = self._grace.retry_until(destinations or [], to.port, time.monotonic())
                if is_probe or time.monotonic() >= deadline:
                    raise
            time.sleep(_RETRY_SECONDS)

    def _destinations(self, host: str) -> list[tuple[str, Address]] | None:
        """None for a host outside the meshes. A single label means a member only if it means nothing to this host."""
        literal = parse_address(host)
        if literal is None and not is_valid_name(host):
            raise OSError(errno.EINVAL, "This is not a host name")

        may_name_member = literal is None and host.lower() != "localhost"
        with self._lock:
            by_name = self._routes.by_name(host) if may_name_member else None
        if by_name is not None and "." in host:
            return by_name

        seconds = SHORT_NAME_SECONDS if by_name or self._proxy else CONNECT_SECONDS
        addresses = [literal] if literal is not None else look_up(host, seconds)
        if not addresses:  # After an eviction, a request for a member must not go to another proxy.
            return [] if self._routes.is_in_zone(host) else by_name
        with self._lock:
            destinations = self._routes.by_address(addresses)
            subnets = self._routes.offers_with(addresses)
        if destinations:
            return destinations
        # A subnet without a router is unreachable, except for a host that is in it.
        return None if all(map(_has_address_in, subnets)) else []


def _has_address_in(network: Network) -> bool:
    return any(each.address in network and not is_container_bridge(each.interface) for each in all_addresses())


def _dial_first(destinations: Destinations, port: int, echo_data: bytes | None) -> tuple[socket.socket, Address]:
    failure = OSError(errno.EHOSTUNREACH, "No mesh has this destination")
    for interface, address in destinations:
        try:
            helper = STACKS.helpers.get(interface)
            if helper is None:
                raise OSError(errno.ENETDOWN, "The interface of the mesh is down")
            return helper.dial(Endpoint(str(address), port), CONNECT_SECONDS, echo_data), address
        except TimeoutError:
            raise
        except OSError as error:
            if not isinstance(failure, ConnectionRefusedError):  # A refusal says more than a missing IPv4 address.
                failure = error
    raise failure
