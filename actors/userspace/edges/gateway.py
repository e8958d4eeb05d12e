"""Joins the inbound and the outbound side of userspace networking, and keeps their view of the meshes current."""

import socket
from collections.abc import Callable, Mapping

from actors.userspace.edges.connections import Connections, Report
from actors.userspace.edges.inbound import Inbound
from actors.userspace.edges.outbound import Outbound
from actors.userspace.join_grace import JoinGrace
from actors.userspace.mailbox import Inbox
from actors.userspace.userspace_routes import UserspaceRoutes
from smeg.edges.netstack.helper import Helper
from smeg.edges.netstack.proxy_requests import ProxyRequest
from smeg.edges.underlay.http_proxy import HttpProxy


class Gateway:
    def __init__(
        self,
        zone: str,
        published: Mapping[int, int],
        proxy: HttpProxy | None,
        warn: Callable[..., None],
        report: Report | None = None,
    ) -> None:
        """`published` has the local port for each port in the meshes. `proxy` is for other destinations.
        Any thread may call `report`, with a limit that a connection has met."""
        self.routes = UserspaceRoutes(zone)
        self.report: Report = report or (lambda problem: warn(problem.message))
        self._grace = JoinGrace()
        self._connections = Connections(self.routes, warn)
        self._inbound = Inbound(self._connections, published, self.report)
        self._outbound = Outbound(self._connections, self._grace, proxy)

    def update(self, message: Inbox) -> None:
        with self._connections.lock:
            self.routes.update(message)
            self._grace.update(message)

    def handle_request(self, helper: Helper, message: bytes, handle: socket.socket | None) -> None:
        self._inbound.handle_request(helper, message, handle)

    def serve(self, client: socket.socket, request: ProxyRequest) -> None:
        """Returns when the connection has ended. Raises `OSError`."""
        self._outbound.serve(client, request)

    def end_forbidden(self) -> None:
        self._connections.end_forbidden()

    def close(self) -> None:
        self._connections.is_closed = True
        self.end_forbidden()
