"""The actor that serves metrics by HTTP. The Control actor makes the page.

This actor has a thread of its own, so that HTTP clients cannot delay the commands of users.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.core import Message
from smeg.edges.serving.metrics_server import MetricsServer
from smeg.errors import LocalError

RETRY_INTERVAL = 5.0
"""seconds between two attempts to listen. An address of a mesh exists only while its interface does."""
PAGE_TIMEOUT = 5.0
"""seconds after which a request is answered without a page."""


class MetricsActor(Actor):
    role = ActorKind.METRICS

    def __init__(self, runtime: Runtime, address: IPv4Address | IPv6Address, port: int) -> None:
        super().__init__(runtime)
        self._bind = (address, port)
        self._server: MetricsServer | None = None
        self._retry_at: float | None = None
        self._requested_at: float | None = None
        self._version = 0

    def begin(self, now: float) -> Iterable[Message]:
        return self._open(now)

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        server = self._server
        if server is None:
            return self._open(now) if isinstance(message, m.Tick) else []
        match message:
            case m.Readable():
                return self._serve(server, now)
            case m.MetricsPage(text) if self._requested_at is not None:
                self._requested_at = None
                server.answer(text)
            case m.Tick():
                server.tick(now)
                if self._requested_at is not None and now >= self._requested_at + PAGE_TIMEOUT:
                    self._requested_at = None
                    server.answer(None)
        return []

    def next_deadline(self) -> float | None:
        server_due = self._server.next_deadline() if self._server is not None else None
        page_due = self._requested_at + PAGE_TIMEOUT if self._requested_at is not None else None
        return min((at for at in (self._retry_at, page_due, server_due) if at is not None), default=None)

    def close(self) -> None:
        self.address.watch(())
        if self._server is not None:
            self._server.close()

    def _open(self, now: float) -> Iterable[Message]:
        self._version += 1
        try:
            self._server = MetricsServer(*self._bind)
        except LocalError as error:
            self._retry_at = now + RETRY_INTERVAL
            return [m.MetricsServed(self._version, "", error.problem)]
        self._retry_at = None
        self.address.watch((self._server.descriptor,))
        self.runtime.log("info", "metrics are served", at=self._server.endpoint)
        return [m.MetricsServed(self._version, self._server.endpoint)]

    def _serve(self, server: MetricsServer, now: float) -> Iterable[Message]:
        if not server.serve(now) or self._requested_at is not None:
            return []
        self._requested_at = now
        return [m.MetricsAsked()]
