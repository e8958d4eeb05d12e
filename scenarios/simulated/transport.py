"""Implements the gossip transport on simulated TCP, with the daemon's dialler. It has no encryption and no rate limits.

Hosts are identified by their ZeroMQ CURVE public keys (`curve`).
"""

from collections import deque
from collections.abc import Callable, Collection, Container, Iterable
from functools import partial
from itertools import count, islice
from random import Random

from actors.gossip.edges.base_transport import BACKLOG_SECONDS, BaseTransport, Batch, Inbound
from actors.gossip.edges.dialler import Dialler
from actors.gossip.edges.events import Event, InboundClosed, Reason
from actors.gossip.edges.frames import hello_answer
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.link import OutboundLink
from scenarios.simulated import costs
from scenarios.simulated.machine import TCP_DESCRIPTOR, Machine
from scenarios.simulated.mesh_documents import GOSSIP_PORT
from scenarios.simulated.network import Station
from scenarios.simulated.tcp import Socket
from smeg.documents.endpoints import Endpoint
from smeg.errors import Problem
from smeg.messages import Channel
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

MESSAGES_IN_CONNECTION = Limits().send_queue + 32
"""The sender's queue, and an estimate for the buffers on the way."""


class UnreadMessages:
    """The receive queues of the kernel and libzmq, which are read round-robin. A full queue drops new messages."""

    def __init__(self) -> None:
        self._queues: dict[bytes, deque[Inbound]] = {}

    def __len__(self) -> int:
        """The number of senders with unread messages."""
        return len(self._queues)

    def add(self, message: Inbound) -> None:
        queue = self._queues.setdefault(message.curve, deque())
        if len(queue) < MESSAGES_IN_CONNECTION:
            queue.append(message)

    def take(self, limit: int) -> list[Inbound]:
        taken: list[Inbound] = []
        while self._queues and len(taken) < limit:
            curve = next(iter(self._queues))
            queue = self._queues.pop(curve)
            taken.append(queue.popleft())
            if queue:
                self._queues[curve] = queue
        return taken


class SimulatedTransport(BaseTransport):
    """One daemon's gossip connections. A station is a host's attachment to the simulated network.

    This is also the `Connector` of its dialler, the `Owner` of its sockets, and its station's `Receiver`.
    """

    def __init__(self, machine: Machine, limits: Limits, rng: Random, clock: Callable[[], float]) -> None:
        events: list[Event] = []
        super().__init__(GOSSIP_PORT, Dialler(self, limits, rng, events), events)
        self.network = machine.network
        self.station = machine.station
        self._machine = machine
        self._limits = limits
        self._clock = clock
        self._descriptors = count()
        self._outbound: dict[bytes, Socket] = {}
        """The last attempt for each key."""
        self._inbound: dict[bytes, list[Socket]] = {}
        """The connections whose hello was read, the newest last."""
        self._accepted: dict[Socket, bytes] = {}
        self._ready_outbound: dict[Socket, None] = {}
        self._ready_inbound: dict[Socket, None] = {}
        self._unread = UnreadMessages()
        self._last_arrivals: dict[bytes, float] = {}
        self.network.listen(self.station, self)

    def connect(self, server: bytes, endpoint: Endpoint, limits: Limits) -> Socket:
        socket = Socket(self, next(self._descriptors), self._machine.addresses()[0], limits)
        self._outbound[server] = socket
        if (target := self.network.station_at(endpoint)) is not None:
            socket.connect(target, partial(self._reach, server, target, endpoint.host))
        return socket

    def _reach(self, curve: bytes, target: Station, address: str) -> Socket | Reason:
        if (server := target.receiver) is None:
            return Reason.REFUSED
        if target.curve != curve or not isinstance(server, SimulatedTransport):
            return Reason.NO_HANDSHAKE
        target.watchers[self.station.name] = self
        self.station.watchers[target.name] = server
        accepted = Socket(server, next(server._descriptors), address, server._limits)
        server._accepted[accepted] = self.station.curve
        return accepted

    def ready(self) -> Iterable[int]:
        ready, self._ready_outbound = self._ready_outbound, {}
        return [socket.descriptor for socket in ready if not socket.is_closed]

    def socket_ready(self, socket: Socket) -> None:
        self._wake()
        if socket in self._accepted:
            self._ready_inbound[socket] = None
        else:
            self._ready_outbound[socket] = None

    def arrive(self, curve: bytes, mesh: str, channel: Channel, payload: bytes) -> None:
        self._wake()
        self._unread.add(Inbound(curve, mesh, channel.value, payload))
        self._last_arrivals[curve] = self._clock()

    def connection_reset(self, curve: bytes) -> None:
        for socket in filter(None, (*self._inbound.get(curve, ()), self._outbound.get(curve))):
            if socket.remote is not None and not socket.remote.is_open:
                socket.fail(Reason.CLOSED)

    def _wake(self) -> None:
        if not self.pending():
            self._machine.wake(TCP_DESCRIPTOR)

    def descriptor(self) -> int:
        return TCP_DESCRIPTOR

    def pending(self) -> bool:
        return bool(self._ready_outbound or self._ready_inbound or self._unread)

    def receive(self, now: float) -> Batch:
        if self._ready_inbound:
            for socket in list(islice(self._ready_inbound, self._limits.batch)):
                self._advance_inbound(socket, now)

        if self._ready_outbound:
            for curve, _, _ in self._dialler.read(now):
                self._machine.charge(costs.HANDSHAKE, "libzmq")
                self._dialler.mark_established(curve, now)
        messages = tuple(self._read(each, now) for each in self._unread.take(self._limits.batch))
        return Batch(messages, self._take_events(), self.pending(), self._limits.batch)

    def _read(self, message: Inbound, now: float) -> Inbound:
        self._machine.charge(costs.TRANSFER)
        self._dialler.mark_used(message.curve, now)
        arrived_at = self._last_arrivals[message.curve]
        return replace(message, arrived_at=arrived_at) if now > arrived_at + BACKLOG_SECONDS else message

    def _advance_inbound(self, socket: Socket, now: float) -> None:
        del self._ready_inbound[socket]
        curve = self._accepted[socket]
        if socket.error is None and socket.remote is not None:
            self._machine.charge(costs.HANDSHAKE, "libzmq")
            self._inbound.setdefault(curve, []).append(socket)
            self._handle_new_sender(curve, socket.round_trip(), socket.remote.local_address(), now)
            socket.send(hello_answer(""))
            return
        self._close_inbound(socket)

    def _close_inbound(self, socket: Socket) -> None:
        curve = self._accepted.pop(socket)
        if self._inbound.get(curve) == [socket]:
            self._events.append(InboundClosed(curve))
        self._ready_inbound.pop(socket, None)
        if others := [each for each in self._inbound.pop(curve, ()) if each is not socket]:
            self._inbound[curve] = others
        socket.close()

    def addresses_lost(self, addresses: Collection[str], now: float) -> None:
        self._dialler.addresses_lost(addresses, now)
        for socket in [each for each in self._accepted if each.local_address() in addresses]:
            self._close_inbound(socket)

    def close_stalled(self, curves: Collection[bytes], now: float) -> None:
        self._dialler.redial_stalled(sorted(curves), now)
        for socket in [each for curve in sorted(curves) for each in self._inbound.get(curve, ())]:
            if socket.is_backing_off():
                self._close_inbound(socket)

    def reaches(self, curve: bytes) -> bool:
        return curve in self._inbound or self._dialler.link(curve) is not None

    def send_to_many(self, curves: Iterable[bytes], mesh: str, channel: bytes, payload: bytes) -> int:
        parts = (mesh.encode(), channel, payload)
        sent = 0
        for curve in curves:
            if (link := self._dialler.link(curve)) is not None:
                self._dialler.mark_used(curve, self._clock())
                sent += self._send(link, parts)
            elif curve in self._inbound:
                last_active = max(self._inbound[curve], key=lambda each: each.active_at)
                sent += self._send(last_active, parts)
        return sent

    def send_on_all_connections(self, curve: bytes, mesh: str, channel: bytes, payload: bytes) -> None:
        links: list[OutboundLink | None] = [*self._inbound.get(curve, ()), self._dialler.link(curve)]
        for link in filter(None, links):
            self._send(link, (mesh.encode(), channel, payload))

    def _send(self, link: OutboundLink, parts: tuple[bytes, bytes, bytes]) -> bool:
        self._machine.charge(costs.TRANSFER)
        return link.send(parts)

    def fair_queue_round(self) -> int:
        return max(len(self._unread), len(self._ready_inbound))

    def act(self, schedule: Schedule) -> tuple[Event, ...]:
        self._dialler.act(schedule)
        return self._take_events()

    def rtts(self) -> dict[bytes, RoundTrip]:
        if not self.network.slow:
            return {}
        inbound = {curve: sockets[-1].round_trip() for curve, sockets in self._inbound.items()}
        return inbound | dict(self._dialler.rtts())

    def counters(self) -> dict[str, int]:
        return {"connections-in": len(self._accepted), "connections-out": self._dialler.count_established()}

    def close(self) -> None:
        if self.station.receiver is self:
            self.network.refuse(self.station)

    def admit(self, members: Container[bytes]) -> None:
        """Every key may connect. The Gossip actor still authorises each message."""

    def answer_key_queries(self, meshes: Callable[[], list[str]]) -> None:
        pass

    def answer_code_queries(self, mesh: str, boxes: tuple[bytes, ...]) -> None:
        pass

    def listen(self, address: str, port: int) -> None:
        pass

    def problems(self) -> list[Problem]:
        return []
