"""Serves Prometheus metrics over HTTP. The Control actor, which has the data, renders the page on request.

This is an actor of its own, so that HTTP clients cannot delay the commands of users.
"""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address

from actors.metrics.edges.server import MetricsServer
from actors.metrics.mailbox import Inbox, Outbox
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.documents.addresses import overlay_prefix
from smeg.errors import LocalError, Problem
from smeg.util.schedule import Schedule

RETRY_INTERVAL = 1.0
"""Seconds between two attempts to bind. A mesh address exists only while its interface does."""
PAGE_TIMEOUT = 5.0
"""Seconds after which a request is answered without a page."""


class MetricsActor(Actor[Inbox, Outbox]):
    kind = ActorKind.METRICS

    def __init__(self, runtime: Runtime, address: IPv4Address | IPv6Address, port: int) -> None:
        super().__init__(runtime)
        self._bind = (address, port)
        self._server: MetricsServer | None = None
        self._open_at = 0.0
        self._problem: Problem | None = None
        self._page_deadline: float | None = None
        """Set while the Control actor renders a page."""

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        if isinstance(message, m.MeshStarted):
            self._follow_address(message, now)
        if self._server is None:
            return []
        match message:
            case m.Readable():
                wants_page = self._server.serve(now)
                if wants_page and self._page_deadline is None:
                    self._page_deadline = now + PAGE_TIMEOUT
                    return [m.MetricsAsked()]
            case m.MetricsPage(text) if self._page_deadline is not None:
                self._page_deadline = None
                self._server.answer(text)
        return []

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        if self._server is None:
            return self._open(schedule.now) if schedule.is_due(self._open_at) else []
        if schedule.is_due(self._page_deadline):
            self._page_deadline = None
            self._server.answer(None)
        self._server.act(schedule)
        return []

    def problems(self) -> Iterable[Problem]:
        return [self._problem] if self._problem is not None else []

    def close(self) -> None:
        if self._server is not None:
            self._server.close()

    def _follow_address(self, started: m.MeshStarted, now: float) -> None:
        """An address in a mesh stands for this node's present one there, which `rotate-key` changes."""
        address, port = self._bind
        present = IPv6Address(started.address)
        if address == present or address not in overlay_prefix(started.mesh):
            return
        self.address.watch(())
        self.close()
        self._server = self._page_deadline = None
        self._bind = (present, port)
        self._open_at = now

    def _open(self, now: float) -> Iterable[Outbox]:
        try:
            self._server = MetricsServer(*self._bind)
        except LocalError as error:
            self._open_at = now + RETRY_INTERVAL
            self._problem = error.problem
            return [m.MetricsServed("")]
        self._problem = None
        self.address.watch((self._server.descriptor,))
        self.runtime.log("info", "serving metrics", at=self._server.endpoint)
        return [m.MetricsServed(self._server.endpoint)]
