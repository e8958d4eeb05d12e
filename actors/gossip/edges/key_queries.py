"""Asks a gossip port for its public CURVE key. A joining node needs this if it knows only an address (`--via`).

CURVE does not respond to a client without the server's key. So a query poses as a truncated ZMTP greeting (`QUERY`).
The server sends the start of its own greeting, then the answer, and closes the connection.

The answer has one NaCl secretbox per mesh, keyed by the mesh id, so only callers who know an id can read it. It is not
authenticated: `actors/mesh/bootstrap_search.py` then requests the key's certificates. See `docs/internals/formats.md`.
"""

import errno
import os
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from hashlib import blake2b
from random import Random

from nacl.bindings import crypto_secretbox, crypto_secretbox_open
from nacl.exceptions import CryptoError

from actors.gossip.edges.events import Reason
from actors.gossip.edges.proxied import ProxyRoutes, discard
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.sockets import family_of, underlay_socket
from smeg.edges.underlay.resolver import Resolver
from smeg.util.schedule import Schedule
from smeg.wire.code_queries import GREETING_BYTES

QUERY = b"\xffsmeg?\n"
"""Shorter than the first 10 bytes of a ZMTP greeting, which every client sends together."""
NONCE_BYTES = 24
BOX_BYTES = 48
MAX_MESHES_PER_ANSWER = 64
MAX_ADDRESSES = 16
"""Addresses of one host name that are queried concurrently."""
TIMEOUT_SECONDS = 5.0
POLL_SECONDS = 0.05
_MAX_ANSWER_BYTES = GREETING_BYTES + NONCE_BYTES + MAX_MESHES_PER_ANSWER * BOX_BYTES


def seal_answer(curve: bytes, meshes: Sequence[str]) -> bytes:
    """Encrypt the public key `curve` once for each mesh id."""
    nonce = os.urandom(NONCE_BYTES)
    boxes = [crypto_secretbox(curve, nonce, _box_key(mesh)) for mesh in meshes[:MAX_MESHES_PER_ANSWER]]
    return nonce + b"".join(boxes)


def open_answer(answer: bytes, mesh: str) -> bytes | None:
    """The CURVE key in an answer. None if it has no box for this mesh."""
    nonce = answer[:NONCE_BYTES]
    for offset in range(NONCE_BYTES, len(answer) - BOX_BYTES + 1, BOX_BYTES):
        with suppress(CryptoError):
            return crypto_secretbox_open(answer[offset : offset + BOX_BYTES], nonce, _box_key(mesh))
    return None


def _box_key(mesh: str) -> bytes:
    return blake2b(mesh.encode(), digest_size=32, person=b"smeg-key-query").digest()


class _Query:
    """A non-blocking query of one IP endpoint."""

    def __init__(self, mesh: str, endpoint: Endpoint, now: float, proxy: ProxyRoutes | None) -> None:
        self._proxy = proxy
        self._tunnel = proxy.open(endpoint) if proxy is not None and proxy.carries(endpoint) else None
        self._mesh = mesh
        self._endpoint = endpoint
        self._deadline = now + TIMEOUT_SECONDS
        self._socket: socket.socket | None = None
        self._is_sent = False
        self._received = b""

    def poll(self, now: float) -> m.KeyQueried | None:
        """Advance the query. Returns the result, or None while it is still running."""
        try:
            self._exchange()
        except BlockingIOError:
            if now < self._deadline:
                return None
            return self._failure("does not tell its key" if self._is_sent else Reason.UNREACHABLE)
        except OSError as error:
            if error.errno == errno.ECONNREFUSED:
                return self._failure(Reason.REFUSED)
            return self._failure(error.strerror or str(error))

        curve = open_answer(self._received[GREETING_BYTES:], self._mesh)
        if curve is None:
            return self._failure("not in this mesh")
        return m.KeyQueried(self._mesh, self._endpoint, curve)

    def _exchange(self) -> None:
        """Connect, send, and read until EOF. Raises `BlockingIOError` if a step would block; call again to resume."""
        if self._tunnel is not None:
            if not self._tunnel.done():
                raise BlockingIOError
            self._socket = self._tunnel.result()
        elif self._socket is None:
            self._socket = underlay_socket(family_of(self._endpoint.host), socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
            self._socket.connect((self._endpoint.host, self._endpoint.port))

        if not self._is_sent:
            self._socket.send(QUERY)
            self._is_sent = True

        while len(self._received) < _MAX_ANSWER_BYTES:
            chunk = self._socket.recv(_MAX_ANSWER_BYTES)
            if not chunk:
                break
            self._received += chunk

    def _failure(self, reason: str) -> m.KeyQueried:
        if self._proxy is not None and not self._is_sent:
            self._proxy.may_rescue(self._endpoint)  # For the next query.
        return m.KeyQueried(self._mesh, self._endpoint, None, str(reason))

    def close(self) -> None:
        if self._tunnel is not None:
            discard(self._tunnel)
        elif self._socket is not None:
            self._socket.close()


class KeyQueries:
    """All running queries. A name's addresses are queried in parallel, so dead ones cause no delay."""

    def __init__(self, resolver: Resolver, random: Random, proxy: ProxyRoutes | None = None) -> None:
        self._proxy = proxy
        self._resolver = resolver
        self._random = random
        self._unresolved: dict[m.QueryKeys, float] = {}
        """The requests whose names are being looked up, each with its deadline."""
        self._running: dict[m.QueryKeys, dict[Endpoint, _Query]] = {}

    def begin(self, request: m.QueryKeys, now: float) -> None:
        """Start resolving the endpoint to query, `request.place`."""
        self._resolver.resolve_again((request.place,), now)
        self._unresolved[request] = now + TIMEOUT_SECONDS

    def poll(
        self, resolve: Callable[[tuple[Endpoint, ...], float], tuple[Endpoint, ...]], schedule: Schedule
    ) -> list[m.KeyQueried]:
        """Advance all queries, and return the finished ones. `resolve` wraps the resolver to omit our own socket."""
        now = schedule.now
        results: list[m.KeyQueried] = []

        for request, deadline in list(self._unresolved.items()):
            if addresses := resolve((request.place,), now):
                self._start_queries(request, addresses, now)
            elif now >= deadline or self._resolver.unresolved((request.place,)):
                results.append(m.KeyQueried(request.mesh, request.place, None, "the name leads to no other host"))
            else:
                continue
            del self._unresolved[request]

        for queries in self._running.values():
            for endpoint, query in list(queries.items()):
                result = query.poll(now)
                if result is not None:
                    queries.pop(endpoint).close()
                    results.append(result)
        self._running = {request: queries for request, queries in self._running.items() if queries}

        if self._running or self._unresolved:
            schedule.wake_at(now + POLL_SECONDS)
        return results

    def _start_queries(self, request: m.QueryKeys, addresses: tuple[Endpoint, ...], now: float) -> None:
        """Query a random sample of `addresses`. Beyond `MAX_ADDRESSES`, the oldest queries are dropped."""
        queries = self._running.setdefault(request, {})
        new_addresses = [each for each in dict.fromkeys(addresses) if each not in queries]
        for endpoint in self._random.sample(new_addresses, min(len(new_addresses), MAX_ADDRESSES)):
            if len(queries) == MAX_ADDRESSES:
                oldest = next(iter(queries))
                queries.pop(oldest).close()
            queries[endpoint] = _Query(request.mesh, endpoint, now, self._proxy)

    def close(self) -> None:
        for queries in self._running.values():
            for query in queries.values():
                query.close()
        self._running.clear()
