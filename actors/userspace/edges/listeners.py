"""Listens for local programs, and admits only some users: on the proxy's port and socket, and on each port forward."""

import socket
from collections.abc import Collection, Iterator
from functools import partial
from pathlib import Path
from threading import BoundedSemaphore

from actors.userspace.edges.connections import MAX_CONNECTIONS, run_limited
from actors.userspace.edges.gateway import Gateway
from actors.userspace.edges.socket_owner import peer_uid
from smeg.config.userspace_ports import ANY_USER
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.client import read_exactly
from smeg.edges.netstack.proxy_requests import ProxyRequest, read_request
from smeg.edges.netstack.streams import tcp_pair
from smeg.problems.interfaces import CONNECTION_LIMIT

_REQUEST_SECONDS = 30.0
_MAX_PER_TURN = 64


class Listeners:
    """The listening sockets of the local proxy and the port forwards. `uids` are the users who may connect."""

    def __init__(self, gateway: Gateway, uids: Collection[int | str]) -> None:
        self._gateway = gateway
        self._uids = uids
        self._slots = BoundedSemaphore(MAX_CONNECTIONS)
        self._sockets: dict[socket.socket, Endpoint | None] = {}
        """The destination of each port forward; None for the proxy."""

    @property
    def descriptors(self) -> tuple[int, ...]:
        return tuple(each.fileno() for each in self._sockets)

    def listen(self, at: int | Path, forward_to: Endpoint | None) -> None:
        """Raises `OSError`."""
        if isinstance(at, Path):
            at.unlink(missing_ok=True)
            listening = socket.create_server(str(at), family=socket.AF_UNIX)
        else:
            listening = socket.create_server(("127.0.0.1", at))
        listening.setblocking(False)
        self._sockets[listening] = forward_to

    def accept(self) -> Iterator[int | None]:
        """Serve the waiting connections. Yields the uid of each refused one. Raises `OSError`."""
        for listening, forward_to in self._sockets.items():
            for _ in range(_MAX_PER_TURN):
                try:
                    client, _address = listening.accept()
                except BlockingIOError, ConnectionError:
                    break

                admits_all = ANY_USER in self._uids
                uid = None if admits_all else peer_uid(client)
                if admits_all or uid in self._uids:
                    self._start_serving(client, forward_to)
                    continue

                with client:
                    is_port_check = uid is None and _has_only_closed(client)
                    if not is_port_check:
                        yield uid

    def _start_serving(self, client: socket.socket, forward_to: Endpoint | None) -> None:
        has_started = run_limited(self._slots, client, partial(self._serve, client, forward_to))
        if not has_started:
            message = f"a connection from this host found no free slot, of at most {MAX_CONNECTIONS}"
            self._gateway.report(CONNECTION_LIMIT.problem(message))

    def _serve(self, client: socket.socket, forward_to: Endpoint | None) -> None:
        client.settimeout(_REQUEST_SECONDS)
        request: ProxyRequest | None
        if forward_to:
            request = ProxyRequest(forward_to)
        else:
            request = read_request(partial(read_exactly, client), client.sendall)
        if request is None:
            return

        if request.wants_tcp and client.family == socket.AF_UNIX:
            # A Unix socket cannot show a reset, so the client gets one end of a TCP connection instead.
            near, far = tcp_pair()
            with near:
                with far:
                    socket.send_fds(client, [b"+"], [far.fileno()])
                self._gateway.serve(near, request)
        else:
            self._gateway.serve(client, request)

    def close(self) -> None:
        for each in self._sockets:
            each.close()


def _has_only_closed(client: socket.socket) -> bool:
    """Whether the client has gone without sending anything, as a health check of the port does."""
    try:
        return not client.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT)
    except OSError as error:
        return isinstance(error, ConnectionError)
