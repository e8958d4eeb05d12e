"""Keeps port mappings (PCP, NAT-PMP, UPnP) open on the router, and gives each mesh the external endpoints to publish.

The calls to the router (`smeg/edges/port_mapping/mappings.py`) block, so they run on a worker thread.
"""

from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from math import inf

from actors.port_mapping.mailbox import Inbox, Outbox, RouterAnswered
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.edges.port_mapping.mappings import PortMappings
from smeg.edges.port_mapping.router import InternalPort, listen_for_announcements
from smeg.edges.system.sockets import discard_waiting
from smeg.errors import LocalError, Problem
from smeg.util.backoff import Backoff
from smeg.util.schedule import Schedule

FIRST_RETRY = 15.0
"""Seconds until a failed request is retried. The time doubles with each failure."""
LONGEST_RETRY = 300.0
REQUEST_DELAY = 0.5
"""Debounces requests, in seconds. More meshes may start meanwhile, and routers repeat their announcements."""


class PortMappingActor(Actor[Inbox, Outbox]):
    kind = ActorKind.PORT_MAPPING

    def __init__(self, runtime: Runtime, nonce: bytes) -> None:
        super().__init__(runtime)
        self._mappings = PortMappings(nonce)
        self._thread = ThreadPoolExecutor(1, "port-mapping")
        self._announcements = listen_for_announcements()
        self._gossip: InternalPort | None = None
        self._port_by_mesh: dict[str, InternalPort] = {}
        self._request_at = inf
        self._is_busy = False
        self._backoff = Backoff(first=FIRST_RETRY, longest=LONGEST_RETRY, reset_after=inf)
        self._first_failure: Problem | None = None

    def begin(self, now: float) -> Iterable[Outbox]:
        if self._announcements is not None:
            self.address.watch((self._announcements.fileno(),))
        return []

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        match message:
            case m.GossipReady():
                self._gossip = ("TCP", message.port)
            case m.InterfaceReady():
                self._port_by_mesh[message.mesh] = ("UDP", message.listen_port)
            case m.MeshStopped():
                self._port_by_mesh.pop(message.mesh, None)
            case m.Readable():
                if self._announcements is None or not discard_waiting(self._announcements):
                    return []
            case m.AddressesFound():
                # This host may be behind another router now.
                pass
            case RouterAnswered():
                return self._on_router_reply(message, now)
            case _:
                return []
        self._request_at = min(self._request_at, now + REQUEST_DELAY)
        return []

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        if self._gossip is None or not self._port_by_mesh:
            return []
        if not self._is_busy and schedule.is_due(self._request_at):
            self._ask_router(self._gossip)
        return []

    def problems(self) -> Iterable[Problem]:
        return [self._first_failure] if self._first_failure is not None else []

    def release(self) -> None:
        self._thread.submit(self._mappings.close).add_done_callback(Future.result)  # Logs an unexpected exception.

    def close(self) -> None:
        if self._announcements is not None:
            self._announcements.close()
        self._thread.shutdown(wait=False)

    def _ask_router(self, gossip: InternalPort) -> None:
        self._is_busy = True
        self._request_at = inf
        # UDP heartbeats use the number of the gossip port. That mapping is optional, because they fall back to TCP.
        _, gossip_port = gossip
        heartbeats = ("UDP", gossip_port)
        required = (gossip, *self._port_by_mesh.values())
        call = self._thread.submit(self._mappings.keep_open, required, optional=(heartbeats,))
        call.add_done_callback(lambda done: self.post(RouterAnswered(done.result)))

    def _on_router_reply(self, answer: RouterAnswered, now: float) -> Iterable[Outbox]:
        self._is_busy = False
        try:
            mapped = answer.result()
        except LocalError as error:
            self._request_at = min(self._request_at, now + self._backoff.failed(now))
            self._first_failure = self._first_failure or error.problem
            return [m.PortsMapped(mesh, endpoints=None) for mesh in self._port_by_mesh]
        self._first_failure = None
        self._backoff.succeeded()
        self._request_at = min(self._request_at, now + self._mappings.seconds_until_check())
        # Skip the ports that were added while the request was running. The next request maps them.
        return [
            m.PortsMapped(mesh, (mapped[self._gossip], mapped[port]))
            for mesh, port in self._port_by_mesh.items()
            if self._gossip in mapped and port in mapped
        ]
