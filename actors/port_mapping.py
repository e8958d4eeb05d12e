"""The actor that asks the router to keep ports open for this host. Each mesh gets the public endpoints to publish."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from math import inf

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.backoff import Backoff
from smeg.core import Message
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.port_mapping import PortMappings
from smeg.edges.system.router import OwnPort, listen_for_announcements
from smeg.edges.system.sockets import discard_waiting
from smeg.errors import LocalError, Problem

RETRY_FIRST, RETRY_MAX = 15.0, 300.0
"""seconds until a router that did not open the ports is asked again. The time doubles with each failure, up to the
second value."""
REQUEST_DELAY = 0.5
"""seconds before the router is asked. More meshes may start meanwhile, and routers repeat their announcements."""


@dataclass(frozen=True, slots=True)
class RouterAnswered:
    endpoints: Mapping[OwnPort, Endpoint]
    renew_after: float
    """seconds until the router has to be asked again."""
    problem: Problem | None = None


class PortMappingActor(Actor):
    role = ActorKind.PORT_MAPPING

    def __init__(self, runtime: Runtime, nonce: bytes) -> None:
        super().__init__(runtime)
        self._mappings = PortMappings(nonce)
        self._thread = ThreadPoolExecutor(1, "port-mapping")
        self._announcements = listen_for_announcements()
        self._gossip: OwnPort | None = None
        self._tunnels: dict[str, OwnPort] = {}
        """The UDP ports of the tunnels, by mesh."""
        self._published: dict[str, tuple[Endpoint, Endpoint] | None] = {}
        """The endpoints of gossip and of the tunnels, by mesh. None if the ports are not open."""
        self._request_at: float | None = None
        self._is_waiting = False
        self._backoff = Backoff(None, RETRY_FIRST, RETRY_MAX, inf)
        self._version = 0
        self._problem = ""

    def begin(self, now: float) -> Iterable[Message]:
        if self._announcements is not None:
            self.address.watch((self._announcements.fileno(),))
        return []

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.GossipReady():
                self._gossip = ("TCP", message.port)
            case m.DeviceReady():
                self._tunnels[message.mesh] = ("UDP", message.listen_port)
            case m.MeshStopped():
                self._tunnels.pop(message.mesh, None)
                self._published.pop(message.mesh, None)
            case m.Readable():
                if self._announcements is None or not discard_waiting(self._announcements):
                    return []
            case RouterAnswered():
                return self._answered(message, now)
            case m.Tick():
                self._request()
                return []
        # This is also done if the host has another address, because it may be behind another router.
        self._request_at = min(now + REQUEST_DELAY, self._request_at or now + REQUEST_DELAY)
        return []

    def next_deadline(self) -> float | None:
        return None if self._is_waiting or self._gossip is None or not self._tunnels else self._request_at

    def release(self) -> None:
        self._thread.submit(self._mappings.close)

    def close(self) -> None:
        self.address.watch(())
        if self._announcements is not None:
            self._announcements.close()
        self._thread.shutdown(wait=False)

    def _request(self) -> None:
        assert self._gossip is not None
        wanted = (self._gossip, *self._tunnels.values())
        # Heartbeats come as datagrams to the UDP port with the number of the gossip port. If they cannot, they come
        # over connections.
        beats = (("UDP", self._gossip[1]),)
        self._is_waiting, self._request_at = True, None

        def request() -> None:
            try:
                endpoints = self._mappings.keep_open(wanted, beats)
                self.address.tell(RouterAnswered(endpoints, self._mappings.seconds_until_check()))
            except LocalError as error:
                self.address.tell(RouterAnswered({}, 0.0, error.problem))

        self._thread.submit(request)

    def _answered(self, answer: RouterAnswered, now: float) -> Iterable[Message]:
        self._is_waiting = False
        if answer.problem is None:
            self._backoff.succeeded()
        wait = answer.renew_after if answer.problem is None else self._backoff.failed(now)
        self._request_at = min(now + wait, self._request_at or now + wait)
        gossip = answer.endpoints.get(self._gossip) if self._gossip is not None else None
        out: list[Message] = []
        for mesh, port in self._tunnels.items():
            tunnel = answer.endpoints.get(port)
            if answer.problem is None and (gossip is None or tunnel is None):
                # This port has been wanted only since the router was asked.
                continue
            endpoints = (gossip, tunnel) if gossip is not None and tunnel is not None else None
            if mesh not in self._published or self._published[mesh] != endpoints:
                self._published[mesh] = endpoints
                self._version += 1
                out.append(m.PortsOpened(mesh, self._version, endpoints))
        if answer.problem is not None:
            out += [m.Alarm("", answer.problem)] if not self._problem else []
        elif self._problem:
            out.append(m.AlarmOver("", self._problem))
        self._problem = answer.problem.code if answer.problem is not None else ""
        return out
