"""Dials gossip connections through an HTTP proxy. CONNECT blocks, so each runs in a short-lived thread.

A configured proxy carries all connections. One from the environment is a *fallback*: it is only tested in the
background, after a direct attempt has failed. If the test succeeds, the next attempt uses it. So a broken proxy delays
no direct attempt.
"""

import os
import select
import socket
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from threading import Thread

from actors.gossip.edges.events import Reason
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.link import Link, LinkError, TcpConnector
from smeg.documents.endpoints import Endpoint, is_host_name
from smeg.documents.keys import Secret
from smeg.edges.underlay.http_proxy import HttpProxy, ProxyError
from smeg.edges.underlay.resolver import MAX_CACHED, Resolver
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.util.replacing import replace

CONNECT_SECONDS = 8.0
_RETEST_SECONDS = 5.0
_MAX_TESTS = 16
_MAX_RTT = 0.5
"""The duration of CONNECT stands in for the RTT beyond the proxy, up to this, because it may include a DNS lookup."""
_REASONS = {0: Reason.PROXY_SILENT, 401: Reason.PROXY_LOGIN, 403: Reason.PROXY_FORBIDS, 407: Reason.PROXY_LOGIN}
"""By the proxy's HTTP status, which is 0 if it has sent none."""


class ProxyRoutes:
    """Decides which endpoints are dialled through the proxy."""

    def __init__(self, proxy: HttpProxy) -> None:
        self._proxy = proxy
        self._working: set[Endpoint] = set()
        self._testing: set[Endpoint] = set()
        self._failed_at: dict[Endpoint, float] = {}
        self.on_working: Callable[[], None] = lambda: None
        """Called from another thread after a successful test."""

    def carries(self, endpoint: Endpoint) -> bool:
        """Whether the next attempt to this endpoint goes through the proxy."""
        if self._proxy.is_fallback:
            return endpoint in self._working
        return self._proxy.serves(endpoint.host)

    def may_rescue(self, endpoint: Endpoint) -> bool:
        """Test the fallback for an endpoint that has failed. Returns whether its failure is not final yet."""
        if not self._proxy.is_fallback or not self._proxy.serves(endpoint.host):
            return False
        is_due = endpoint not in self._failed_at or time.monotonic() > self._failed_at[endpoint] + _RETEST_SECONDS
        is_known = endpoint in self._testing or endpoint in self._working
        if is_due and not is_known and len(self._testing) < _MAX_TESTS:
            if len(self._failed_at) > MAX_CACHED:
                self._failed_at.clear()
            self._testing.add(endpoint)
            self.open(endpoint).add_done_callback(lambda tunnel: self._finish_test(endpoint, tunnel))
        return endpoint not in self._failed_at

    def _finish_test(self, endpoint: Endpoint, tunnel: Future[socket.socket]) -> None:
        discard(tunnel)
        if tunnel.exception() is None:
            self._working.add(endpoint)
            self.on_working()
        else:
            self._failed_at[endpoint] = time.monotonic()
        self._testing.discard(endpoint)

    def ended(self, endpoint: Endpoint) -> None:
        """Note that a proxied connection has ended. If the proxy is a fallback, the next attempt is direct again."""
        if endpoint in self._working:
            self._working.discard(endpoint)
            self._failed_at[endpoint] = time.monotonic() - _RETEST_SECONDS  # Backdated, so a new test is due at once.

    def open(self, endpoint: Endpoint) -> Future[socket.socket]:
        """The result is a non-blocking socket, or a `ProxyError`. Pass it to `discard` in the end."""
        tunnel: Future[socket.socket] = Future()

        def run() -> None:
            try:
                connection = self._proxy.tunnel(endpoint, CONNECT_SECONDS)
            except ProxyError as error:
                tunnel.set_exception(error)
            else:
                connection.setblocking(False)
                tunnel.set_result(connection)

        Thread(target=run, name="proxy", daemon=True).start()
        return tunnel


def discard(tunnel: Future[socket.socket]) -> None:
    """Close the tunnel's socket as soon as there is one."""

    def close(finished: Future[socket.socket]) -> None:
        if finished.exception() is None:
            finished.result().close()

    tunnel.add_done_callback(close)


class ProxyResolver(Resolver):
    """Leaves the names that the proxy carries unresolved."""

    def __init__(self, routes: ProxyRoutes) -> None:
        super().__init__()
        self._routes = routes

    def on_resolved(self, resolved: Callable[[], None]) -> None:
        super().on_resolved(resolved)
        self._routes.on_working = resolved

    def routable_first(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        self.unresolved(endpoints)  # Starts the tests.
        carried = tuple(filter(self._routes.carries, endpoints))
        direct = tuple(each for each in endpoints if each not in carried)
        return (*carried, *super().routable_first(direct, now))

    def unresolved(self, endpoints: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
        failed = super().unresolved(endpoints)
        return tuple(each for each in failed if not self._routes.carries(each) and not self._routes.may_rescue(each))


class ProxyConnector(TcpConnector):
    """Connects through the proxy to host names and to the endpoints that it carries, and directly to all others."""

    accepts_names = True

    def __init__(self, routes: ProxyRoutes, own: Secret) -> None:
        super().__init__(own)
        self._routes = routes

    def connect(self, server: bytes, endpoint: Endpoint, limits: Limits) -> Link:
        if self._routes.carries(endpoint) or is_host_name(endpoint.host):
            return _ProxiedLink(self._routes, self._own, server, endpoint, limits, self._poller)
        return super().connect(server, endpoint, limits)


class _ProxiedLink(Link):
    """A link through the proxy. Until CONNECT has finished, its descriptor is one end of a socket pair. Closing the
    other end wakes the poller, and the real connection then takes over the descriptor's number."""

    is_proxied = True

    def __init__(
        self, routes: ProxyRoutes, own: Secret, server: bytes, endpoint: Endpoint, limits: Limits, poller: select.epoll
    ) -> None:
        self._routes = routes
        self._endpoint = endpoint
        self._limits = limits
        self._began = time.monotonic()
        self._least_rtt = 0.0
        super().__init__(own, server, endpoint, limits, poller)

    def _open(self, endpoint: Endpoint, limits: Limits) -> None:
        self._socket, signal = socket.socketpair()
        self._poller.register(self._socket, select.EPOLLIN)
        self._tunnel = self._routes.open(endpoint)
        self._tunnel.add_done_callback(lambda _: signal.close())

    def _finish_connecting(self) -> None:
        try:
            connection = self._tunnel.result()
        except ProxyError as error:
            raise LinkError(_REASONS.get(error.status, Reason.PROXY_FAILED)) from error
        self._least_rtt = min(time.monotonic() - self._began, _MAX_RTT)
        self._poller.unregister(self._socket)
        with connection:
            descriptor = self._socket.detach()
            os.dup2(connection.fileno(), descriptor, inheritable=False)
            self._socket = socket.socket(fileno=descriptor)
        self._poller.register(self._socket, select.EPOLLIN | select.EPOLLOUT)
        with suppress(OSError):  # The connection has ended, which the first read reports.
            self._set_options(self._limits)

    def round_trip(self) -> RoundTrip:
        """TCP_INFO measures only the way to the proxy."""
        measured = super().round_trip()
        return replace(measured, smoothed=max(measured.smoothed, self._least_rtt))

    def close(self) -> None:
        super().close()
        discard(self._tunnel)
        self._routes.ended(self._endpoint)
